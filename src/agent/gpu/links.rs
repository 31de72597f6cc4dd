//! A GPU's NVLinks, fabric state, SRAM state and throttling.

pub use navarch_nvml_fabric::Fabric;
use nvml_wrapper::{Device, Nvml, bitmasks::device::ThrottleReasons, error::NvmlError};

use super::link_errors::{self, CounterSum};

/// An upper bound on the number of NVLinks per GPU. NVML rejects the index of a nonexistent link.
const MAX_LINKS: u32 = 64;

/// One GPU's identity, NVLink state and throttling state, as input for the machine checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct GpuLinks {
    /// The GPU's index.
    pub index: u32,
    /// The GPU's UUID.
    pub uuid: String,
    /// The GPU's product name.
    pub model: String,
    /// The GPU's PCI address.
    pub address: String,
    /// The driver's version.
    pub driver: String,
    /// The version of the GPU's firmware. Empty if unknown.
    pub vbios: String,
    /// Whether the GPU is partitioned, which turns its NVLinks off.
    pub has_mig: bool,
    /// The number of active NVLinks. `None` if it is unknown or MIG is enabled.
    pub nvlinks: Option<u32>,
    /// The GPU's registration state in the NVLink fabric, if there is one.
    pub fabric: Option<Fabric>,
    /// Whether the GPU is throttled by heat or by its hardware. Power capping does not count.
    pub is_slowed: bool,
    /// The utilization in percent, if known.
    pub utilization: Option<u32>,
    /// Whether the NVLinks are part of the board, as opposed to optional bridges.
    pub(crate) has_fixed_links: bool,
    /// NVML's summary of the fabric's health, or 0 if there is none.
    pub(crate) fabric_summary: u8,
    pub(crate) link_errors: CounterSum,
    pub(crate) link_recoveries: CounterSum,
    /// Whether the SRAM error threshold is exceeded. `None` if the GPU or its driver has none.
    pub(crate) exceeds_sram_threshold: Option<Result<bool, String>>,
}

impl GpuLinks {
    /// Returns the ID of the GPU's NVLink domain, if that domain spans several machines.
    pub(crate) fn domain(&self) -> Option<String> {
        let fabric = self.fabric.filter(|fabric| fabric.cluster_uuid != [0; 16])?;
        Some(format!("{}.{}", hex::encode(fabric.cluster_uuid), fabric.clique_id))
    }
}

pub(super) fn read(nvml: &Nvml, index: u32) -> Result<GpuLinks, NvmlError> {
    let device = nvml.device_by_index(index)?;
    let has_mig = device.mig_mode().is_ok_and(|mode| mode.current != 0);
    let (model, fabric) = (device.name()?, navarch_nvml_fabric::fabric(&device));
    let states = link_states(&device).filter(|_| !has_mig);
    let active: Vec<_> = states.iter().flatten().filter(|link| link.1).map(|link| link.0).collect();
    // The SXM variant of the H100 is named after its memory.
    let is_on_board = ["SXM", "HBM3"].iter().any(|word| model.contains(word))
        || fabric.is_some()
        || active.first().is_some_and(|link| navarch_nvml_fabric::leads_to_switch(&device, *link));
    Ok(GpuLinks {
        index,
        uuid: device.uuid()?,
        model,
        address: device.pci_info()?.bus_id,
        driver: nvml.sys_driver_version()?,
        vbios: device.vbios_version().unwrap_or_default(),
        has_mig,
        nvlinks: u32::try_from(active.len()).ok().filter(|_| states.is_some()),
        fabric: fabric.map(|(fabric, _)| fabric),
        is_slowed: device.current_throttle_reasons().is_ok_and(is_slowed),
        utilization: device.utilization_rates().ok().map(|rates| rates.gpu),
        has_fixed_links: is_on_board && states.is_some_and(|all| !all.is_empty()),
        fabric_summary: fabric.map_or(0, |(_, summary)| summary),
        link_errors: link_errors::errors(&device, &active),
        link_recoveries: link_errors::recoveries(&device, &active),
        exceeds_sram_threshold: match navarch_nvml_fabric::exceeds_sram_threshold(&device) {
            Err(
                NvmlError::NotSupported
                | NvmlError::FunctionNotFound
                | NvmlError::FailedToLoadSymbol(_),
            ) => None,
            // nvml.h demands root, although NVIDIA's open kernel module lets any user read these
            // counters (`NV2080_CTRL_CMD_ECC_GET_CLIENT_EXPOSED_COUNTERS`).
            Err(NvmlError::NoPermission) => {
                Some(Err("the driver requires root; run the agent as root, or turn gpu-sram off"
                    .to_owned()))
            }
            answer => Some(answer.map_err(|error| error.to_string())),
        },
    })
}

fn is_slowed(reasons: ThrottleReasons) -> bool {
    reasons.intersects(
        ThrottleReasons::HW_SLOWDOWN
            | ThrottleReasons::HW_THERMAL_SLOWDOWN
            | ThrottleReasons::HW_POWER_BRAKE_SLOWDOWN
            | ThrottleReasons::SW_THERMAL_SLOWDOWN,
    )
}

/// Returns the index of each NVLink, and whether it is active.
fn link_states(device: &Device<'_>) -> Option<Vec<(u32, bool)>> {
    let mut states = Vec::new();
    for link in 0..MAX_LINKS {
        match device.link_wrapper_for(link).is_active() {
            Ok(is_active) => states.push((link, is_active)),
            Err(NvmlError::NotSupported) => {}
            Err(NvmlError::InvalidArg) => break,
            Err(_) => return None,
        }
    }
    Some(states)
}
