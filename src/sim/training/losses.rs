use std::time::Duration;

use serde::{Serialize, Serializer};

/// Why the GPUs of a job do nothing of use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The control plane does not know of the failure yet.
    Detection,
    /// It knows, and no repair or purchase has begun.
    Decision,
    PurchaseOrRepair,
    Boot,
    /// The job has all its machines again, and loads its checkpoint.
    Restart,
    /// The work since the last checkpoint is done again.
    Checkpoint,
}

impl Cause {
    #[doc(hidden)]
    pub const ALL: [Self; 6] = [
        Self::Detection,
        Self::Decision,
        Self::PurchaseOrRepair,
        Self::Boot,
        Self::Restart,
        Self::Checkpoint,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Detection => "detection",
            Self::Decision => "decision",
            Self::PurchaseOrRepair => "purchase_or_repair",
            Self::Boot => "boot",
            Self::Restart => "restart",
            Self::Checkpoint => "checkpoint",
        }
    }
}

/// GPU time by cause. Serialized as GPU-hours, with their `total`.
#[derive(Clone, Copy, Debug, Default)]
pub struct GpuHoursLost([u64; Cause::ALL.len()]);

impl GpuHoursLost {
    pub(super) fn add(&mut self, cause: Cause, gpu_ms: u64) {
        self.0[cause as usize] += gpu_ms;
    }

    /// GPU-hours of one cause, or of all.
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

/// What failures have cost the jobs so far.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Losses {
    /// Failures that hit a job.
    pub failures: u32,
    pub gpu_hours_lost: GpuHoursLost,
    /// What the jobs could have used since they began.
    pub gpu_hours_of_jobs: f64,
    /// What ready spares have waited.
    pub gpu_hours_of_spares: f64,
    /// The longest time from a failure until a spare had its place, of spares that were ready when it happened.
    pub(crate) longest_spare_delay_ms: u64,
}

pub(crate) fn hours(ms: u64) -> f64 {
    Duration::from_millis(ms).as_secs_f64() / 3_600.0
}
