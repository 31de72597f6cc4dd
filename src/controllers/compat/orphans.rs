//! Below feature level 2, an orphan's node is drained without an operation.

use navarch_fleet::{FleetState, Node, SchedulingState};
use navarch_proto::fleet::{DrainNode, proposal::Kind};

/// The state of a node that keeps its machine, and the verbs that end that state.
type Hold = (&'static str, &'static str);

/// Returns the operator's cordon that blocks terminating the node's machine, if there is one.
pub(crate) fn hold(fleet: &FleetState, node: &Node) -> Option<Option<Hold>> {
    let is_cordoned = node.administrative == SchedulingState::Cordoned;
    (!fleet.has_operations()).then_some(is_cordoned.then_some(("cordoned", "drain or uncordon")))
}

/// Builds the proposal that drains an orphan's node.
pub(crate) fn drain(fleet: &FleetState, node: &Node, reason: &str) -> Option<Kind> {
    (!fleet.has_operations()).then(|| {
        let (node_id, reason) = (node.id.to_string(), reason.to_owned());
        Kind::DrainNode(DrainNode { node_id, reason, ..DrainNode::default() })
    })
}

/// Returns whether the node's drain has been requested.
pub(crate) fn is_under_way(fleet: &FleetState, node: &Node) -> Option<bool> {
    (!fleet.has_operations()).then_some(matches!(node.administrative, SchedulingState::Draining(_)))
}

/// Returns whether the node's drain has finished.
pub(crate) fn is_drained(fleet: &FleetState, node: &Node) -> Option<bool> {
    (!fleet.has_operations())
        .then_some(matches!(node.administrative, SchedulingState::Draining(drain) if drain.drained))
}

/// Returns whether a finished drain allows the termination without another check for work.
pub(crate) fn trusts_drain(fleet: &FleetState) -> bool {
    !fleet.has_operations()
}
