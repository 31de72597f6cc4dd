//! Below feature level 3, a drain can finish although its node is not known to be free.

use navarch_analysis::permissions;
use navarch_fleet::{Drain, Feature, FleetState, LogTime, Node, Observed};

/// Returns whether a drain has finished and needs no more polls, because no operation depends on it.
pub(crate) fn is_final(fleet: &FleetState, drain: Drain) -> bool {
    !fleet.has_operations() && drain.drained
}

/// Returns whether a lost node's drain has nothing to wait for. From feature level 2 on, every drain
/// belongs to an operator or an operation, and waits for the workload system: jobs may outlive the
/// agent.
pub(crate) fn is_presumed_dead(node: &Node) -> bool {
    node.is_lost() && node.operator_hold().is_none() && node.operation().is_none()
}

/// Returns whether a drain's deadline ends the wait for an answer from the workload system.
pub(crate) fn is_overdue(fleet: &FleetState, node: &Node, now: LogTime) -> bool {
    !fleet.supports(Feature::Occupancy)
        && node.administrative.unfinished_drain().is_some_and(|one| one.is_overdue(now))
}

/// Returns whether an unfinished drain stops waiting for its node's work. An operation passes its
/// drain only if the drain is marked as finished.
pub(crate) fn gives_up(fleet: &FleetState, node: &Node, seen: &Observed, now: LogTime) -> bool {
    !fleet.supports(Feature::Occupancy)
        && (is_overdue(fleet, node, now)
            || permissions(fleet, node, now).any(|one| one.deadline() <= now))
        && seen.has_had_grace(now)
}
