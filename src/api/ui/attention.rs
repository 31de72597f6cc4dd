//! The list of problems that need attention, most severe first.

use std::{collections::BTreeMap, sync::Arc};

use maud::{Markup, html};
use navarch_fleet::{Alert, Liveness, LogTime, Node, OperationState, SchedulingState};
use navarch_proto::api::ListReplicasResponse;

use super::{
    format::{in_query, money, node_url, number, pool_url, since, untrusted},
    page::PageContext,
    replicas::redundancy_line,
    sentences::sentence,
    square::Square,
};
use crate::redundancy::Redundancy;

/// The maximum number of entries for nodes. The node table has the rest.
const MAX_LISTED: usize = 10;
/// More problems of one kind than this are listed as one entry.
const MAX_UNGROUPED: usize = 3;

/// One problem in the "Needs attention" list.
pub(super) struct Problem {
    square: Option<Square>,
    name: Markup,
    is: &'static str,
    since: Option<LogTime>,
    why: Markup,
}

/// Returns the problems that need attention, most severe first, and the number of those left out.
pub(super) fn problems(ctx: &PageContext, group: &ListReplicasResponse) -> (Vec<Problem>, usize) {
    let mut nodes: Vec<(Square, &Arc<Node>)> = ctx
        .fleet
        .nodes()
        .filter(|node| !node.is_gone())
        .map(|node| (ctx.square(node), node))
        .filter(|(square, node)| {
            square.is_trouble()
                && (*square != Square::Draining
                    || node.operator_hold().is_some()
                    || square.word_for(node) == "drained" && node.operation().is_none())
        })
        .collect();
    nodes.sort_by_key(|(square, _)| *square);
    let incidents = super::topology::incidents(ctx, &mut nodes);
    let of_nodes = of_nodes(ctx, &nodes);
    let more = of_nodes.len().saturating_sub(MAX_LISTED);
    let mut problems: Vec<Problem> = of_group(group).into_iter().collect();
    problems.extend(incidents.into_iter().map(|incident| Problem {
        square: Some(Square::Unhealthy),
        name: html! { "Domain " (untrusted(&incident.domain)) },
        is: "failing",
        since: incident.since,
        why: incident.why,
    }));
    problems.extend(of_nodes.into_iter().take(MAX_LISTED));
    for pool in ctx.fleet.pools().filter(|pool| !pool.held_reason.is_empty()) {
        let name = pool.name.as_str();
        if ctx.fleet.pool_counts(name).size() < ctx.fleet.wanted_size(pool) {
            problems.push(Problem {
                square: None,
                name: html! { a href=(pool_url(name)) { (untrusted(name)) } },
                is: "cannot scale up",
                since: None,
                why: untrusted(&sentence(&pool.held_reason)),
            });
        }
    }
    problems.extend(of_alerts(ctx));
    (problems, more)
}

/// Returns an entry for each node, or one for all nodes of a pool that are in the same state.
fn of_nodes(ctx: &PageContext, nodes: &[(Square, &Arc<Node>)]) -> Vec<Problem> {
    let mut groups = BTreeMap::<_, Vec<&Node>>::new();
    for (square, node) in nodes {
        groups
            .entry((
                *square,
                square.word_for(node),
                node.pool.as_ref().map_or("", |pool| pool.as_str()),
            ))
            .or_default()
            .push(node);
    }
    let mut problems = Vec::new();
    for ((square, is, pool), nodes) in groups {
        let since = |node: &Node| match square {
            Square::Unhealthy => node.health.latched_at,
            Square::Silent => Some(ctx.last_heartbeat(node)),
            _ => node.maintenance_since(),
        };
        let link = |node: &Node| html! { a href=(node_url(node.id.as_str())) { (untrusted(node.id.as_str())) } };
        let cost = |nodes: &[&Node]| {
            let prices = nodes.iter().map(|node| {
                Some(ctx.fleet.instance_of(node)?.price_per_hour).filter(|price| *price > 0.0)
            });
            let sum = prices.sum::<Option<f64>>().filter(|_| square >= Square::Draining);
            html! { @if let Some(sum) = sum { " This costs " (money(sum)) " per hour." } }
        };
        if nodes.len() <= MAX_UNGROUPED {
            problems.extend(nodes.iter().map(|node| Problem {
                square: Some(square),
                name: link(node),
                is,
                since: since(node),
                why: html! { (why(node, ctx)) (cost(&[node])) },
            }));
            continue;
        }
        let url = format!("/ui/nodes?state={is}&pool={}", in_query(pool));
        let name = html! {
            a href=(url) { (number(nodes.len() as u64)) " nodes" }
            @if !pool.is_empty() { " of " (untrusted(pool)) } " are " (is)
        };
        let why =
            html! { (cost(&nodes)) " For example, " (link(nodes[0])) ": " (why(nodes[0], ctx)) };
        problems.push(Problem {
            square: Some(square),
            name,
            is: "",
            since: nodes.iter().filter_map(|node| since(node)).min(),
            why,
        });
    }
    problems
}

fn of_alerts(ctx: &PageContext) -> Vec<Problem> {
    // Short pools and the incidents of domains are listed already.
    let is_listed =
        |one: &Alert| one.key.starts_with("pool-short") || one.subject.starts_with("domain/");
    let mut kinds = BTreeMap::<_, Vec<_>>::new();
    for alert in ctx.fleet.alerts().filter(|one| one.over.is_none() && !is_listed(one)) {
        kinds.entry(alert.key.split('/').next()).or_default().push(alert);
    }
    let mut problems = Vec::new();
    for alerts in kinds.values() {
        let shown = if alerts.len() > MAX_UNGROUPED { 1 } else { alerts.len() };
        problems.extend(alerts[..shown].iter().map(|alert| {
let name = html! {
                (super::events::about(&alert.subject))
                @if shown < alerts.len() { " and " a href="/ui/journal?kind=alert-firing" { (alerts.len() - shown) " more" } }
            };
Problem { square: None, name, is: "", since: Some(alert.since), why: untrusted(&sentence(&alert.text)) } }));
    }
    problems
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
        (untrusted(&sentence(reason)))
        @if let SchedulingState::Draining(drain) = node.administrative {
            @if drain.drained { " The node is drained." } @else { " The node is draining." }
        }
        @if node.maintenance_since().is_some() { " The node is in maintenance." }
        @if let Some(operation) = node.operation().filter(|one| one.state == OperationState::Blocked) {
            " Operation " (operation.id) " is blocked: " (untrusted(operation.message.trim_end_matches('.'))) "."
        }
        @else if let Some(step) = node.operation().and_then(|one| one.step()) { " Its operation is at the step " (step) "." }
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
            @if more > 0 { p class="more" { a href="/ui/nodes?state=problem" { (number(more as u64)) " more" } } }
        }
    }
}
