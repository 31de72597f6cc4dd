use std::sync::Arc;

use crate::{ids::PoolName, time::LogTime};

/// A GPU from a machine that failed as unhealthy. New machines with this GPU are rejected until the
/// quarantine expires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuarantinedGpu {
    /// The failed instance's ID, which outlives that instance's record. Empty if an older build
    /// wrote this quarantine record.
    pub instance_id: Arc<str>,
    /// The instance's failure reason, or empty if it was not recorded.
    pub reason: Arc<str>,
    /// The start of the quarantine, if it was recorded.
    pub at: Option<LogTime>,
    /// The time at which the quarantine expires.
    pub until: LogTime,
}

/// A quarantined GPU with its instance's pool, because the instance record is dropped much earlier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Quarantine {
    pub(crate) gpu: QuarantinedGpu,
    /// The instance's pool, or `None` if an older build wrote this quarantine record.
    pub(crate) pool: Option<PoolName>,
}
