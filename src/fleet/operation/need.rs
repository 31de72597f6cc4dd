//! The goal of an operation, the repairs that a node is allowed, and the steps that they take.

use std::sync::Arc;

use navarch_proto::fleet::PoolSpec;
use navarch_util::truncated;

use super::{
    model::{Cause, Operation, OperationId, OperationState, Step},
    repair_action::RepairAction,
};
use crate::{
    health::{
        condition::{Condition, ConditionSource},
        model::GPU_DRIVER_CHECK,
    },
    instance::state::InstanceState,
    limits::MAX_REASON_BYTES,
    node::model::Node,
    rollout::id::RolloutId,
    state::FleetState,
    text::stored,
    time::LogTime,
};

/// A fault is confirmed after this time even without further reports, and a GPU driver gets this
/// long to start: 10 minutes.
const CONFIRM_AFTER_MS: u64 = 600_000;
/// The number of health reports that confirm a fault on a node without a configured pool.
const DEFAULT_UNHEALTHY_AFTER: u32 = 2;

/// The cause and goal of an operation that a node needs, before the operation is created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Need {
    /// Why the operation is needed.
    pub cause: Cause,
    /// The main step, such as a reboot.
    pub goal: Step,
    /// The reason that users see.
    pub reason: String,
    /// The descriptions of the conditions that call for the operation.
    pub conditions: Vec<String>,
    /// The rollout whose turn the operation is.
    pub rollout: Option<RolloutId>,
}

impl Need {
    /// Returns a need that names no conditions and no rollout.
    pub fn new(cause: Cause, goal: Step, reason: String) -> Self {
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

/// Returns the reason that a node has while it awaits the preflight check `name`.
pub fn preflight_reason(name: &str) -> String {
    crate::wording::awaiting_preflight(name)
}

impl FleetState {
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
            // No health report can confirm what the agent cannot see.
            _ if fault.is_reported() => true,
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
            Step::Restart => self.offers_restart(node),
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
    pub fn enables_repair(&self, node: &Node, action: RepairAction) -> bool {
        match self.health_spec(node) {
            Some(spec) => action.is_made_by(spec),
            None if node.instance_id.is_some() => false,
            None => self.settings.standalone_repairs.iter().any(|one| one == action.name()),
        }
    }

    /// Returns the pool whose `health` block applies to the node.
    pub fn health_spec(&self, node: &Node) -> Option<&PoolSpec> {
        if node.instance_id.is_some() { self.managed_spec(node) } else { self.spec_of(node) }
    }

    /// Returns the goal that `need` has on this node, and the steps of a new operation for it.
    pub fn first_plan(&self, node: &Node, need: Need) -> (Need, Vec<Step>) {
        let is_orphan = need.cause == Cause::Orphan;
        let goal = if is_orphan { need.goal } else { self.goal_for(node, need.goal) };
        let need = Need { goal, ..need };
        let plan = self.steps(node, &need);
        (need, plan)
    }

    /// Plans the sequence of steps for the operation that `need` describes.
    pub fn steps(&self, node: &Node, need: &Need) -> Vec<Step> {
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
    pub fn spec_of(&self, node: &Node) -> Option<&PoolSpec> {
        self.pool_spec(node.pool.as_ref()?.as_str())
    }

    /// Returns the configuration of the pool in which the node's instance is running, unless that
    /// pool is being removed.
    pub fn managed_spec(&self, node: &Node) -> Option<&PoolSpec> {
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

    /// Returns whether the node's workload system is a webhook.
    #[doc(hidden)]
    pub fn has_webhook(&self, node: &Node) -> bool {
        self.has_workload_system(node) && !self.has_scheduler(node)
    }
}
