//! A GPU's NVLinks, fabric state and throttling.

use navarch_host::hex;
pub use navarch_nvml_fabric::Fabric;
use nvml_wrapper::{Device, Nvml, bitmasks::device::ThrottleReasons, error::NvmlError};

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
    /// Whether the GPU is throttled by a hardware slowdown. Power capping and idling do not count.
    pub is_slowed: bool,
    /// The utilization in percent, if known.
    pub utilization: Option<u32>,
}

impl GpuLinks {
    /// Returns the ID of the GPU's NVLink domain, if that domain spans several machines.
    pub(crate) fn domain(&self) -> Option<String> {
        let fabric = self.fabric.filter(|fabric| fabric.cluster_uuid != [0; 16])?;
        Some(format!("{}.{}", hex(&fabric.cluster_uuid), fabric.clique_id))
    }
}

pub(super) fn read(nvml: &Nvml, index: u32) -> Result<GpuLinks, NvmlError> {
    let device = nvml.device_by_index(index)?;
    let has_mig = device.mig_mode().is_ok_and(|mode| mode.current != 0);
    let by_hardware = ThrottleReasons::HW_SLOWDOWN
        | ThrottleReasons::HW_THERMAL_SLOWDOWN
        | ThrottleReasons::HW_POWER_BRAKE_SLOWDOWN;
    Ok(GpuLinks {
        index,
        uuid: device.uuid()?,
        model: device.name()?,
        address: device.pci_info()?.bus_id,
        driver: nvml.sys_driver_version()?,
        vbios: device.vbios_version().unwrap_or_default(),
        has_mig,
        nvlinks: active_links(&device).filter(|_| !has_mig),
        fabric: navarch_nvml_fabric::fabric(&device),
        is_slowed: device.current_throttle_reasons().is_ok_and(|all| all.intersects(by_hardware)),
        utilization: device.utilization_rates().ok().map(|rates| rates.gpu),
    })
}

fn active_links(device: &Device<'_>) -> Option<u32> {
    let mut active = 0;
    for link in 0..MAX_LINKS {
        match device.link_wrapper_for(link).is_active() {
            Ok(is_active) => active += u32::from(is_active),
            Err(NvmlError::NotSupported) => {}
            Err(NvmlError::InvalidArg) => break,
            Err(_) => return None,
        }
    }
    Some(active)
}
