//! Below feature level 2, no operation owns or retries a host repair.

use navarch_fleet::{FleetState, NodeCommand, SchedulingState};

/// How long a host fault report is retried while the provider neither accepts nor refuses it: 30
/// minutes.
const REPORT_FOR_MS: u64 = 1_800_000;

/// Returns whether a report that could not be sent is retried with the same command.
pub(crate) fn retries_report(fleet: &FleetState, command: &NodeCommand, now_ms: u64) -> bool {
    !fleet.has_operations() && now_ms < command.issued_at.plus_ms(REPORT_FOR_MS).as_ms()
}

/// Returns whether the command's node is still drained.
pub(crate) fn is_wanted(fleet: &FleetState, command: &NodeCommand) -> Option<bool> {
    (!fleet.has_operations()).then(|| {
        let state = fleet.node(command.node_id.as_str()).map(|node| node.administrative);
        matches!(state, Some(SchedulingState::Draining(drain)) if drain.drained)
    })
}
