//! What wants a person, the worst first.

use std::sync::Arc;

use maud::{Markup, html};
use navarch_fleet::{Liveness, LogTime, Node, SchedulingState};
use navarch_proto::api::ListReplicasResponse;

use super::{
    page::Seen,
    replicas::redundancy_line,
    square::Square,
    words::{foreign, node_url, number, pool_url, since},
};
use crate::redundancy::Redundancy;

/// Entries on the page; the squares show the others.
const MOST: usize = 30;

/// One entry.
pub(super) struct Want {
    square: Option<Square>,
    name: Markup,
    is: &'static str,
    since: Option<LogTime>,
    why: Markup,
}

/// What wants a person, the worst first; and how many nodes more than are listed.
pub(super) fn wants(seen: &Seen, group: &ListReplicasResponse) -> (Vec<Want>, usize) {
    let mut nodes: Vec<(Square, &Arc<Node>)> = seen
        .fleet
        .nodes()
        .filter(|node| !node.is_gone())
        .map(|node| (seen.square(node), node))
        .filter(|(square, _)| square.is_trouble() && *square != Square::Draining)
        .collect();
    nodes.sort_by_key(|(square, _)| *square);
    let of_node = |(square, node): (Square, &Arc<Node>)| Want {
        square: Some(square),
        name: html! { a href=(node_url(node.id.as_str())) { (foreign(node.id.as_str())) } },
        is: square.word(),
        since: match square {
            Square::Unhealthy => node.health.latched_at,
            Square::Silent => Some(seen.heard_at(node)),
            _ => None,
        },
        why: why(node, seen),
    };
    let more = nodes.len().saturating_sub(MOST);
    let mut wants: Vec<Want> = of_group(group).into_iter().collect();
    wants.extend(nodes.into_iter().take(MOST).map(of_node));
    for pool in seen.fleet.pools().filter(|pool| !pool.held_reason.is_empty()) {
        let name = pool.name.as_str();
        if seen.fleet.pool_counts(name).size() < seen.fleet.wanted_size(pool) {
            wants.push(Want {
                square: None,
                name: html! { a href=(pool_url(name)) { (foreign(name)) } },
                is: "cannot grow",
                since: None,
                why: foreign(&pool.held_reason),
            });
        }
    }
    for alert in
        seen.fleet.alerts().filter(|one| one.over.is_none() && !one.key.starts_with("pool-short"))
    {
        wants.push(Want {
            square: None,
            name: super::journal::about(&alert.subject),
            is: "",
            since: Some(alert.since),
            why: foreign(&alert.text),
        });
    }
    (wants, more)
}

/// Returns an entry unless all voters are known to be live.
fn of_group(group: &ListReplicasResponse) -> Option<Want> {
    (!Redundancy::of(group).is_complete()).then(|| Want {
        square: None,
        name: html! { a href="/ui/replicas" { "Replicas" } },
        is: "",
        since: None,
        why: redundancy_line(group),
    })
}

/// Why a node is as it is, and what becomes of it.
pub(super) fn why(node: &Node, seen: &Seen) -> Markup {
    let replaced = seen.fleet.instance_of(node);
    let successor = replaced.and_then(|one| one.replaced_by.as_ref());
    // The reason of the last cordon, drain or uncordon does not explain a fault.
    let reason = match (Square::of(node, seen), &node.liveness) {
        (Square::Unhealthy | Square::Degraded, _) => node.health.description(),
        (Square::Silent, Liveness::Lost(loss)) => loss.reason.to_string(),
        (Square::Silent, Liveness::Beating) => "no heartbeat".to_owned(),
        _ => node.administrative_reason.to_string(),
    };
    let reason = if reason.is_empty() { "no reason was given" } else { &reason };
    html! {
        (foreign(reason.trim_end_matches('.'))) "."
        @if let SchedulingState::Draining(drain) = node.administrative {
            @if drain.drained { " It is drained." } @else { " It drains." }
        }
        @if successor.is_some() { " Its replacement is ordered." }
    }
}

pub(super) fn list((wants, more): &(Vec<Want>, usize), now: LogTime) -> Markup {
    html! {
        section class="card" id="wants" data-live {
            header { h2 { "Wants attention" } }
            @if wants.is_empty() { p class="more soft" { "Nothing." } }
            ul class="wants" {
                @for want in wants {
                    li {
                        @match want.square {
                            Some(square) => (square.alone()),
                            None => span class="sq one" { i class="w" {} },
                        }
                        div {
                            h3 {
                                span { (want.name) " " @if !want.is.is_empty() { @if want.square.is_some() { "is " } (want.is) } }
                                @if let Some(at) = want.since { time { (since(at, now)) } }
                            }
                            p { (want.why) }
                        }
                    }
                }
            }
            @if *more > 0 { p class="more" { a href="/ui/?only=trouble" { (number(*more as u64)) " more nodes" } } }
        }
    }
}
