//! The GPUs of a node.
//!
//! | here | what |
//! |---|---|
//! | [`GpuSource`] (`source`) | what the agent asks of GPUs |
//! | [`NvmlGpus`] | NVIDIA's library, loaded at run time, with its XID events, memory errors and heat |
//! | `nvml_library` | that library, which is closed while GPUs are reset and loaded again after a failure |
//! | `nvml_readings` | metrics and processes of one GPU, each of which may be unknown |
//! | [`GpuEvents`] (`events`), [`GpuReading`] | what they have to tell: events, and readings of counters and temperatures |
//! | `counters` | events of readings: figures that only grow, and heat |
//! | [`FakeGpus`] | plausible figures without hardware |
//! | [`NoGpus`] | none, and why |
//! | `pci` | which GPU sits where |
//! | `repair_state` | what GPUs say of their own repair |
//! | `probe` | asks a source that may hang from a thread of its own |

mod counters;
mod events;
mod fake;
mod none;
mod nvml;
mod nvml_library;
mod nvml_readings;
mod pci;
mod probe;
mod repair_state;
mod source;

use std::sync::Arc;

use navarch_host::{Clock, Spawner};

pub(super) use counters::Counters;
#[allow(deprecated, reason = "programs that use the old names go on working")]
pub use events::GpuNews;
pub use events::{GpuEvents, GpuReading};
pub use fake::FakeGpus;
pub use none::NoGpus;
pub use nvml::NvmlGpus;
use nvml_library::NvmlLibrary;
pub(super) use pci::{GpuMap, PciAddress};
pub(super) use probe::GpuProbe;
pub use source::{DriverFault, DriverFaultKind, GpuError, GpuSource, XidWatch};

/// Returns the GPUs that NVML finds on this machine. While NVML is absent or does not start, the source reports why and keeps trying.
pub fn detect(clock: &Clock, spawner: &dyn Spawner) -> Arc<dyn GpuSource> {
    Arc::new(NvmlGpus::watch(NvmlLibrary::load(), clock.clone(), spawner))
}

#[cfg(test)]
mod tests {
    use navarch_host::SystemSpawner;

    use super::*;

    /// Without it a machine without the library could not run an agent; with it, its GPUs might not be read.
    #[tokio::test]
    async fn what_is_detected_answers() {
        let source = detect(&Clock::system(), &*SystemSpawner::current());
        let described = source.describe().unwrap_or_default();
        assert_eq!(source.sample().unwrap_or_default().len(), described.len());
        assert_eq!(source.driver_fault().is_some(), described.is_empty());
    }
}
