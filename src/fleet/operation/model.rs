use std::{fmt, str::FromStr, sync::Arc};

use navarch_proto::fleet::HandOver;

use super::{hold::DrainRequest, repair_action::RepairAction};
use crate::{
    ids::{CommandId, NodeId, PoolName},
    rollout::id::RolloutId,
    time::LogTime,
};

/// The number of an operation, written `op-17`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperationId(pub u64);

impl fmt::Display for OperationId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "op-{}", self.0)
    }
}

impl FromStr for OperationId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.trim_prefix("op-");
        number.parse().map(Self).map_err(|_| {
            format!("{text:?} is not an operation id such as op-17; see `navarch operation list`")
        })
    }
}

named_enum! {
    /// Why an operation runs, from most to least urgent. An interruption that is not yet imminent
    /// ranks below all causes except rollouts and active checks.
    Cause {
        /// The cloud will reclaim or reboot the machine.
        Interruption = "interruption",
        /// An operator requested a repair.
        Operator = "operator",
        /// The pool no longer needs the machine. This outranks a repair, which would be wasted.
        ScaleDown = "scale-down",
        /// The machine has the fleet's label but no instance record.
        Orphan = "orphan",
        /// The node sends no heartbeats.
        Unreachable = "unreachable",
        /// The machine is new, and its scheduler cannot use it.
        NotJoined = "not-joined",
        /// The node has a fault.
        Fault = "fault",
        /// The machine is new and has not passed its preflight check.
        Preflight = "preflight",
        /// A rollout is performing its action on the node.
        Planned = "planned",
        /// An active health check, such as a bandwidth test, is running on the idle node.
        Check = "check",
    }
}

named_enum! {
    /// One step of an operation. The repairs are sorted from least to most disruptive.
    Step {
        /// Launches another instance, and waits until it accepts work.
        LaunchReplacement = "launch-replacement",
        /// Waits until the node's work has ended.
        Drain = "drain",
        /// The agent waits until no process uses the GPUs.
        AwaitIdle = "await-idle",
        /// The agent runs the pool's preflight check.
        Preflight = "preflight",
        /// The agent runs an active health check, such as a bandwidth test.
        Check = "check",
        /// The agent runs the program that a rollout specifies, such as a driver upgrade.
        Run = "run",
        /// The agent resets the GPUs.
        ResetGpu = "reset-gpu",
        /// The agent reboots the machine.
        Reboot = "reboot",
        /// The machine is restarted from outside, such as by its provider.
        Restart = "restart",
        /// The provider repairs the host.
        RepairHost = "repair-host",
        /// Waits until the cloud's interruption notice is no longer active.
        AwaitCloud = "await-cloud",
        /// Waits for a health report that shows whether the repair helped.
        Verify = "verify",
        /// Terminates the machine.
        Terminate = "terminate",
        /// Asks the owner of an external pool's machine to replace it.
        HandOver = "hand-over",
        /// Waits until the owner has removed the machine, or has booted it again.
        AwaitOwner = "await-owner",
    }
}

impl Step {
    /// Returns the step that performs a repair action.
    pub fn of_repair(action: RepairAction) -> Self {
        match action {
            RepairAction::ResetGpu => Self::ResetGpu,
            RepairAction::Reboot => Self::Reboot,
            RepairAction::Restart => Self::Restart,
            RepairAction::RepairHost => Self::RepairHost,
            RepairAction::Replace => Self::Terminate,
        }
    }

    /// Returns the in-place repair that the step performs, if any. A restart is at least a reboot.
    pub fn repair(self) -> Option<RepairAction> {
        match self {
            Self::ResetGpu => Some(RepairAction::ResetGpu),
            Self::Reboot | Self::Restart => Some(RepairAction::Reboot),
            Self::RepairHost => Some(RepairAction::RepairHost),
            _ => None,
        }
    }

    /// Returns whether the step ends any work that is still on the machine.
    pub fn ends_work(self) -> bool {
        matches!(self, Self::Run | Self::Terminate | Self::HandOver) || self.repair().is_some()
    }

    /// Returns whether the agent performs the step, after a last look at the GPUs' processes.
    #[doc(hidden)]
    pub fn needs_idle_gpus(self) -> bool {
        matches!(self, Self::Run | Self::ResetGpu | Self::Reboot)
    }

    /// Returns whether the step gives up the machine, so that another one takes its place.
    pub fn replaces(self) -> bool {
        matches!(self, Self::Terminate | Self::HandOver)
    }

    /// Returns whether the step only waits, and therefore starts without a safety check.
    pub fn is_passive(self) -> bool {
        matches!(self, Self::AwaitCloud | Self::Verify | Self::AwaitOwner)
    }
}

named_enum! {
    /// How a step of an operation ended. A step that could not be executed is retried instead.
    StepResult {
        /// The step succeeded, and the operation continues with the next one.
        Succeeded = "succeeded",
        /// The step ran but did not fix the problem, so a more disruptive repair is tried.
        Failed = "failed",
        /// The step is not possible or not needed.
        Skipped = "skipped",
    }
}

named_enum! {
    /// Whether an operation is under way, and how it ended.
    OperationState {
        /// A step is running or waiting to start.
        Running = "running",
        /// The current step could not be executed after several attempts. Retries continue.
        Blocked = "blocked",
        /// The last step succeeded.
        Succeeded = "succeeded",
        /// A step failed, and nothing is left to try.
        Failed = "failed",
        /// The operation's cause is gone, or another operation or an operator took over.
        Canceled = "canceled",
    }
}

/// A step that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinishedStep {
    /// The kind of step that ended.
    pub step: Step,
    /// Whether the step succeeded, failed or was skipped.
    pub result: StepResult,
    /// When the step ended.
    pub at: LogTime,
    /// Details, such as an error.
    pub message: Arc<str>,
}

/// A sequence of steps that Navarch performs on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The operation's numeric ID.
    pub id: OperationId,
    /// The node that the operation acts on.
    pub node_id: NodeId,
    /// The node's pool.
    pub pool: Option<PoolName>,
    /// Why the operation runs.
    pub cause: Cause,
    /// The rollout that created the operation, if any.
    pub rollout: Option<RolloutId>,
    /// The operator or component whose log entry started the operation.
    pub actor: Arc<str>,
    /// A human-readable description of the operation's cause.
    pub reason: Arc<str>,
    /// Descriptions of the conditions behind the operation.
    pub conditions: Vec<String>,
    /// Whether the operation is under way.
    pub state: OperationState,
    /// When the operation was created.
    pub created_at: LogTime,
    /// When the operation ended.
    pub finished_at: Option<LogTime>,
    /// The operation's main step. The other steps prepare for it or verify its result.
    pub goal: Step,
    /// The steps that have ended, oldest first.
    pub done: Vec<FinishedStep>,
    /// The current step and those that follow it.
    pub plan: Vec<Step>,
    /// When the current step started, or `None` while it waits to start.
    pub started_at: Option<LogTime>,
    /// The number of failed attempts to execute the current step.
    pub attempts: u32,
    /// The earliest time at which the current step may start.
    pub retry_at: Option<LogTime>,
    /// Why the current step could not run, or how the operation ended.
    pub message: Arc<str>,
    /// The unfinished node command that performs the current step, if any.
    pub command: Option<CommandId>,
    /// For a restart, whether the provider accepted the request. For a host repair or a
    /// verification, whether a health report has arrived since the repair.
    pub is_confirmed: bool,
    /// The node drain that the operation requested. It stays in effect until the operation ends.
    pub drain: Option<DrainRequest>,
    /// Why the current step is waiting, for reasons known only to the leader, such as running jobs.
    pub waits_for: Arc<str>,
    /// The machine that was handed over to its owner, or may have been. Needs feature level 3.
    pub hand_over: Option<HandOver>,
    /// Whether a program has started in an attempt that had no result. Needs feature level 3.
    pub program_started: bool,
    /// The name of the preflight check that was sent to the agent, if any. Needs feature level 3.
    pub preflight_check: Arc<str>,
}

impl Operation {
    /// Returns the current step.
    pub fn step(&self) -> Option<Step> {
        self.plan.first().copied()
    }

    /// Returns whether `step` has succeeded.
    #[doc(hidden)]
    pub fn has_done(&self, step: Step) -> bool {
        self.done.iter().any(|one| one.step == step && one.result == StepResult::Succeeded)
    }

    /// Returns whether the operation is draining the node or has an unfinished node command.
    pub fn is_disrupting(&self) -> bool {
        self.drain.is_some() || self.command.is_some()
    }

    /// Returns whether a repair or a rollout's program has run, whether or not it helped.
    pub fn has_tried_repair(&self) -> bool {
        self.done.iter().any(|one| one.step.ends_work() && one.result != StepResult::Skipped)
    }

    /// Returns whether a step that changes the machine is running or has run.
    pub fn has_acted(&self) -> bool {
        self.has_tried_repair()
            || self.hand_over.is_some()
            || (self.started_at.is_some() && self.step().is_some_and(Step::ends_work))
    }

    /// Returns whether a rollout may be the cause of the node's faults and missed heartbeats. That
    /// includes a failed attempt to run its program, which may have been interrupted halfway.
    pub fn explains_outage(&self) -> bool {
        self.cause == Cause::Planned
            && (self.has_acted() || (self.step() == Some(Step::Run) && self.attempts > 0))
    }

    /// Returns whether the operation keeps new work away from its node.
    pub fn holds_node(&self) -> bool {
        match self.cause {
            // A node that may be healthy accepts work until its drain or repair begins, because the
            // operation may wait for a long time or become unnecessary.
            Cause::ScaleDown
            | Cause::Orphan
            | Cause::Unreachable
            | Cause::NotJoined
            | Cause::Planned => self.is_disrupting() || self.has_tried_repair(),
            Cause::Interruption
            | Cause::Operator
            | Cause::Fault
            | Cause::Preflight
            | Cause::Check => true,
        }
    }

    /// Returns whether the operation is under way to repair or replace a broken machine.
    pub fn is_repair(&self) -> bool {
        if self.step().is_none() || (self.cause, self.goal) == (Cause::Unreachable, Step::Restart) {
            return false;
        }
        match self.cause {
            Cause::Fault | Cause::Operator => self.goal.repair().is_some() || self.goal.replaces(),
            Cause::Planned => false,
            _ => self.goal.repair().is_some() && !self.goal.replaces(),
        }
    }

    /// Advances to the next planned step. A step that only waits starts immediately.
    pub(crate) fn begin_step(&mut self, now: LogTime) {
        self.state = OperationState::Running;
        self.started_at = self.step().is_some_and(Step::is_passive).then_some(now);
        (self.attempts, self.command, self.is_confirmed) = (0, None, false);
        (self.message, self.waits_for) = (Arc::default(), Arc::default());
    }
}
