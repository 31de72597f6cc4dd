//! The reason texts of scale-down drains. Below feature level 2, only this text distinguishes such
//! a drain from an operator's. When a drain finishes, its reason still starts with this text.

use navarch_fleet::{FleetState, Node, SchedulingState};

pub(crate) fn above_target(pool: &str) -> String {
    format!("pool {pool} is above its target")
}

pub(crate) fn removal(pool: &str) -> String {
    format!("pool {pool} is being removed")
}

pub(crate) fn is_scale_down(node: &Node) -> bool {
    let pool = node.pool.as_ref().map_or("", |pool| pool.as_str());
    [above_target, removal]
        .iter()
        .any(|reason| node.administrative_reason.starts_with(&reason(pool)))
}

/// Returns whether an operator cordoned or drained the node in Navarch.
pub(super) fn is_by_hand(fleet: &FleetState, node: &Node) -> bool {
    if fleet.has_operations() {
        return node.operator_hold().is_some();
    }
    match node.administrative {
        SchedulingState::Cordoned => !node.awaits_preflight && node.spare_since.is_none(),
        SchedulingState::Draining(drain) => !drain.for_verdict && !is_scale_down(node),
        SchedulingState::Active | SchedulingState::Terminated => false,
    }
}
