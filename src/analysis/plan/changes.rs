//! Turns the transitions that are due into proposals.

use navarch_fleet::{Draft, FleetState, LogTime, Node, limits::MAX_REFRESHED};
use navarch_proto::fleet::{ChangeOperations, proposal::Kind};

use super::transition::next_transition;

/// Returns whether a fact about the node has changed since the leader planned its operation.
/// Nothing may then be done on the authority of that plan.
pub fn awaits_plan(fleet: &FleetState, node: &Node, now: LogTime) -> bool {
    next_transition(fleet, node, now).is_some()
}

/// Returns whether the node has a change due, which [`due_changes`] proposes.
pub fn needs_refresh(fleet: &FleetState, node: &Node, now: LogTime) -> bool {
    awaits_plan(fleet, node, now) || !fleet.is_status_current(node, now)
}

/// Returns the proposals that bring the operations of `nodes` in line with their facts.
pub fn due_changes<'a>(
    fleet: &FleetState,
    nodes: impl IntoIterator<Item = &'a str>,
    now: LogTime,
) -> Vec<Kind> {
    let now = now.max(fleet.log_time());
    let nodes = nodes.into_iter().filter_map(|id| fleet.node(id));
    let mut draft = None;
    let mut entries = Vec::new();
    for node in nodes.filter(|node| needs_refresh(fleet, node, now)) {
        let draft = draft.get_or_insert_with(|| Draft::new(fleet, now));
        entries.push(draft.plan(node, next_transition));
    }
    let chunks = entries.chunks(MAX_REFRESHED).map(<[_]>::to_vec);
    chunks.map(|nodes| Kind::ChangeOperations(ChangeOperations { nodes })).collect()
}
