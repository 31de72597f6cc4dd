use navarch_proto::api::{GpuInfo, GpuMetrics};

use super::{GpuError, GpuEvents, GpuSource, XidWatch};

/// A GPU source that has no GPUs.
#[derive(Clone, Debug, Default)]
pub struct NoGpus {
    reason: String,
}

impl NoGpus {
    /// Creates an empty source that records why no GPUs are visible.
    pub fn because(reason: String) -> Self {
        Self { reason }
    }

    /// Returns why no GPUs are visible, or an empty string if detection was not attempted.
    pub fn reason(&self) -> &str {
        &self.reason
    }
}

impl GpuSource for NoGpus {
    fn name(&self) -> &'static str {
        "none"
    }

    fn may_block(&self) -> bool {
        false
    }

    fn describe(&self) -> Result<Vec<GpuInfo>, GpuError> {
        Ok(Vec::new())
    }

    fn sample(&self) -> Result<Vec<GpuMetrics>, GpuError> {
        Ok(Vec::new())
    }

    fn take_news(&self) -> GpuEvents {
        GpuEvents::default()
    }

    fn xid_watch(&self) -> XidWatch {
        XidWatch::NoGpus
    }
}
