//! Below feature level 2, the autoscaler counts failed machines by the replacer's rules.

use navarch_fleet::{FleetState, Node};

use super::replacement::candidate::candidate;

/// Returns whether the node's machine is due for a repair or a replacement.
pub(crate) fn is_to_be_replaced(fleet: &FleetState, node: &Node, now_ms: u64) -> Option<bool> {
    (!fleet.has_operations()).then(|| candidate(fleet, node, now_ms).is_some())
}
