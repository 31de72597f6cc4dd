//! The time that a node's jobs have left. A clock belongs to one reason. It runs while that reason
//! holds and nothing stops it, and no other reason inherits its time.

use super::{
    hold::DrainRequest,
    model::{Cause, Operation, Step},
};
use crate::{
    compat::{self, feature::Feature},
    node::model::Node,
    pool::mode::Mode,
    rollout::model::RolloutState,
    scheduler::occupancy::removal::JobRule,
    state::FleetState,
    time::LogTime,
};

/// The clocks behind the deadline of an operation's drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Clocks {
    /// The clock of the operation's own reason: a request, or a rollout's turn.
    pub(crate) own: DrainRequest,
    /// The clock of the node's faults, which outlasts operations.
    pub(crate) fault: DrainRequest,
}

impl Clocks {
    pub(crate) const NONE: Self =
        Self { own: DrainRequest::until(None), fault: DrainRequest::until(None) };
}

/// All countdowns of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Countdowns {
    /// The operation's drain, with the deadline that applies.
    pub(crate) drain: Option<DrainRequest>,
    pub(crate) dead_work: DrainRequest,
    pub(crate) clocks: Clocks,
}

impl Node {
    pub(super) fn countdowns(&self) -> Countdowns {
        let (drain, lifecycle) = (self.operation().and_then(|one| one.drain), self.lifecycle());
        Countdowns { drain, dead_work: lifecycle.dead_work, clocks: lifecycle.clocks }
    }
}

impl Operation {
    /// Returns whether the operation has yet to start its own drain.
    pub(crate) fn awaits_drain(&self) -> bool {
        match self.step() {
            Some(Step::Drain) => self.started_at.is_none(),
            _ => self.plan.contains(&Step::Drain),
        }
    }
}

impl FleetState {
    /// Returns the countdowns that the node should have now.
    pub(super) fn counted(&self, node: &Node, now: LogTime) -> Countdowns {
        let dead_work = self.counted_dead_work(node, now);
        let (drain, clocks) = match node.operation() {
            Some(operation) if self.supports(Feature::LeaderPlans) => {
                self.counted_by_reason(node, operation, now)
            }
            Some(operation) => {
                (compat::deadlines::counted_drain(self, node, operation, now), Clocks::NONE)
            }
            None => {
                (None, Clocks { fault: self.fault_clock(node).counted(None, now), ..Clocks::NONE })
            }
        };
        Countdowns { drain, dead_work, clocks }
    }

    fn counted_by_reason(
        &self,
        node: &Node,
        operation: &Operation,
        now: LogTime,
    ) -> (Option<DrainRequest>, Clocks) {
        let mut clocks = Clocks { fault: self.fault_clock(node), ..node.lifecycle().clocks };
        let Some(drain) = operation.drain.filter(|_| operation.cause != Cause::Interruption) else {
            let fault = clocks.fault.counted(None, now);
            return (operation.drain, Clocks { fault, ..Clocks::NONE });
        };
        let own_ms = self.own_limit_ms(node, operation, now);
        let is_for_fault = self.is_ended_by_fault(node, operation, now);
        if node.lifecycle().clocks == Clocks::NONE {
            // A drain from before feature level 4 has only its deadline.
            match operation.cause == Cause::Fault || (is_for_fault && own_ms.is_none()) {
                true => clocks.fault = drain,
                false => clocks.own = drain,
            }
        }
        let count = |clock: DrainRequest, limit_ms: Option<u64>| {
            let has_begun = clock.deadline.is_some() || !operation.awaits_drain();
            clock.counted(limit_ms.filter(|_| has_begun), now)
        };
        let has_outgrown = self.has_outgrown_scope(node) && JobRule::Ownership.is_enforced();
        if has_outgrown {
            clocks.fault = DrainRequest::until(None);
        }
        let may_repair = is_for_fault && !has_outgrown && self.may_repair_now(node, now);
        let may_run = self.is_turn_running(operation) && self.stop_reason(node, now).is_none();
        let own = match own_ms {
            Some(limit_ms) => count(clocks.own, may_run.then_some(limit_ms)),
            None => DrainRequest::until(None),
        };
        let fault = count(clocks.fault, may_repair.then(|| self.repair_wait_ms(node)));
        let is_shown = is_for_fault || operation.cause == Cause::Fault;
        let applying = [Some(own), is_shown.then_some(fault)].into_iter().flatten();
        // A running clock goes before a suspended one, and that before one that has not started.
        let drain =
            applying.min_by_key(|one| (one.deadline.is_none(), one.suspended_at, one.deadline));
        (drain, Clocks { own, fault })
    }

    /// Returns whether the operation's rollout is running, or it has none.
    pub(crate) fn is_turn_running(&self, operation: &Operation) -> bool {
        self.rollout_of(operation).is_none_or(|one| one.state == RolloutState::Running)
    }

    /// Returns whether a fault of the node is a reason for the operation to end its jobs.
    fn is_ended_by_fault(&self, node: &Node, operation: &Operation, now: LogTime) -> bool {
        match operation.cause {
            Cause::Fault => node.faults().next().is_some(),
            Cause::Unreachable | Cause::Operator => self.has_confirmed_fault(node, now),
            Cause::ScaleDown => {
                self.has_confirmed_fault(node, now) && self.offers(node, Step::Terminate)
            }
            _ => false,
        }
    }

    pub(crate) fn has_confirmed_fault(&self, node: &Node, now: LogTime) -> bool {
        node.faults().any(|fault| self.is_confirmed(node, fault, now))
    }

    /// Returns the stored clock of the node's faults. It starts anew once they and their repair are
    /// over, observe mode has let new jobs onto the node, or the repair disturbs further jobs.
    fn fault_clock(&self, node: &Node) -> DrainRequest {
        let is_released = || {
            node.operation().is_none_or(|one| one.drain.is_none())
                && self.restriction(node).is_some_and(|one| one.mode() == Mode::Observe)
        };
        let lasts = node.conditions().iter().any(|one| one.may_be_fault())
            || node.operation().is_some_and(|one| one.cause == Cause::Fault);
        let lasts = lasts && !self.has_outgrown_scope(node);
        match (lasts && !is_released()) || !JobRule::Ownership.is_enforced() {
            true => node.lifecycle().clocks.fault,
            false => DrainRequest::until(None),
        }
    }
}
