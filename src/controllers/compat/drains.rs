//! The drains that controllers start without an operation, below feature level 2.

use navarch_fleet::Node;

use crate::pool::removals::{above_target, removal};

/// Deadline for drains started by controllers, in milliseconds (one hour).
pub(super) const DRAIN_DEADLINE_MS: u64 = 3_600_000;

/// Returns whether a scale-down drained the node. Only the reason text distinguishes such a drain
/// from an operator's. When a drain finishes, its reason still starts with this text.
pub(super) fn is_scale_down(node: &Node) -> bool {
    let pool = node.pool.as_ref().map_or("", |pool| pool.as_str());
    [above_target, removal]
        .iter()
        .any(|reason| node.administrative_reason.starts_with(&reason(pool)))
}
