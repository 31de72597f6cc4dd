//! Renders the fleet page's heading, and the nodes that are out of service.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use navarch_fleet::{Liveness, Node, NodeState, OperationState, SchedulingState};

use super::{
    format::{counted, in_query, money, node_url, number, since, untrusted},
    node_filter::pool_of,
    page::PageContext,
    square::Square,
};
use crate::{problem_list::ProblemList, sentences::sentence};

/// The maximum number of entries.
const MAX_LISTED: usize = 10;
/// More nodes of a pool than this in the same state are combined into one entry.
const MAX_UNGROUPED: usize = 3;

/// Returns the heading of the fleet page.
pub(super) fn title(ctx: &PageContext, problems: &ProblemList) -> String {
    let out = ctx.counts(ctx.fleet.nodes()).count(NodeState::is_out_of_service) as usize;
    match problems.all.iter().filter(|one| one.acknowledgment.is_none()).count() {
        0 if problems.incomplete.is_some() => "Problems are unknown".to_owned(),
        0 if !problems.all.is_empty() => {
            format!("{} acknowledged", counted(problems.all.len(), "problem is", "problems are"))
        }
        0 if out > 0 => format!("{} out of service", counted(out, "node is", "nodes are")),
        0 => "No problems".to_owned(),
        count => format!("{} attention", counted(count, "problem needs", "problems need")),
    }
}

fn entry(square: Square, name: &Html, lasted: Option<String>, text: &Html) -> Html {
    html! { li { (square.alone()) div { h3 { span { (name) } @if let Some(lasted) = lasted { time { (lasted) } } } (text) } } }
}

fn link(id: &str) -> Html {
    html! { a href=(node_url(id)) { (untrusted(id)) } }
}

/// Renders the nodes that no problem names. Nodes of a pool in the same state can share an entry.
pub(super) fn out_of_service(ctx: &PageContext, problems: &ProblemList) -> Html {
    let named: BTreeSet<_> = problems.all.iter().flat_map(|one| &one.nodes).collect();
    let mut similar = BTreeMap::<_, Vec<&Node>>::new();
    let out = ctx.fleet.nodes().filter(|node| ctx.state(node).is_out_of_service());
    for node in out.filter(|node| !named.contains(&node.id)) {
        similar.entry((ctx.state(node), pool_of(node))).or_default().push(node);
    }
    let size = |count: usize| if count > MAX_UNGROUPED { count } else { 1 };
    let entries: Vec<_> =
        similar.values().flat_map(|nodes| nodes.chunks(size(nodes.len()))).collect();
    let more: usize = entries.iter().skip(MAX_LISTED).map(|nodes| nodes.len()).sum();
    html! {
        section class="card" id="wants" data-live hidden[entries.is_empty()] {
            header { h2 { @if named.is_empty() { "Out of service" } @else { "Also out of service" } } }
            ul class="wants" { @for nodes in entries.iter().take(MAX_LISTED) { (of_nodes(ctx, nodes)) } }
            @if more > 0 { p class="more" { a href="/ui/nodes?state=out-of-service" { (number(more as u64)) " more" } } }
        }
    }
}

fn of_nodes(ctx: &PageContext, nodes: &[&Node]) -> Html {
    let Some(first) = nodes.first() else { return Html::default() };
    let (state, pool, id) = (ctx.state(first), pool_of(first), first.id.as_str());
    let began = nodes.iter().filter_map(|node| match state {
        NodeState::Unhealthy => node.health.latched_at,
        NodeState::Silent | NodeState::Lost => Some(ctx.last_heartbeat(node)),
        _ => node.maintenance_since(),
    });
    let prices: Option<Vec<_>> = nodes.iter().map(|node| ctx.fleet.price_of_node(node)).collect();
    let name = html! {
        @if nodes.len() == 1 { (link(id)) " is " } @else {
            a href={ "/ui/nodes?state=" (state) "&pool=" (in_query(pool)) } { (number(nodes.len() as u64)) " nodes" }
            @if !pool.is_empty() { " of " (untrusted(pool)) } " are "
        }
        (state)
    };
    let text = html! {
        p {
            @if nodes.len() > 1 { "For example, " (link(id)) ": " }
            (why(first, ctx))
            @if let Some(prices) = prices.filter(|_| !state.is_failed()) {
                @if nodes.len() > 1 { " Together they cost " } @else { " This costs " }
                @if prices.iter().any(|price| price.is_upper_bound) { "up to " }
                (money(prices.iter().map(|price| price.per_hour).sum())) " per hour."
            }
        }
    };
    entry(Square::Node(state, None), &name, began.min().map(|at| since(at, ctx.now)), &text)
}

/// Returns what keeps the node's operation from running its current step, if that is recorded.
fn obstacle(node: &Node) -> Option<&str> {
    let operation = node.operation()?;
    let text = match operation.state {
        OperationState::Blocked => &operation.message,
        _ if operation.started_at.is_none() => &operation.waits_for,
        _ => return None,
    };
    Some(text.trim_end_matches('.')).filter(|text| !text.is_empty())
}

/// Describes the cause of a node's state, and any drain or replacement in progress.
pub(super) fn why(node: &Node, ctx: &PageContext) -> Html {
    let replaced = ctx.fleet.instance_of(node);
    let successor = replaced.and_then(|one| one.replaced_by.as_ref());
    // A faulty node shows its health or heartbeat problem, because the reason given for its last
    // cordon, drain or uncordon would not explain the fault.
    let held = node.scheduler.as_ref().map_or("", |status| &status.cordoned_by_others);
    let reason = match (ctx.state(node), &node.liveness, node.unusable()) {
        (NodeState::Unhealthy | NodeState::Degraded, ..) => node.health.description(),
        (_, Liveness::Lost(loss), _) => loss.reason.to_string(),
        (NodeState::Silent, ..) => "no heartbeat".to_owned(),
        (NodeState::Unconfirmed, ..) => "no report since the restore".to_owned(),
        (NodeState::NotReady, _, Some(one)) => {
            format!("the scheduler cannot use the node: {}", one.reason)
        }
        (NodeState::Cordoned, ..) if !held.is_empty() => {
            format!("the node is out of service in the scheduler: {held}")
        }
        _ => node.scheduling_reason.to_string(),
    };
    let reason = if reason.is_empty() { "no reason was given" } else { &reason };
    html! {
        (untrusted(&sentence(reason)))
        @if let SchedulingState::Draining(drain) = node.scheduling_state {
            @if drain.drained { " The node is drained." } @else { " The node is draining." }
        }
        @if node.health.latched && ctx.fleet.mode_of(node) == navarch_fleet::Mode::Observe {
            " Navarch only observes the node, and does not keep jobs off it."
        }
        @if node.maintenance_since().is_some() { " The node is in maintenance." }
        @if let Some(operation) = node.operation().filter(|one| one.state == OperationState::Blocked) {
            " Operation " (operation.id) " is blocked: " (untrusted(operation.message.trim_end_matches('.'))) "."
        }
        @else if let Some(text) = obstacle(node) { " Its operation is waiting: " (untrusted(text)) "." }
        @else if let Some(step) = node.operation().and_then(|one| one.step()) {
            @let has_started = node.operation().is_some_and(|one| one.started_at.is_some());
            " Its operation " @if has_started { "is at" } @else { "has not started" } " the step " (step) "."
        }
        @if successor.is_some() { " A replacement has been requested." }
    }
}
