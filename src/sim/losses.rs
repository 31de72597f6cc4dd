use std::time::Duration;

use serde::{Serialize, Serializer};

/// The reason that a job's GPUs are doing no useful work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Cause {
    /// The control plane has not detected the failure yet.
    Detection,
    /// The failure is detected, but the job still hangs on the machine.
    Drain,
    /// The failure is detected, but no repair or replacement has started.
    Decision,
    /// The machine is being repaired, or its replacement is being launched.
    PurchaseOrRepair,
    /// The machine is booting.
    Boot,
    /// The job has all its machines again and is loading its checkpoint.
    Restart,
    /// The job is redoing the work since its last checkpoint.
    Checkpoint,
}

impl Cause {
    #[doc(hidden)]
    pub const ALL: [Self; 7] = [
        Self::Detection,
        Self::Drain,
        Self::Decision,
        Self::PurchaseOrRepair,
        Self::Boot,
        Self::Restart,
        Self::Checkpoint,
    ];

    pub(crate) fn name(self) -> &'static str {
        self.into()
    }
}

/// Lost GPU time by cause. Serialized as GPU-hours, with an additional `total`.
#[derive(Clone, Copy, Debug, Default)]
pub struct GpuHoursLost([u64; Cause::ALL.len()]);

impl GpuHoursLost {
    pub(super) fn add(&mut self, cause: Cause, gpu_ms: u64) {
        self.0[cause as usize] += gpu_ms;
    }

    /// Returns the GPU-hours lost to one cause, or the total for `None`.
    pub fn of(&self, cause: Option<Cause>) -> f64 {
        hours(cause.map_or_else(|| self.0.iter().sum(), |cause| self.0[cause as usize]))
    }
}

impl Serialize for GpuHoursLost {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let causes = Cause::ALL.map(|cause| (cause.name(), self.of(Some(cause))));
        serializer.collect_map(causes.into_iter().chain([("total", self.of(None))]))
    }
}

/// The cumulative cost of failures to the training jobs.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Losses {
    /// Number of failures that hit a job.
    pub failures: u32,
    /// GPU-hours lost, by cause.
    pub gpu_hours_lost: GpuHoursLost,
    /// Total GPU-hours allocated to the jobs since they started.
    pub gpu_hours_of_jobs: f64,
    /// GPU-hours that ready spares spent idle.
    pub gpu_hours_of_spares: f64,
    /// The longest time from a machine's failure until a spare node replaced it in its job. Only
    /// spares that were ready at the time of the failure count. For a fault that health checks
    /// miss, the time starts when an operator finds the fault.
    pub(crate) longest_spare_delay_ms: u64,
}

pub(crate) fn hours(ms: u64) -> f64 {
    Duration::from_millis(ms).as_secs_f64() / 3_600.0
}
