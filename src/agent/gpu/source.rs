use navarch_proto::api::{GpuInfo, GpuMetrics};
use thiserror::Error;

use super::GpuEvents;

/// What the agent asks of the GPUs of its node.
pub trait GpuSource: Send + Sync + 'static {
    /// Name for messages: `nvml`, `fake`, `none`.
    fn name(&self) -> &'static str;

    /// Whether a call may block, for ever even when a driver hangs: then it is made on a thread of its own.
    fn may_block(&self) -> bool;

    /// The GPUs as they are registered, by index.
    ///
    /// # Errors
    ///
    /// The driver does not answer properly.
    fn describe(&self) -> Result<Vec<GpuInfo>, GpuError>;

    /// Figures of all GPUs now, by index.
    ///
    /// # Errors
    ///
    /// The driver does not answer properly.
    fn sample(&self) -> Result<Vec<GpuMetrics>, GpuError>;

    /// What there is to tell since the last call.
    fn take_news(&self) -> GpuEvents;

    /// Whether XID errors would show among the events.
    fn xid_watch(&self) -> XidWatch;

    /// Returns why the driver is not running; none while it is. It never blocks.
    fn driver_fault(&self) -> Option<DriverFault> {
        None
    }

    /// How many programs use the GPUs.
    ///
    /// # Errors
    ///
    /// The number is unknown for at least one GPU.
    fn processes(&self) -> Result<u32, GpuError> {
        Ok(0)
    }

    /// Lets go of the GPUs, so that they can be reset: nothing is known of them until [`GpuSource::resume`].
    fn release(&self) {}

    /// Takes the GPUs up again.
    fn resume(&self) {}
}

/// Whether XID errors are seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum XidWatch {
    /// There is no GPU that could have one.
    NoGpus,
    /// The driver tells them.
    Watching,
    /// They go unseen, and why.
    Blind(String),
}

/// Why the GPU driver is not running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DriverFault {
    /// What the failure shows about the machine.
    pub kind: DriverFaultKind,
    /// The cause, for people.
    pub reason: String,
}

/// What a driver that is not running shows about its machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DriverFaultKind {
    /// The library is absent, as in a container without GPUs.
    NotInstalled,
    /// The library is present and does not start. That is also so on a machine without GPUs that boots a GPU image.
    NotRunning,
    /// The library and the loaded kernel module differ. The module loads only where there is a GPU.
    VersionMismatch,
}

/// The GPU driver does not answer properly.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct GpuError(pub String);
