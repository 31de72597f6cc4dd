use std::sync::Arc;

use navarch_fleet::RepairAction;

use super::trace::Trace;

/// The training jobs of one pool and the failure model of its machines.
#[derive(Clone, Debug)]
pub(crate) struct TrainingPlan {
    pub(crate) pool: String,
    pub(crate) jobs: Vec<JobPlan>,
    /// Failure rates per 1,000 node-days. A normal run uses the first rate, and `--compare` uses
    /// all of them.
    pub(crate) rates: Vec<f64>,
    pub(crate) kinds: Vec<FailureKind>,
    /// The percentage of random machine failures that health checks do not detect.
    pub(crate) invisible_percent: f64,
    /// Recorded faults. A plan with a trace has no random failures.
    pub(crate) trace: Option<Arc<Trace>>,
    /// How long an operator takes to find a faulty machine that health checks do not detect.
    pub(crate) time_to_find_ms: u64,
    /// How long an operator takes to fix a failure that the pool may not repair or replace
    /// automatically.
    pub(crate) by_hand_ms: u64,
    /// Number of hosts in the reservation, or `None` for unlimited capacity.
    pub(crate) reservation: Option<u32>,
    /// How long the provider takes to repair a broken host.
    pub(crate) host_repair: RepairTime,
    /// Whether the simulation fast-forwards through idle periods.
    pub(crate) skips_idle_time: bool,
}

/// A log-normal distribution of repair times. It is constant if the mean equals the median.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RepairTime {
    pub(crate) median_ms: u64,
    pub(crate) mean_ms: u64,
}

/// A job that runs only while it has all its machines.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JobPlan {
    pub(crate) machines: u32,
    pub(crate) checkpoint_interval_ms: u64,
    pub(crate) restart_ms: u64,
    /// How long the job hangs after one of its machines has failed, unless it is evicted.
    pub(crate) hang_timeout_ms: u64,
}

/// One type of machine or job failure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct FailureKind {
    /// Frequency of this failure type relative to the other types.
    pub(crate) weight: u32,
    pub(crate) symptom: Symptom,
    /// The least disruptive repair that fixes the failure.
    pub(crate) fixed_by: RepairAction,
}

/// How a failure appears to the control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Symptom {
    Xid(u32),
    /// A health check fails until the machine is repaired.
    Check,
    Silent,
    /// The machine stops its job but looks healthy, until an operator finds it.
    Invisible,
    /// The job crashes but the machine stays healthy, so the control plane sees nothing.
    JobCrash,
}
