//! Checks of the whole machine: fabric ports, NVLink, PCIe, memory, disks and custom programs.
//!
//! | Module | Purpose |
//! |---|---|
//! | `monitor` | Runs the checks periodically, with settings from the control plane |
//! | [`check_once`] (`once`, `gpus_once`) | Runs the checks once, without a control plane |
//! | `inspector` | Runs the scans, and persists their state |
//! | `scan`, `files` | A scan's inputs and observations, and file reads with a timeout |
//! | `memory`, `tally` | State collected since boot, and recent increases of error counters |
//! | `cards`, `auxiliary_cards`, `ports`, `port_addresses`, `port_counters`, `port_flaps`, `port_moves`, `lent_ports` | InfiniBand, RoCE and EFA |
//! | `gpus`, `gpu_fabric`, `pci`, `pci_links` | NVLink and PCIe |
//! | `ram`, `nvme`, `mounts`, `mount_table`, `log_messages`, `versions` | The other scans |
//! | `sensors` | Fans and power supplies, through hwmon and the BMC |
//! | `coverage`, `gpu_coverage`, `settled_coverage` | Which sources the checks can read |
//! | `results` | Turns observations into check results, applying the configured delays |
//! | `custom`, `escapes` | Runs custom checks, and strips terminal escapes from their output |

mod auxiliary_cards;
mod cards;
mod coverage;
mod custom;
mod escapes;
mod files;
#[cfg(test)]
mod fuzz_test;
mod gpu_coverage;
mod gpu_fabric;
mod gpus;
mod gpus_once;
mod inspector;
mod lent_ports;
#[cfg(test)]
mod links_test;
mod log_messages;
#[cfg(test)]
mod log_messages_test;
mod memory;
mod monitor;
mod mount_table;
mod mounts;
mod nvme;
mod once;
mod pci;
mod pci_links;
mod port_addresses;
mod port_counters;
mod port_flaps;
mod port_moves;
#[cfg(test)]
mod port_moves_test;
mod ports;
mod ram;
mod results;
mod scan;
mod sensors;
mod settled_coverage;
mod tally;
#[cfg(test)]
mod tests;
mod versions;

use std::{collections::BTreeMap, path::PathBuf};

pub(super) use gpus::missing_links;
pub(super) use monitor::{Monitor, run};
pub use once::{MachineReport, check_once};
pub use sensors::bmc::BmcAccess;

use super::Diagnostic;

/// Options for the machine checks, which cover more than the GPUs.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MachineOptions {
    /// Mount point of sysfs. With `None`, only the GPUs, the pool's expected mounts and the custom
    /// checks are inspected.
    pub sys_dir: Option<PathBuf>,
    /// The custom checks, by name.
    pub checks: BTreeMap<String, Diagnostic>,
    /// How the sensors of the BMC are read.
    pub bmc: BmcAccess,
}

impl MachineOptions {
    /// Creates options from the sysfs mount point and the custom checks.
    pub fn new(sys_dir: Option<PathBuf>, checks: BTreeMap<String, Diagnostic>) -> Self {
        Self { sys_dir, checks, bmc: BmcAccess::default() }
    }
}
