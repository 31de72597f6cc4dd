//! Access to the node's GPUs.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`GpuSource`] (`source`) | The agent's interface to GPUs |
//! | [`NvmlGpus`] | Real GPUs through NVML: XID events, memory errors and temperatures |
//! | `nvml_library` | Loads NVML, closes it during GPU resets, and reloads it after a failure |
//! | `driver_files`, `host_root`, `reset` | Finds the host's driver and GPUs, and resets them |
//! | `nvml_readings` | Metrics and processes of one GPU, each of which may be unknown |
//! | [`GpuEvents`] (`events`), [`GpuReading`] | Buffered events, error counters and temperatures |
//! | [`GpuLinks`] (`links`), `link_errors` | NVLinks and their errors, the fabric state, SRAM and throttling |
//! | `counters` | Derives events from error counters and temperatures |
//! | [`FakeGpus`] | Simulated GPUs with plausible metrics |
//! | [`NoGpus`] | A source without GPUs |
//! | `bus` | Counts the GPUs on the PCI bus, including those that NVML does not list |
//! | `pci` | Maps PCI addresses to GPUs |
//! | `losses` | The GPUs that NVML has lost |
//! | `repair_state` | The recovery actions that GPUs request |
//! | `probe` | Queries a source on a dedicated thread, because the driver may hang |

mod bus;
mod counters;
mod driver_files;
mod events;
mod fake;
mod host_root;
mod link_errors;
mod links;
mod losses;
mod none;
mod nvml;
mod nvml_library;
mod nvml_readings;
mod pci;
mod probe;
mod repair_state;
mod reset;
mod source;

use std::{path::PathBuf, sync::Arc};

use navarch_host::{Clock, Spawner};

pub(super) use bus::is_nvidia_gpu;
pub(super) use counters::Counters;
pub(crate) use events::GpuBuffer;
pub use events::{GpuEvents, GpuReading};
pub use fake::FakeGpus;
pub use links::{Fabric, GpuLinks};
pub(super) use losses::GPU_LOST;
pub(super) use navarch_agent_protocol::pci_address::PciAddress;
pub use none::NoGpus;
pub use nvml::NvmlGpus;
use nvml_library::NvmlLibrary;
pub(super) use pci::GpuMap;
pub(super) use probe::GpuProbe;
#[doc(hidden)]
pub use reset::reset;
pub use source::{DriverFault, DriverFaultKind, GpuError, GpuSource, XidWatch};

/// Returns the GPUs that NVML finds on this machine. While NVML is absent or does not start, the
/// source reports why and keeps trying.
pub fn detect(clock: &Clock, spawner: &dyn Spawner) -> Arc<dyn GpuSource> {
    detect_in(None, clock, spawner)
}

/// Like [`detect`], for a container that has the host's root directory at `root`.
#[doc(hidden)]
pub fn detect_in(
    root: Option<PathBuf>,
    clock: &Clock,
    spawner: &dyn Spawner,
) -> Arc<dyn GpuSource> {
    Arc::new(NvmlGpus::watch(NvmlLibrary::load(root), clock.clone(), spawner))
}

#[cfg(test)]
mod tests {
    use navarch_host::SystemSpawner;

    use super::*;

    #[tokio::test]
    async fn detected_gpu_backend_reports_either_gpus_or_a_driver_fault() {
        let source = detect(&Clock::system(), &*SystemSpawner::current());
        let described = source.describe().unwrap_or_default();
        assert_eq!(source.sample().unwrap_or_default().len(), described.len());
        assert_eq!(source.driver_fault().is_some(), described.is_empty());
    }
}
