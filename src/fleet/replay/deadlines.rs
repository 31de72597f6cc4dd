//! Drain deadlines at feature levels 2 and 3.

use super::feature::Feature;
use crate::{
    node::model::Node,
    operation::{
        hold::DrainRequest,
        model::{Cause, Operation, Step},
        projection::DRAIN_LIMIT_MS,
    },
    rollout::model::RolloutState,
    state::FleetState,
    time::LogTime,
};

/// How long level 3 leaves a lost machine alone without a workload system: 15 minutes.
const LOST_LIMIT_MS: u64 = 900_000;

/// Returns the drain request that an operation should have now at feature level 3.
pub(crate) fn counted_drain(
    state: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<DrainRequest> {
    let drain = operation.drain?;
    if operation.cause == Cause::Interruption
        || (operation.awaits_drain() && drain.deadline.is_none())
    {
        return Some(drain);
    }
    Some(drain.counted(countdown_ms(state, node, operation, now), now))
}

/// Returns how long an operation lets jobs run at level 3, where it has one clock, or `None` while it
/// may not end them at all.
pub(crate) fn countdown_ms(
    state: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<u64> {
    let (has_fault, has_system) =
        (state.has_confirmed_fault(node, now), state.has_workload_system(node));
    let wait_ms = Some(state.repair_wait_ms(node));
    let limit_ms = match operation.cause {
        Cause::Operator => wait_ms,
        Cause::Fault => node.faults().next().and(wait_ms),
        Cause::Unreachable if has_system => wait_ms.filter(|_| has_fault),
        Cause::Unreachable => Some(LOST_LIMIT_MS),
        Cause::ScaleDown
            if (has_fault && state.offers(node, Step::Terminate))
                || !has_system
                || state.spec_of(node).is_some_and(|spec| spec.retiring) =>
        {
            wait_ms
        }
        Cause::ScaleDown => state.drain_limit_ms(node).filter(|_| {
            !state.instance_of(node).is_some_and(|one| state.is_needless_replacement(one))
        }),
        _ => state.own_limit_ms(node, operation, now).filter(|_| state.is_turn_running(operation)),
    };
    limit_ms.filter(|_| state.stop_reason(node, now).is_none())
}

/// Returns the deadline of an operation's drain, unless the drain is for a cloud interruption.
pub(crate) fn current(
    state: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<LogTime> {
    let own = operation.drain?.deadline;
    let fault = node.faults().find(|fault| state.is_confirmed(node, fault, now));
    match operation.cause {
        _ if state.stop_reason(node, now).is_some() => None,
        Cause::Fault => own.filter(|_| node.faults().next().is_some()),
        Cause::Unreachable => {
            let is_limited = !state.has_scheduler(node) && state.drain_limit_ms(node).is_some();
            own.filter(|_| fault.is_some() || is_limited)
        }
        Cause::ScaleDown => {
            let is_limited = state.spec_of(node).is_some_and(|spec| spec.retiring)
                || state.drain_limit_ms(node).is_some();
            let fault = fault.filter(|_| state.offers(node, Step::Terminate));
            let of_fault = fault.map(|fault| fault.first_seen.plus_ms(DRAIN_LIMIT_MS));
            own.filter(|_| is_limited).or(of_fault)
        }
        Cause::Planned => own.filter(|_| {
            state.rollout_of(operation).is_some_and(|one| one.state == RolloutState::Running)
        }),
        Cause::NotJoined | Cause::Check | Cause::Interruption => None,
        Cause::Operator | Cause::Orphan | Cause::Preflight => own,
    }
}

/// Returns the deadline for a drain that starts now, and is not for a cloud interruption.
pub(crate) fn initial(
    state: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<LogTime> {
    let (spec, configured) = (state.spec_of(node), state.drain_limit_ms(node));
    let limit_ms = match operation.cause {
        Cause::Orphan | Cause::Preflight | Cause::NotJoined | Cause::Check => None,
        Cause::Planned => {
            Some(state.rollout_of(operation)?.spec.drain_deadline_ms).filter(|ms| *ms > 0)
        }
        // A scale-down has no default drain deadline, because healthy jobs may run for weeks.
        Cause::ScaleDown if !spec.is_some_and(|spec| spec.retiring) => configured.filter(|_| {
            !state.instance_of(node).is_some_and(|one| state.is_needless_replacement(one))
        }),
        _ => configured.or(Some(DRAIN_LIMIT_MS)),
    };
    limit_ms.map(|limit_ms| now.plus_ms(limit_ms))
}

/// Returns when the leader lets an operation end the node's work.
pub(crate) fn enforced(
    state: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<LogTime> {
    let stored = state.drain_deadline(node, operation, now);
    // Level 2 stores no deadline for these waits, because only the leader enforces them.
    let is_unstored = matches!(operation.cause, Cause::ScaleDown | Cause::Unreachable)
        && !state.has_workload_system(node);
    let limit_ms = countdown_ms(state, node, operation, now).filter(|_| is_unstored);
    stored.or(limit_ms.map(|limit_ms| operation.created_at.plus_ms(limit_ms)))
}

/// Returns the drain of a new operation for `cause` that takes over from `earlier`.
pub(crate) fn inherited(
    state: &FleetState,
    node: &Node,
    earlier: &Operation,
    cause: Cause,
    now: LogTime,
) -> DrainRequest {
    DrainRequest::until(match cause {
        Cause::ScaleDown | Cause::Orphan | Cause::NotJoined => None,
        // The new operation does not inherit a cloud interruption's or rollout's drain deadline.
        _ if matches!(earlier.cause, Cause::Interruption | Cause::Planned) => None,
        _ => state.drain_deadline(node, earlier, now),
    })
}

impl FleetState {
    /// Returns until when an agent that reports no processes waits for the node's jobs. A state at
    /// level 2 shows no such time, as in the release that stored it.
    pub fn agent_wait_deadline(&self, node: &Node, operation: &Operation) -> Option<LogTime> {
        if !self.supports(Feature::Occupancy) {
            return None;
        }
        self.drain_deadline(node, operation, self.log_time)
    }
}
