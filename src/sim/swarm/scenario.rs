use serde::{Deserialize, Serialize};

use super::{
    error::SwarmError,
    setup::{Mode, Setup},
};

/// The complete input of one simulation run. All durations are in seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The random seed, which determines the jobs, the blind agents and the instance IDs.
    pub(crate) seed: u64,
    /// The replica group's feature level.
    pub(crate) level: u32,
    /// When the level rises to the highest, in seconds from the start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rises_at: Option<u32>,
    pub(crate) duration: u32,
    pub(crate) setup: Setup,
    pub(crate) events: Vec<Event>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Event {
    /// When the event happens, in seconds since the start of the simulation.
    pub(crate) at: u32,
    /// The index of the affected machine or pool, modulo the number of candidates.
    pub(crate) target: usize,
    #[serde(flatten)]
    pub(crate) action: Action,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Action {
    Fault(Fault),
    Command(Command),
}

/// A fault to inject. Without a duration (`lasts`), the fault does not clear by itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(crate) enum Fault {
    Xid {
        code: u32,
        fixed_by: Remedy,
    },
    FailingCheck {
        lasts: Option<u32>,
        fixed_by: Remedy,
    },
    Notice {
        notice: NoticeKind,
        lead: u32,
        withdrawn_after: Option<u32>,
    },
    /// The agent stops, and the machine and its job keep running.
    DeadAgent {
        lasts: Option<u32>,
    },
    /// Neither Navarch nor the workload system can reach the machine, and its job keeps running.
    Partition {
        lasts: u32,
    },
    /// A network partition that isolates all machines in one rack.
    DarkRack {
        lasts: u32,
    },
    DeadMachine {
        fixed_by: Remedy,
    },
    /// The machine is powered off, and the cloud lists it as stopped.
    StoppedMachine,
    /// Someone switches the machine off and on, without a word to Navarch.
    PowerCycle,
    /// The same, but the GPU that has the machine's XIDs is exchanged meanwhile.
    ExchangeGpu,
    /// The scheduler loses Navarch's cordon, or an operator ends it there.
    LostMark,
    /// The site's health check drains a node for a cause that no repair in place removes.
    SiteDrain {
        lasts: u32,
    },
    /// The agent is busy with something else, and starts no command.
    SlowAgent {
        lasts: u32,
    },
    /// The cloud refuses all terminations because of its rate limit.
    TerminationRefusals {
        lasts: u32,
    },
    /// The cloud terminates the machine without a notice.
    Vanish,
    /// The agent cannot start commands.
    FullDisk {
        lasts: u32,
    },
    /// A machine with the cluster's label appears that Navarch did not launch.
    Orphan {
        has_agent: bool,
    },
    /// The next machines that are launched have a defect.
    BadLaunches {
        defect: Defect,
        count: u32,
    },
    LaunchRefusals {
        error: CloudError,
        lasts: u32,
    },
    /// The cloud fails the next requests for a restart or a host repair.
    RestartErrors {
        error: CloudError,
        count: u32,
    },
    SchedulerOutage {
        lasts: u32,
    },
    /// Users submit jobs for one machine each.
    Jobs {
        count: u32,
    },
    /// Users submit jobs that no machine can run, and cancel them after `lasts`.
    UnplaceableJobs {
        count: u32,
        lasts: u32,
        /// Whether Navarch can see from the jobs' resource requests that no machine fits them.
        is_evident: bool,
    },
    /// A user submits a job that needs `nodes` machines at once, and gives up after `lasts`.
    Gang {
        nodes: u32,
        lasts: u32,
        /// If set, the job never starts, and is canceled and submitted again at this interval.
        returns_every: Option<u32>,
    },
    /// A machine's job never ends.
    EndlessJob,
    /// A machine's job ends now.
    JobEnds,
    /// A machine's job ends now, and its scheduler lists it for five more minutes.
    JobExits {
        exit: Exit,
    },
    /// A machine's job stops using its GPUs, so that only the workload system knows about it.
    CpuJob,
    /// A job starts on an idle machine, even on one that is out of service.
    StrayJob {
        lasts: Option<u32>,
        /// When the workload system learns of the job. With `None`, only the agent sees it.
        listed_after: Option<u32>,
    },
    /// The webhook does not say whether nodes are drained.
    WebhookOutage {
        lasts: u32,
    },
    /// The autoscaler of an external pool adds machines, or removes some that are not protected.
    OwnerScales {
        by: i32,
        /// Whether it marks a node a minute before the removal.
        announces: bool,
    },
    LeaderChange,
    /// A controller proposes to terminate a machine without a drain, as a bug in its planner would.
    WrongTermination,
}

/// How a job ends. An error is a crash if a failure has hit the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Exit {
    Error,
    Success,
    Cancellation,
}

/// An operator's command. A command with a duration (`lasts`) is undone after that time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(crate) enum Command {
    Cordon {
        lasts: u32,
        work: Option<Maintenance>,
    },
    Drain {
        lasts: u32,
        deadline: Option<u32>,
    },
    /// Runs `navarch drain` again on a node that an operator is draining.
    RepeatDrain {
        deadline: Option<u32>,
    },
    /// Runs `navarch instance terminate`, which drains the node first.
    Terminate {
        deadline: u32,
    },
    /// Applies a new `workload.drain_deadline`.
    SetDrainDeadline {
        deadline: Option<u32>,
    },
    /// An administrator cordons the node in the scheduler.
    SchedulerCordon {
        lasts: u32,
        work: Option<Maintenance>,
    },
    /// Runs `navarch uncordon --clear-faults` on a node that Navarch took out of service.
    Uncordon,
    /// Runs `navarch uncordon` without the flag on an unhealthy node, which may be in maintenance.
    PlainUncordon,
    Repair {
        action: Remedy,
    },
    /// Runs `navarch node report` for a new fault that only a test shows.
    Report {
        fixed_by: Remedy,
        names_gpu: bool,
        /// Whether the operator passes `fixed_by` as `--needs`.
        names_repair: bool,
    },
    Pause {
        lasts: u32,
    },
    PauseFleet {
        lasts: u32,
        /// Whether the pause has an expiry. Otherwise the operator resumes the fleet.
        expires: bool,
    },
    /// Applies a new mode to an external pool.
    SetMode {
        mode: Mode,
    },
    OpenBreaker {
        lasts: u32,
    },
    Scale {
        by: i32,
    },
    /// Applies `mode: observe` to every provider.
    Observe {
        lasts: u32,
    },
    SetSpares {
        spares: u32,
    },
    ToggleAutoReplace,
    /// Saves a snapshot, and restores it after `age`.
    Restore {
        age: u32,
    },
    /// Cancels an operation. If that puts its node into maintenance, the node is uncordoned later.
    CancelOperation {
        lasts: u32,
    },
    RetryOperation,
    /// Starts a rollout in a pool with no rollout in progress. The operator resumes it after
    /// failures.
    Rollout(RolloutOrder),
    PauseRollout {
        lasts: u32,
    },
    CancelRollout,
}

/// The options of `navarch rollout start`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RolloutOrder {
    pub(crate) action: PlannedWork,
    pub(crate) max_unavailable: u32,
    pub(crate) max_surge: Option<u32>,
    pub(crate) deadline: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum PlannedWork {
    Replace,
    Reboot,
    ResetGpu,
    /// Runs a program that unloads the GPU driver, and then reboots the machine.
    Upgrade,
    /// Like `Upgrade`, but the program fails on every third machine and leaves the driver unloaded.
    FlawedUpgrade,
}

/// The repairs, from the least to the most disruptive.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Remedy {
    ResetGpu,
    Reboot,
    Restart,
    RepairHost,
    Replace,
}

impl Remedy {
    /// The repairs of every scenario. Only some have power cycles.
    pub(crate) const ALL: [Self; 4] =
        [Self::ResetGpu, Self::Reboot, Self::RepairHost, Self::Replace];

    pub(crate) fn name(self) -> &'static str {
        self.into()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum NoticeKind {
    Reclaim,
    Maintenance,
    Reboot,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Defect {
    SlowBoot,
    NoAgent,
    /// The preflight check finds a hardware fault.
    FailsPreflight,
    /// The agent restarts during its first preflight check.
    InterruptsPreflight,
    /// In a pool that scales by its job queue, the machine never appears in the scheduler.
    NeverJoins,
    /// In a pool that scales by its job queue, the scheduler drains the node as it joins.
    IsRejected,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum CloudError {
    Capacity,
    Unauthorized,
    RateLimited,
    ServerError,
}

/// The maintenance work that an operator performs on a cordoned machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Maintenance {
    /// The GPU check fails while the driver is unloaded.
    DriverUpgrade,
    /// The machine is down while its firmware is updated.
    FirmwareUpdate,
}

impl Scenario {
    /// Parses the text that [`Scenario::to_yaml`] returns.
    ///
    /// # Errors
    ///
    /// Fails if the text is not such a scenario.
    pub fn from_yaml(text: &str) -> Result<Self, SwarmError> {
        let mut scenario: Self =
            navarch_host::from_yaml(text).map_err(|error| SwarmError::File(error.to_string()))?;
        if scenario.setup.pools.is_empty() {
            return Err(SwarmError::File("`setup.pools` is empty; add a pool".to_owned()));
        }
        scenario.events.sort_by_key(|event| event.at);
        Ok(scenario)
    }

    /// Returns the scenario as YAML, with one line for each event.
    pub fn to_yaml(&self) -> String {
        let Self { seed, level, rises_at, duration, setup, events } = self;
        let mut text = format!("seed: {seed}\nlevel: {level}\nduration: {duration}\n");
        if let Some(rises_at) = rises_at {
            text += &format!("rises_at: {rises_at}\n");
        }
        text += &format!("setup: {}\nevents: [\n", flow(setup));
        for event in events {
            text += &format!("  {},\n", flow(event));
        }
        text + "  ]\n"
    }
}

/// Formats a value in YAML's flow style. No text in a scenario needs quotes.
pub(crate) fn flow(value: &impl Serialize) -> String {
    // Serializing structs, lists and unit variants cannot fail.
    let json = serde_json::to_string(value).unwrap_or_default();
    json.replace('"', "").replace(':', ": ").replace(',', ", ")
}
