use navarch_fleet::RepairAction;

/// The jobs of one pool, and how its machines fail.
#[derive(Clone, Debug)]
pub(crate) struct TrainingPlan {
    pub(crate) pool: String,
    pub(crate) jobs: Vec<JobPlan>,
    /// Failures per 1,000 node-days. A run takes the first rate, a comparison each.
    pub(crate) rates: Vec<f64>,
    pub(crate) kinds: Vec<FailureKind>,
    /// How long a person takes for a failure that the pool is not allowed to repair or replace.
    pub(crate) by_hand_ms: u64,
    /// Hosts that the provider has for us; none: any number.
    pub(crate) reservation: Option<u32>,
    /// How long the provider takes to mend a broken host.
    pub(crate) host_repair_ms: u64,
    /// Time in which nothing happens passes in large steps.
    pub(crate) skips_idle_time: bool,
}

/// A job that runs only while it has all its machines.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JobPlan {
    pub(crate) machines: u32,
    pub(crate) checkpoint_interval_ms: u64,
    pub(crate) restart_ms: u64,
}

/// One way to fail.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct FailureKind {
    /// Its share of all failures, relative to the other kinds.
    pub(crate) weight: u32,
    pub(crate) symptom: Symptom,
    /// The least repair that helps.
    pub(crate) mended_by: RepairAction,
}

/// What the control plane sees of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Symptom {
    Xid(u32),
    Silent,
    /// Nothing: the job crashes, and the machine is well.
    JobCrash,
}
