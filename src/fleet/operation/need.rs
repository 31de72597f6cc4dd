//! Decides which operation, such as a repair or a replacement, a node's problems require.

use std::sync::Arc;

use navarch_proto::fleet::{PoolSpec, not_ready::Verdict};
use navarch_util::truncated;

use super::{
    model::{Cause, Operation, OperationId, OperationState, Step},
    repair_action::RepairAction,
};
use crate::{
    compat::feature::Feature,
    health::{
        condition::{Condition, ConditionSource},
        model::GPU_DRIVER_CHECK,
    },
    instance::state::InstanceState,
    limits::MAX_REASON_BYTES,
    node::{liveness::Liveness, model::Node},
    rollout::id::RolloutId,
    state::FleetState,
    text::stored,
    time::{DAY_MS, LogTime},
};

/// A fault is confirmed after this time even without further reports, and a GPU driver gets this
/// long to start: 10 minutes.
const CONFIRM_AFTER_MS: u64 = 600_000;
/// The number of health reports that confirm a fault on a node without a configured pool.
const DEFAULT_UNHEALTHY_AFTER: u32 = 2;

/// The cause and goal of an operation that a node needs, before the operation is created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Need {
    pub(crate) cause: Cause,
    pub(crate) goal: Step,
    pub(crate) reason: String,
    pub(crate) conditions: Vec<String>,
    pub(crate) rollout: Option<RolloutId>,
}

impl Need {
    pub(crate) fn new(cause: Cause, goal: Step, reason: String) -> Self {
        Self { cause, goal, reason, conditions: Vec::new(), rollout: None }
    }

    pub(crate) fn descriptions(&self) -> Vec<String> {
        self.conditions.iter().map(|text| truncated(text, MAX_REASON_BYTES).to_owned()).collect()
    }

    /// Builds the operation's record. The caller fills in its ID, actor and steps.
    pub(crate) fn to_operation(&self, node: &Node, now: LogTime) -> Operation {
        Operation {
            id: OperationId(0),
            node_id: node.id.clone(),
            pool: node.pool.clone(),
            cause: self.cause,
            rollout: self.rollout,
            actor: Arc::default(),
            reason: stored(&self.reason, MAX_REASON_BYTES),
            conditions: self.descriptions(),
            state: OperationState::Running,
            created_at: now,
            finished_at: None,
            goal: self.goal,
            done: Vec::new(),
            plan: Vec::new(),
            started_at: None,
            attempts: 0,
            retry_at: None,
            message: Arc::default(),
            command: None,
            is_confirmed: false,
            drain: None,
            waits_for: Arc::default(),
            hand_over: None,
            program_started: false,
            preflight_check: Arc::default(),
        }
    }
}

impl FleetState {
    /// Returns the most urgent operation that the node's conditions call for.
    pub(crate) fn need(&self, node: &Node, now: LogTime) -> Option<Need> {
        let mut causes = [
            Cause::Interruption,
            Cause::Unreachable,
            Cause::NotJoined,
            Cause::Fault,
            Cause::Preflight,
        ];
        causes.sort_by_key(|cause| self.rank(node, *cause, now));
        causes.into_iter().find_map(|cause| self.need_of(node, cause, now))
    }

    /// Returns a key that sorts the most urgent cause first.
    pub fn rank(&self, node: &Node, cause: Cause, now: LogTime) -> (bool, Cause) {
        let is_far =
            cause == Cause::Interruption && !node.is_interruption_near(&self.settings, now);
        (is_far || cause >= Cause::Planned, cause)
    }

    /// Returns the operation that the node's conditions require for `cause`, if any.
    pub(crate) fn need_of(&self, node: &Node, cause: Cause, now: LogTime) -> Option<Need> {
        match cause {
            Cause::Interruption => self.interruption_need(node, now),
            _ if node.is_being_removed() => None,
            Cause::Unreachable => self.unreachable_need(node, now),
            Cause::Fault => self.fault_need(node, now),
            Cause::NotJoined => {
                let not_ready =
                    self.not_ready(node).filter(|_| self.managed_spec(node).is_some())?;
                (not_ready.verdict() == Verdict::FailedLaunch)
                    .then(|| Need::new(cause, Step::Terminate, not_ready.reason.clone()))
            }
            Cause::Preflight => {
                let is_due = node.awaits_preflight && self.is_member(node);
                let name = &self.health_spec(node).filter(|_| is_due)?.preflight;
                let reason = crate::wording::wording!(self.level, awaiting_preflight(name));
                Some(Need::new(cause, Step::Preflight, reason))
            }
            Cause::Operator | Cause::ScaleDown | Cause::Orphan | Cause::Planned | Cause::Check => {
                None
            }
        }
    }

    fn interruption_need(&self, node: &Node, now: LogTime) -> Option<Need> {
        let notice = node.interruption(&self.settings, now)?;
        let is_replaced = !notice.is_reboot && self.offers(node, Step::Terminate);
        let goal = if is_replaced { Step::Terminate } else { Step::AwaitCloud };
        let need = Need::new(Cause::Interruption, goal, notice.message.to_string());
        Some(Need { conditions: vec![notice.description()], ..need })
    }

    fn unreachable_need(&self, node: &Node, now: LogTime) -> Option<Need> {
        let Liveness::Lost(loss) = &node.liveness else { return None };
        let lifecycle = node.lifecycle();
        let is_left = |step: &Step| match step {
            Step::Restart => lifecycle.restarted_at.is_none_or(|at| at.plus_ms(DAY_MS) <= now),
            Step::RepairHost => lifecycle.host_reported_at.is_none_or(|at| at < loss.at),
            Step::HandOver => node.is_dead(now),
            _ => true,
        };
        let steps = [Step::Restart, Step::RepairHost, Step::Terminate, Step::HandOver];
        let goal = steps.into_iter().filter(is_left).find(|step| self.offers(node, *step))?;
        let need = Need::new(Cause::Unreachable, goal, format!("node {} is lost", node.id));
        Some(Need { conditions: vec![loss.reason.to_string()], ..need })
    }

    fn fault_need(&self, node: &Node, now: LogTime) -> Option<Need> {
        let is_confirmed = |fault: &Condition| self.is_confirmed(node, fault, now);
        // A health event starts a repair at once, because the faulty GPUs sit idle until then.
        // Replacing the machine requires the fault to be confirmed first.
        let is_known = |one: &&Condition| one.source == ConditionSource::Event || is_confirmed(one);
        let mut faults: Vec<&Condition> = node.faults().filter(is_known).collect();
        // Another fault may be the reason why the scheduler cannot use the node, so its repair
        // comes first.
        let is_repairable = |fault: &&Condition| {
            let mut in_place = [RepairAction::ResetGpu, RepairAction::Reboot].into_iter();
            in_place
                .any(|one| one >= fault.least_repair() && self.offers(node, Step::of_repair(one)))
        };
        if self.supports(Feature::ReturnToService) && faults.iter().any(is_repairable) {
            faults.retain(|one| one.source != ConditionSource::Scheduler);
        }
        let worst = faults.iter().rev().max_by_key(|fault| fault.least_repair())?;
        let repairs = RepairAction::ALL.into_iter().filter(|one| *one >= worst.least_repair());
        let mut goals = repairs.map(|repair| self.goal_for(node, Step::of_repair(repair)));
        let goal = goals.find(|step| self.offers(node, *step))?;
        let has_begun = node.operation().is_some_and(|one| one.cause == Cause::Fault);
        if goal.replaces() && !has_begun && !faults.iter().any(|one| is_confirmed(one)) {
            return None;
        }
        let reason = format!("node {} is unhealthy: {}", node.id, worst.message);
        let conditions = faults.iter().map(|fault| fault.description()).collect();
        Some(Need { conditions, ..Need::new(Cause::Fault, goal, reason) })
    }

    /// Returns whether a fault has lasted long enough to act on.
    pub fn is_confirmed(&self, node: &Node, fault: &Condition, now: LogTime) -> bool {
        let reports = self.reports_to_confirm(node);
        let has_lasted = fault.first_seen.plus_ms(CONFIRM_AFTER_MS) <= now;
        match fault.source {
            ConditionSource::Check => {
                fault.count >= reports && (has_lasted || *fault.rule != *GPU_DRIVER_CHECK)
            }
            // Scheduler and provider faults need no confirmation: the leader detects them itself,
            // and reports a scheduler fault only after the join timeout.
            ConditionSource::Scheduler | ConditionSource::Provider => true,
            // These sources report a fault only once, so later health reports or time confirm it.
            ConditionSource::Event | ConditionSource::Inventory | ConditionSource::Notice => {
                has_lasted || fault.tried.is_some() || node.health.unhealthy_reports >= reports
            }
        }
    }

    /// Returns how many health reports confirm a fault of the node.
    pub fn reports_to_confirm(&self, node: &Node) -> u32 {
        self.spec_of(node).map_or(DEFAULT_UNHEALTHY_AFTER, |spec| spec.unhealthy_after.max(1))
    }

    /// Returns whether the configuration and the agent allow Navarch to perform `step` on its own.
    pub fn offers(&self, node: &Node, step: Step) -> bool {
        let by_agent = |action| self.enables_repair(node, action) && node.allows_repair(action);
        let managed = self.managed_spec(node);
        match step {
            Step::ResetGpu => by_agent(RepairAction::ResetGpu),
            Step::Reboot => by_agent(RepairAction::Reboot),
            // Only a new boot ID shows that the restart has happened.
            Step::Restart => {
                managed.is_some_and(|spec| RepairAction::Reboot.is_made_by(spec))
                    && !node.boot_id().is_empty()
            }
            Step::RepairHost => managed.is_some() && self.repairs_host_of(node),
            Step::LaunchReplacement | Step::Terminate => {
                managed.is_some_and(|one| one.auto_replace)
            }
            Step::HandOver | Step::AwaitOwner => {
                self.external_pool_of(node).is_some()
                    && self.spec_of(node).is_some_and(|spec| spec.auto_replace && !spec.retiring)
            }
            Step::Run | Step::Check => false,
            Step::Drain | Step::AwaitIdle | Step::Preflight | Step::AwaitCloud | Step::Verify => {
                true
            }
        }
    }

    /// Returns whether the node's settings include a repair. `server.standalone_repair` is the
    /// `health.repair` of nodes without a configured pool.
    pub(super) fn enables_repair(&self, node: &Node, action: RepairAction) -> bool {
        match self.health_spec(node) {
            Some(spec) => action.is_made_by(spec),
            None if node.instance_id.is_some() => false,
            None => self.settings.standalone_repairs.iter().any(|one| one == action.name()),
        }
    }

    /// Returns the pool whose `health` block applies to the node.
    fn health_spec(&self, node: &Node) -> Option<&PoolSpec> {
        if node.instance_id.is_some() { self.managed_spec(node) } else { self.spec_of(node) }
    }

    /// Plans the sequence of steps for the operation that `need` describes.
    pub(crate) fn steps(&self, node: &Node, need: &Need) -> Vec<Step> {
        let is_watched = self.is_watched(node);
        if need.goal == Step::HandOver {
            let awaits_idle = need.rollout.is_some() && !is_watched && node.has_current_agent();
            let first = [Step::Drain].into_iter().chain(awaits_idle.then_some(Step::AwaitIdle));
            return first.chain([Step::HandOver, Step::AwaitOwner]).collect();
        }
        if let Some(rollout) = need.rollout.and_then(|id| self.rollout(id)) {
            let mut steps = Self::planned_steps(rollout, node);
            steps.retain(|step| *step != Step::AwaitIdle || !is_watched);
            return steps;
        }
        let Need { cause, goal, .. } = *need;
        let mut steps = match (goal, cause) {
            (Step::Terminate, Cause::ScaleDown | Cause::Orphan | Cause::NotJoined) => {
                vec![Step::Drain, goal]
            }
            (Step::Terminate, _) => vec![Step::LaunchReplacement, Step::Drain, goal],
            (Step::Preflight | Step::Check, _) => vec![goal],
            _ => vec![Step::Drain, goal, Step::Verify],
        };
        if cause == Cause::Unreachable && !self.is_drained_when_lost(node) {
            steps.retain(|step| *step != Step::Drain);
        }
        steps
    }

    /// Returns whether a lost node is drained to ask its webhook, or to wait for the processes that
    /// its agent last reported. A workload scheduler can be queried directly.
    #[doc(hidden)]
    pub fn is_drained_when_lost(&self, node: &Node) -> bool {
        self.has_webhook(node)
            || (self.is_watched(node) && !self.has_scheduler(node))
            || self.has_logged_utilization(node)
    }

    /// Returns the configuration of the node's pool.
    pub(crate) fn spec_of(&self, node: &Node) -> Option<&PoolSpec> {
        self.pool_spec(node.pool.as_ref()?.as_str())
    }

    /// Returns the configuration of the pool in which the node's instance is running, unless that
    /// pool is being removed.
    fn managed_spec(&self, node: &Node) -> Option<&PoolSpec> {
        let instance = self.instance_of(node).filter(|one| one.state == InstanceState::Running)?;
        self.pool_spec(instance.pool.as_str()).filter(|spec| !spec.retiring)
    }

    /// Returns whether Slurm or Kubernetes runs the node's work.
    pub fn has_scheduler(&self, node: &Node) -> bool {
        self.notifier_of(node.pool.as_ref()).is_some_and(|spec| spec.is_scheduler())
    }

    /// Returns whether a drain of the node waits for its jobs.
    pub fn has_workload_system(&self, node: &Node) -> bool {
        self.notifier_of(node.pool.as_ref()).is_some_and(|spec| spec.is_workload_system())
    }

    /// Returns whether the node's workload system can say that it has no work.
    #[doc(hidden)]
    pub fn has_system_witness(&self, node: &Node) -> bool {
        self.notifier_of(node.pool.as_ref()).is_some_and(|spec| spec.reports_work())
    }

    pub(crate) fn has_webhook(&self, node: &Node) -> bool {
        self.has_workload_system(node) && !self.has_scheduler(node)
    }
}
