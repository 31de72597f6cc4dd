//! The list of problems that need attention, most severe first.

use std::sync::Arc;

use maud::{Markup, html};
use navarch_fleet::{Alert, Liveness, LogTime, Node, OperationState, SchedulingState};
use navarch_proto::api::ListReplicasResponse;

use super::{
    format::{node_url, number, pool_url, since, untrusted},
    page::PageContext,
    replicas::redundancy_line,
    square::Square,
};
use crate::redundancy::Redundancy;

/// The maximum number of nodes listed. The rest appear only as status squares.
const MAX_LISTED: usize = 30;

/// One problem in the "Needs attention" list.
pub(super) struct Problem {
    square: Option<Square>,
    name: Markup,
    is: &'static str,
    since: Option<LogTime>,
    why: Markup,
}

/// Returns the problems that need attention, most severe first, and the number of nodes left out.
pub(super) fn problems(ctx: &PageContext, group: &ListReplicasResponse) -> (Vec<Problem>, usize) {
    let mut nodes: Vec<(Square, &Arc<Node>)> = ctx
        .fleet
        .nodes()
        .filter(|node| !node.is_gone())
        .map(|node| (ctx.square(node), node))
        .filter(|(square, _)| square.is_trouble() && *square != Square::Draining)
        .collect();
    nodes.sort_by_key(|(square, _)| *square);
    let incidents = super::topology::incidents(ctx, &mut nodes);
    let of_node = |(square, node): (Square, &Arc<Node>)| Problem {
        square: Some(square),
        name: html! { a href=(node_url(node.id.as_str())) { (untrusted(node.id.as_str())) } },
        is: square.word(),
        since: match square {
            Square::Unhealthy => node.health.latched_at,
            Square::Silent => Some(ctx.last_heartbeat(node)),
            _ => None,
        },
        why: why(node, ctx),
    };
    let more = nodes.len().saturating_sub(MAX_LISTED);
    let mut problems: Vec<Problem> = of_group(group).into_iter().collect();
    problems.extend(incidents.into_iter().map(|incident| Problem {
        square: Some(Square::Unhealthy),
        name: html! { "Domain " (untrusted(&incident.domain)) },
        is: "failing",
        since: incident.since,
        why: incident.why,
    }));
    problems.extend(nodes.into_iter().take(MAX_LISTED).map(of_node));
    for pool in ctx.fleet.pools().filter(|pool| !pool.held_reason.is_empty()) {
        let name = pool.name.as_str();
        if ctx.fleet.pool_counts(name).size() < ctx.fleet.wanted_size(pool) {
            problems.push(Problem {
                square: None,
                name: html! { a href=(pool_url(name)) { (untrusted(name)) } },
                is: "cannot scale up",
                since: None,
                why: untrusted(&pool.held_reason),
            });
        }
    }
    // Short pools and the incidents of domains are listed already.
    let is_listed =
        |one: &Alert| one.key.starts_with("pool-short") || one.subject.starts_with("domain/");
    for alert in ctx.fleet.alerts().filter(|one| one.over.is_none() && !is_listed(one)) {
        problems.push(Problem {
            square: None,
            name: super::events::about(&alert.subject),
            is: "",
            since: Some(alert.since),
            why: untrusted(&alert.text),
        });
    }
    (problems, more)
}

/// Returns a redundancy problem unless all voters are known to be live.
fn of_group(group: &ListReplicasResponse) -> Option<Problem> {
    (!Redundancy::of(group).is_complete()).then(|| Problem {
        square: None,
        name: html! { a href="/ui/replicas" { "Replicas" } },
        is: "",
        since: None,
        why: redundancy_line(group),
    })
}

/// Describes the cause of a node's state, and any drain or replacement in progress.
pub(super) fn why(node: &Node, ctx: &PageContext) -> Markup {
    let replaced = ctx.fleet.instance_of(node);
    let successor = replaced.and_then(|one| one.replaced_by.as_ref());
    // The reason of the last cordon, drain or uncordon does not explain a fault.
    let reason = match (Square::of(node, ctx), &node.liveness) {
        (Square::Unhealthy | Square::Degraded, _) => node.health.description(),
        (Square::Silent, Liveness::Lost(loss)) => loss.reason.to_string(),
        (Square::Silent, Liveness::Beating) => "no heartbeat".to_owned(),
        _ => node.administrative_reason.to_string(),
    };
    let reason = if reason.is_empty() { "no reason was given" } else { &reason };
    html! {
        (untrusted(reason.trim_end_matches('.'))) "."
        @if let SchedulingState::Draining(drain) = node.administrative {
            @if drain.drained { " The node is drained." } @else { " The node is draining." }
        }
        @if node.maintenance_since().is_some() { " The node is in maintenance." }
        @if let Some(operation) = node.operation().filter(|one| one.state == OperationState::Blocked) {
            " Operation " (operation.id) " is blocked: " (untrusted(operation.message.trim_end_matches('.'))) "."
        }
        @if successor.is_some() { " A replacement has been requested." }
    }
}

pub(super) fn list(problems: &[Problem], more: usize, now: LogTime) -> Markup {
    html! {
        section class="card" id="wants" data-live {
            header { h2 { "Needs attention" } }
            @if problems.is_empty() { p class="more soft" { "No problems." } }
            ul class="wants" {
                @for problem in problems {
                    li {
                        @match problem.square {
                            Some(square) => (square.alone()),
                            None => span class="sq one" { i class="w" {} },
                        }
                        div {
                            h3 {
                                span { (problem.name) " " @if !problem.is.is_empty() { @if problem.square.is_some() { "is " } (problem.is) } }
                                @if let Some(at) = problem.since { time { (since(at, now)) } }
                            }
                            p { (problem.why) }
                        }
                    }
                }
            }
            @if more > 0 { p class="more" { a href="/ui/?only=trouble" { (number(more as u64)) " more nodes" } } }
        }
    }
}
