//! The deadlines after which work may be ended: that of an operation's clocks, and that of an
//! operator's drain. `docs/jobs.md` shows them as a table.

use super::removal::JobRule;
use crate::{
    node::model::Node,
    operation::{
        hold::DrainRequest,
        model::{Cause, Operation},
        projection::DRAIN_LIMIT_MS,
    },
    replay::{self, feature::Feature},
    state::FleetState,
    time::LogTime,
};

impl DrainRequest {
    /// Returns a request whose deadline, if any, is counting down.
    pub const fn until(deadline: Option<LogTime>) -> Self {
        Self { deadline, suspended_at: None }
    }

    /// Returns the deadline, unless it is suspended.
    pub(crate) fn running_deadline(self) -> Option<LogTime> {
        self.deadline.filter(|_| self.suspended_at.is_none())
    }

    /// Returns a suspended countdown of `limit_ms`, or of the time that is left if that is longer.
    pub(crate) fn restarted(self, limit_ms: u64, now: LogTime) -> Self {
        let Some(deadline) = self.deadline else { return self };
        let left_ms = deadline.as_ms().saturating_sub(self.suspended_at.unwrap_or(now).as_ms());
        Self { deadline: Some(now.plus_ms(left_ms.max(limit_ms))), suspended_at: Some(now) }
    }

    /// Starts, suspends or resumes the countdown. `limit_ms` is `None` while it must not run.
    pub fn counted(self, limit_ms: Option<u64>, now: LogTime) -> Self {
        match (self.deadline, self.suspended_at, limit_ms) {
            (None, _, Some(limit_ms)) => Self::until(Some(now.plus_ms(limit_ms))),
            (Some(_), None, None) if JobRule::Suspension.is_enforced() => {
                Self { suspended_at: Some(now), ..self }
            }
            (Some(deadline), Some(at), Some(_)) => {
                Self::until(Some(deadline.plus_ms(now.as_ms().saturating_sub(at.as_ms()))))
            }
            _ => self,
        }
    }
}

impl FleetState {
    /// Returns when an operation may end the node's work, or `None` if it has to wait for the work.
    pub fn operation_deadline(
        &self,
        node: &Node,
        operation: &Operation,
        now: LogTime,
    ) -> Option<LogTime> {
        match self.supports(Feature::Occupancy) {
            true => self.drain_deadline(node, operation, now),
            false => replay::deadlines::enforced(self, node, operation, now),
        }
    }

    /// Returns how long the repair of a fault waits for working jobs.
    pub fn repair_wait_ms(&self, node: &Node) -> u64 {
        self.drain_limit_ms(node).unwrap_or(DRAIN_LIMIT_MS)
    }

    /// Returns how long a repair that an operator requests waits for working jobs, if there is a limit.
    #[doc(hidden)]
    pub fn request_wait_ms(&self, node: &Node, now: LogTime) -> Option<u64> {
        self.drain_limit_ms(node).or(self.has_confirmed_fault(node, now).then_some(DRAIN_LIMIT_MS))
    }

    /// Returns how long an operation lets jobs run for its own reason. On a healthy machine, only a
    /// limit that the user has set applies.
    pub fn own_limit_ms(&self, node: &Node, operation: &Operation, now: LogTime) -> Option<u64> {
        match operation.cause {
            Cause::Operator => self.request_wait_ms(node, now),
            Cause::Planned => {
                Some(self.rollout_of(operation)?.spec.drain_deadline_ms).filter(|ms| *ms > 0)
            }
            Cause::Interruption
            | Cause::ScaleDown
            | Cause::Unreachable
            | Cause::Fault
            | Cause::Orphan
            | Cause::Preflight
            | Cause::NotJoined
            | Cause::Check => None,
        }
    }
}

impl Node {
    /// Returns the deadline of an operator's drain, until that drain has found the node free.
    #[doc(hidden)]
    pub fn operator_deadline(&self) -> Option<LogTime> {
        self.scheduling_state.unfinished_drain()?;
        self.operator_hold().filter(|_| !self.is_unconfirmed())?.drain?.deadline
    }
}
