//! Below feature level 2, a node does not record who cordoned or drained it.

use navarch_fleet::{FleetState, Node, SchedulingState};

use super::drains::is_scale_down;

/// Returns whether an operator cordoned or drained the node in Navarch.
pub(crate) fn is_by_hand(fleet: &FleetState, node: &Node) -> Option<bool> {
    (!fleet.has_operations()).then(|| match node.administrative {
        SchedulingState::Cordoned => !node.awaits_preflight && node.spare_since.is_none(),
        SchedulingState::Draining(drain) => !drain.for_verdict && !is_scale_down(node),
        SchedulingState::Active | SchedulingState::Terminated => false,
    })
}
