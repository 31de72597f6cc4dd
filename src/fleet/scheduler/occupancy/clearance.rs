//! The part of the rule about work that every replica checks: the node is free, or the action's own
//! deadline has passed.

use navarch_proto::fleet::Witness;

use super::witnesses::{Observed, Occupancy};
use crate::{
    node::model::Node,
    operation::model::{Cause, Operation, Step},
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
};

impl FleetState {
    /// Returns whether the node's operation may act on what `witness` says. Every replica checks
    /// this again.
    pub fn permits(&self, node: &Node, witness: Witness, now: LogTime) -> bool {
        let is_due = |deadline: Option<LogTime>| deadline.is_some_and(|at| at <= now);
        let Some(operation) = node.operation() else { return witness == Witness::Idle };
        match witness {
            Witness::Idle => true,
            Witness::Busy => is_due(self.operation_deadline(node, operation, now)),
            Witness::Dead if node.is_lost() => {
                matches!(operation.cause, Cause::Unreachable | Cause::Orphan)
            }
            Witness::Dead if self.supports(Feature::LeaderPlans) => {
                is_due(node.lifecycle().dead_work.running_deadline())
            }
            Witness::Dead => is_due(self.dead_work_deadline(node, now)),
            Witness::Unspecified => false,
        }
    }
}

impl Node {
    /// Returns whether the machine is being terminated only because it was free.
    #[doc(hidden)]
    pub fn terminates_if_free(&self) -> bool {
        self.lifecycle().terminates_if_free
    }

    /// Returns whether work has started since that decision, and has not been seen to end.
    #[doc(hidden)]
    pub fn delays_termination(&self) -> bool {
        self.terminates_if_free() && self.scheduling_state.unfinished_drain().is_some()
    }

    /// Returns whether the node's drain waits for jobs. A finished drain continues if work appears
    /// before the step that would end it.
    pub(crate) fn waits_for_jobs(&self) -> bool {
        let is_kept_waiting = |one: &Operation| match one.step() {
            Some(Step::Drain) => true,
            Some(step) if step.ends_work() => one.started_at.is_none() || self.delays_termination(),
            _ => false,
        };
        self.scheduling_state.unfinished_drain().is_some()
            && self.operation().is_none_or(is_kept_waiting)
    }

    /// Returns whether the node may still have work, although the deadline of an operator's drain
    /// has passed and evicted work has had its grace period.
    #[doc(hidden)]
    pub fn is_overdue(&self, seen: &Observed, now: LogTime) -> bool {
        let deadline = self.operator_hold().and_then(|hold| hold.drain?.deadline);
        seen.occupancy != Occupancy::Free
            && !self.is_unconfirmed()
            && seen.has_had_grace(now)
            && deadline.is_some_and(|at| at <= now)
    }
}
