//! Finds the lifecycle changes of a node that need no safety check, because they disrupt nothing:
//! an operation is created, finishes a step, changes its plan or ends.

use navarch_util::truncated;

use super::{
    clocks::Countdowns,
    model::{Cause, Operation, OperationState, Step, StepResult},
    need::Need,
};
use crate::{
    compat::feature::Feature,
    health::condition::Condition,
    limits::MAX_REASON_BYTES,
    node::{command::CommandState, model::Node},
    scheduler::occupancy::scope::RepairScope,
    state::FleetState,
    time::LogTime,
};

/// One change of a node's lifecycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    ExpireHold,
    DropExpiredNotices,
    /// The node no longer awaits its preflight check, for the given reason.
    SkipPreflight(String),
    /// Creates an operation with these steps, which replaces the node's current operation, if any.
    Create(Need, Vec<Step>),
    /// Changes the current operation's main step, for example to a more disruptive repair.
    Replan(Need, Vec<Step>),
    /// Updates the current operation's reason without changing its steps.
    Restate(Need),
    /// Notes that the current step was started outside the operation.
    MarkStarted,
    /// Starts, suspends or resumes the countdowns of the operation's drain and of dead work.
    Count(Countdowns),
    Conclude(StepResult, String),
    Block(String),
    Finish(OperationState, String),
}

impl FleetState {
    /// Returns whether the node has a change due, which [`FleetState::due_changes`] proposes.
    pub fn needs_refresh(&self, node: &Node, now: LogTime) -> bool {
        self.next_transition(node, now).is_some() || !self.project(node, now).is_current(node)
    }

    pub(crate) fn next_transition(&self, node: &Node, now: LogTime) -> Option<Transition> {
        if self.is_leaving(node) {
            let next = node.operation().and_then(|operation| leaving(self, node, operation));
            // A job can delay a termination, and then has the time that its clocks give it.
            let counts = self.supports(Feature::LeaderPlans) && !node.is_gone();
            return next.or_else(|| self.next_count(node, now).filter(|_| counts));
        }
        if node.operator_hold().and_then(|hold| hold.until).is_some_and(|until| until <= now) {
            return Some(Transition::ExpireHold);
        }
        if let Some(transition) = self.withdrawal(node) {
            return Some(transition);
        }
        if let Some(reason) = self.preflight_exemption(node) {
            return Some(Transition::SkipPreflight(reason.to_owned()));
        }
        let next = match node.operation() {
            Some(operation) => self.progress(node, operation, now),
            None => self.need(node, now).map(|need| self.creation(node, need)),
        };
        let has_expired = node.conditions().iter().any(|one| one.is_expired(now));
        next.or(has_expired.then_some(Transition::DropExpiredNotices))
            .or_else(|| self.next_count(node, now))
    }

    fn next_count(&self, node: &Node, now: LogTime) -> Option<Transition> {
        let due = self.supports(Feature::Occupancy).then(|| self.counted(node, now))?;
        (due != node.countdowns()).then_some(Transition::Count(due))
    }

    fn creation(&self, node: &Node, need: Need) -> Transition {
        let (need, plan) = self.first_plan(node, need);
        Transition::Create(need, plan)
    }

    /// Returns the goal that `need` has on this node, and the steps of a new operation for it.
    pub(crate) fn first_plan(&self, node: &Node, need: Need) -> (Need, Vec<Step>) {
        let is_orphan = need.cause == Cause::Orphan;
        let goal = if is_orphan { need.goal } else { self.goal_for(node, need.goal) };
        let need = Need { goal, ..need };
        let plan = self.steps(node, &need);
        (need, plan)
    }

    fn replanning(&self, node: &Node, operation: &Operation, need: Need) -> Transition {
        let mut plan = self.steps(node, &need);
        // The drain before a reset may have left work that the next repair disturbs.
        let is_wider = self.scope(node) != RepairScope::Node
            && need.goal != operation.goal
            && node.administrative.unfinished_drain().is_some();
        if operation.drain.is_some() && operation.has_done(Step::Drain) && !is_wider {
            plan.retain(|step| *step != Step::Drain);
        }
        Transition::Replan(need, plan)
    }

    /// Returns whether the node's machine is terminated or about to be.
    pub(crate) fn is_leaving(&self, node: &Node) -> bool {
        node.is_gone() || self.instance_of(node).is_some_and(|instance| !instance.is_live())
    }

    fn preflight_exemption(&self, node: &Node) -> Option<&'static str> {
        node.awaits_preflight.then_some(())?;
        let since = match self.instance_of(node) {
            Some(instance) => instance.rented_from(),
            None if self.is_member(node) => node.pool_since,
            None => return None,
        };
        let has_failed = node.operation().is_some_and(|one| {
            one.step() == Some(Step::Terminate)
                || (one.cause == Cause::Preflight && one.step() == Some(Step::Drain))
        });
        if self.spec_of(node).is_none_or(|spec| spec.preflight.is_empty()) {
            Some("the pool no longer has a preflight check")
        } else if since.as_ms() < self.restored_ms && !has_failed {
            // Preflight needs an idle node, but a machine that predates the restore may run jobs.
            Some(
                "the preflight check was skipped, because the machine was launched before the fleet was restored from a snapshot",
            )
        } else {
            None
        }
    }

    fn progress(&self, node: &Node, operation: &Operation, now: LogTime) -> Option<Transition> {
        if operation.hand_over.is_some() {
            return self.progress_with_owner(node, operation, now);
        }
        if node.is_being_removed() && operation.cause != Cause::Interruption {
            let reason = "the machine's owner is removing it".to_owned();
            return Some(Transition::Finish(OperationState::Canceled, reason));
        }
        let most_urgent = self.need(node, now);
        if let Some(need) = &most_urgent
            && self.may_take_over(node, need.cause, now)
        {
            return most_urgent.map(|need| self.creation(node, need));
        }
        let own = most_urgent.clone().filter(|need| need.cause == operation.cause);
        let own = own.or_else(|| self.need_of(node, operation.cause, now));
        let Some(step) = operation.step() else {
            return Some(self.after_last_step(node, operation, own, now));
        };
        if let Some(change) = self.substitution(node, operation, most_urgent.as_ref(), now) {
            return Some(change);
        }
        if let Some(result) = self.step_result(node, operation, step, now) {
            return Some(result);
        }
        if self.yields_to_maintenance(node, operation, now) {
            let reason = "the node was put into maintenance".to_owned();
            return Some(Transition::Finish(OperationState::Canceled, reason));
        }
        if let Some(reason) = self.obsolescence(node, operation, own.as_ref(), now) {
            return Some(match most_urgent.filter(|need| need.cause != operation.cause) {
                Some(need) => self.creation(node, need),
                None => Transition::Finish(OperationState::Canceled, reason.to_owned()),
            });
        }
        // The operation is recreated to drop its drain deadline, because the interruption that set
        // the deadline was withdrawn and the next interruption is not imminent.
        if self.rank(node, operation.cause, now) == (true, Cause::Interruption)
            && operation.drain.is_some_and(|drain| drain.deadline.is_some())
            && own.is_some()
        {
            return own.map(|need| self.creation(node, need));
        }
        let is_open = operation.command.is_none() && step != Step::Verify;
        let is_firm = operation.cause == Cause::Fault && self.is_committed(node, operation);
        let differs = |need: &Need| {
            if is_firm { need.goal > operation.goal } else { need.goal != operation.goal }
        };
        match own? {
            need if is_open && differs(&need) => Some(self.replanning(node, operation, need)),
            need if self.supports(Feature::LeaderPlans) && self.lacks_drain(node, operation) => {
                Some(self.replanning(node, operation, need))
            }
            // The operation's reason must describe the node's earliest cloud interruption notice.
            need if need.cause == Cause::Interruption
                && truncated(&need.reason, MAX_REASON_BYTES) != &*operation.reason =>
            {
                Some(Transition::Restate(need))
            }
            _ => None,
        }
    }

    /// Blocks a repair that has waited in maintenance for `maintenance_limit`, so that its pool
    /// launches a substitute. Such a repair is planned anew once the maintenance ends, and is
    /// dropped if the node recovers, because the operator's work may have fixed the machine.
    fn substitution(
        &self,
        node: &Node,
        operation: &Operation,
        need: Option<&Need>,
        now: LogTime,
    ) -> Option<Transition> {
        let is_waiting = self.supports(Feature::LeaderPlans)
            && matches!(operation.cause, Cause::Fault | Cause::Unreachable)
            && operation.started_at.is_none()
            && !operation.is_disrupting();
        let cancel = |reason: &str| Transition::Finish(OperationState::Canceled, reason.to_owned());
        match (operation.state, node.maintenance_since()) {
            _ if !is_waiting => None,
            (OperationState::Running, Some(_)) => {
                let is_due = need.is_some()
                    && self.is_maintenance_overdue(node, now)
                    && self.offers(node, Step::LaunchReplacement);
                let reason = "the node's maintenance has outlasted `server.maintenance_limit`";
                is_due.then(|| Transition::Block(reason.to_owned()))
            }
            (OperationState::Blocked, _) if operation.attempts > 0 => None,
            (OperationState::Blocked, Some(_)) => {
                node.broken_since().is_none().then(|| cancel("the node has recovered"))
            }
            (OperationState::Blocked, None)
                if node.lifecycle().released_at > Some(operation.created_at) =>
            {
                Some(match need {
                    Some(need) => self.creation(node, need.clone()),
                    None => cancel("the node has no confirmed fault after its maintenance"),
                })
            }
            _ => None,
        }
    }

    /// Returns whether an operation for `cause` may replace the node's current one now. A running
    /// command must finish first, unless the machine is about to be interrupted or removed anyway.
    pub fn may_take_over(&self, node: &Node, cause: Cause, now: LogTime) -> bool {
        let Some(operation) = node.operation() else { return true };
        let is_more_urgent = self.rank(node, cause, now) < self.rank(node, operation.cause, now);
        let is_busy = operation.command.is_some() || operation.step() == Some(Step::Verify);
        is_more_urgent
            && match cause {
                _ if operation.hand_over.is_some() => false,
                _ if operation.cause == Cause::Check => true,
                Cause::Interruption if node.is_interruption_near(&self.settings, now) => true,
                // Once a rollout has begun to change the machine, its operation is not preempted.
                // The rollout's verification step handles any faults that the change caused.
                Cause::Interruption if operation.cause == Cause::Planned => !operation.has_acted(),
                Cause::Fault if operation.cause == Cause::Planned => {
                    !operation.has_acted() && node.faults().any(|fault| !fault.in_maintenance)
                }
                Cause::Unreachable if operation.cause == Cause::Planned => !operation.has_acted(),
                Cause::Unreachable => !self.expects_silence(operation, now),
                Cause::ScaleDown => match operation.goal {
                    Step::Terminate => operation.drain.is_none(),
                    // A scale-down waits for a running repair command, whose result is still needed
                    // if the scale-down is later canceled.
                    Step::Run | Step::ResetGpu | Step::Reboot => operation.command.is_none(),
                    _ => true,
                },
                _ => !is_busy,
            }
    }

    /// Returns whether the node is expected to miss heartbeats during the current step.
    pub(crate) fn expects_silence(&self, operation: &Operation, now: LogTime) -> bool {
        match (operation.step(), operation.started_at) {
            // A command's delivery is recorded late, so a queued reboot may already be running.
            (Some(Step::Run | Step::Reboot | Step::Restart | Step::RepairHost), _) => {
                operation.command.is_some()
            }
            // After a reboot, the agent's acknowledgment can arrive before its first heartbeat.
            (Some(Step::Verify), Some(at)) => now < at.plus_ms(self.settings.heartbeat_timeout_ms),
            _ => false,
        }
    }

    /// Returns whether the operation has sent a request to the provider that cannot be undone.
    pub(crate) fn is_irreversible(&self, operation: &Operation) -> bool {
        let command = operation.command.as_ref().and_then(|id| self.command(id.as_str()));
        command.is_some_and(|one| one.is_by_provider() && one.state == CommandState::Delivered)
            || operation.is_bound_to_owner()
    }

    /// Returns whether a restart or host repair has had no clear answer, so that the provider may
    /// still stop the machine.
    pub(crate) fn may_have_asked_provider(&self, operation: &Operation) -> bool {
        self.supports(Feature::LeaderPlans)
            && matches!(operation.step(), Some(Step::Restart | Step::RepairHost))
            && (operation.attempts > 0 || operation.command.is_some())
    }

    /// Returns whether a fault's operation runs to its end even if the fault clears, so that a
    /// flapping check cannot drain a node or launch machines repeatedly.
    fn is_committed(&self, node: &Node, operation: &Operation) -> bool {
        operation.has_done(Step::Drain)
            || self.instance_of(node).is_some_and(|instance| instance.is_being_replaced())
    }

    /// Returns whether a lost node's operation was planned without the drain that it needs now,
    /// because the feature level or the configuration has changed. It would wait without a deadline.
    #[doc(hidden)]
    pub fn lacks_drain(&self, node: &Node, operation: &Operation) -> bool {
        operation.cause == Cause::Unreachable
            && operation.hand_over.is_none()
            && operation.started_at.is_none()
            && operation.drain.is_none()
            && !operation.plan.contains(&Step::Drain)
            && operation.plan.iter().any(|step| step.ends_work())
            && self.is_drained_when_lost(node)
    }

    /// Returns whether the repair of a fault that has cleared goes on.
    fn outlasts_fault(&self, node: &Node, operation: &Operation) -> bool {
        if !self.supports(Feature::LeaderPlans) {
            return self.is_committed(node, operation) && !self.awaits_idle_gpus(node, operation);
        }
        // The agent may be running the command. It has no permit to end a job.
        if operation.command.is_some() {
            return node.reports_gpu_processes() || !self.awaits_idle_gpus(node, operation);
        }
        if operation.has_done(Step::Drain) {
            let is_free =
                node.administrative.unfinished_drain().is_none() && operation.attempts == 0;
            // The agent discards its results when it attempts a repair, even one that cannot run.
            let awaits_result =
                operation.attempts > 0 && node.conditions().iter().any(|one| one.is_unknown);
            return is_free || awaits_result || operation.has_tried_repair();
        }
        let old = self.instance_of(node).filter(|one| one.is_being_replaced());
        let new = old.and_then(|old| self.instance(old.replaced_by.as_ref()?.as_str()));
        new.is_some_and(|new| new.created_at >= operation.created_at)
    }

    /// Returns whether a reboot is pending on a node that has no workload system to confirm its
    /// drain. The node's jobs may still be running.
    fn awaits_idle_gpus(&self, node: &Node, operation: &Operation) -> bool {
        operation.step() == Some(Step::Reboot)
            && operation.started_at.is_none_or(|at| node.registered_at <= at)
            && !self.has_workload_system(node)
    }

    fn yields_to_maintenance(&self, node: &Node, operation: &Operation, now: LogTime) -> bool {
        let is_protected = match operation.cause {
            Cause::Interruption | Cause::Operator => false,
            Cause::ScaleDown => self.is_protected_from_scale_down(node, now),
            _ => self.is_kept(node, now),
        };
        is_protected
            && (operation.is_disrupting() || operation.cause >= Cause::Planned)
            && operation.step() != Some(Step::Verify)
            && !self.is_irreversible(operation)
    }

    /// Returns why the operation is no longer needed, or `None` if it still is.
    fn obsolescence(
        &self,
        node: &Node,
        operation: &Operation,
        need: Option<&Need>,
        now: LogTime,
    ) -> Option<&'static str> {
        let is_concluding = operation.step() == Some(Step::Verify);
        // A replacement in progress is canceled if automatic replacement has been disabled.
        let is_turned_off = operation.cause == Cause::Fault
            && operation.goal.replaces()
            && !self.offers(node, operation.goal);
        if (need.is_some() && !is_turned_off) || is_concluding || self.is_irreversible(operation) {
            return None;
        }
        match operation.cause {
            Cause::Operator | Cause::ScaleDown | Cause::Check => None,
            Cause::Planned => self.planned_obsolescence(node, operation, now),
            Cause::Orphan => {
                node.instance_id.is_some().then_some("the orphaned machine was adopted into a pool")
            }
            Cause::Interruption => Some("the cloud no longer announces the interruption"),
            Cause::NotJoined => Some("the node no longer counts as failing to join its scheduler"),
            Cause::Preflight => Some("the node no longer awaits its preflight check"),
            Cause::Fault | Cause::Unreachable if !self.offers(node, operation.goal) => {
                Some("the configuration or the agent no longer allows this repair")
            }
            Cause::Unreachable if operation.goal == Step::HandOver && node.is_lost() => {
                Some("the scheduler no longer reports the node as down")
            }
            Cause::Unreachable => Some("the node sends heartbeats again"),
            Cause::Fault if self.outlasts_fault(node, operation) => None,
            Cause::Fault if node.conditions().iter().any(|one| one.is_unknown) => {
                Some("the node no longer has a confirmed fault, but a health check is inconclusive")
            }
            Cause::Fault => Some("the fault is no longer reported"),
        }
    }

    /// Returns the reason, if any, to cancel a rollout's operation before it changes the machine.
    fn planned_obsolescence(
        &self,
        node: &Node,
        operation: &Operation,
        now: LogTime,
    ) -> Option<&'static str> {
        let is_broken = |one: &Condition| !one.in_maintenance && self.is_confirmed(node, one, now);
        match self.rollout_of(operation) {
            _ if operation.has_acted() || self.may_have_asked_provider(operation) => None,
            rollout if rollout.is_none_or(|one| !one.is_open()) => Some("the rollout was canceled"),
            _ if node.is_lost() => Some("the node sends no heartbeats"),
            _ => node.faults().any(is_broken).then_some("the node has a fault"),
        }
    }

    /// Plans a more disruptive repair if the last one did not help, or else ends the operation.
    fn after_last_step(
        &self,
        node: &Node,
        operation: &Operation,
        need: Option<Need>,
        now: LogTime,
    ) -> Transition {
        let Some(last) = operation.done.last().filter(|one| one.result != StepResult::Succeeded)
        else {
            let message = match operation.goal {
                Step::Preflight => "the node passed its preflight check".to_owned(),
                Step::AwaitCloud => "the cloud's interruption is over".to_owned(),
                _ if operation.cause == Cause::Planned && self.supports(Feature::TypedReasons) => {
                    format!("{} is done on this node", operation.reason)
                }
                _ if operation.cause == Cause::Planned => format!("{} is done", operation.reason),
                goal => format!("{goal} succeeded; original reason: {}", operation.reason),
            };
            return Transition::Finish(OperationState::Succeeded, message);
        };
        let outcome = format!("{} {}: {}", last.step, last.result, last.message);
        let persists = match operation.cause {
            Cause::Unreachable => node.is_lost(),
            Cause::Fault if node.is_lost() && self.supports(Feature::LeaderPlans) => true,
            Cause::Fault => node.conditions().iter().any(|one| one.holds(&self.settings, now)),
            _ => true,
        };
        match need {
            Some(need) => self.replanning(node, operation, need),
            None if persists => Transition::Finish(OperationState::Failed, outcome),
            None => Transition::Finish(
                OperationState::Canceled,
                format!("{outcome}; the node has recovered"),
            ),
        }
    }
}

/// Returns the transition of an operation whose machine is terminated or about to be.
fn leaving(fleet: &FleetState, node: &Node, operation: &Operation) -> Option<Transition> {
    let finish = |state, message: &str| Some(Transition::Finish(state, message.to_owned()));
    match operation.step() {
        None if operation.cause == Cause::Preflight && fleet.supports(Feature::Incidents) => {
            finish(OperationState::Succeeded, "the machine failed its check, and was terminated")
        }
        None => finish(OperationState::Succeeded, "the machine was terminated"),
        Some(Step::Terminate) if node.is_gone() => {
            Some(Transition::Conclude(StepResult::Succeeded, String::new()))
        }
        Some(Step::Terminate) => operation.started_at.is_none().then_some(Transition::MarkStarted),
        Some(_) if node.is_gone() => finish(OperationState::Canceled, "the machine is gone"),
        Some(_) => finish(OperationState::Canceled, "the machine is being terminated"),
    }
}
