//! Calls `nvmlDeviceGetGpuFabricInfoV`. Remove this crate once nvml-wrapper has that function.

use nvml_wrapper::Device;
use nvml_wrapper_sys::bindings::{
    nvmlGpuFabricInfo_t, nvmlGpuFabricInfo_v2_t, nvmlGpuFabricInfoV_t,
};

/// A GPU's registration with the NVLink fabric. Source: `nvmlGpuFabricInfo_v2_t` in nvml.h.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fabric {
    /// The registration state: 1 is not started, 2 is in progress, and 3 is completed.
    pub state: u8,
    /// The result code (`nvmlReturn_t`) of the GPU's fabric registration, once it has completed.
    pub status: u32,
    /// Fabric health flags, two bits each: 0 is unsupported, 1 is true, and 2 is false.
    pub health_mask: u32,
    /// Identifies the NVLink domain.
    pub cluster_uuid: [u8; 16],
    /// Identifies the GPU's partition within the NVLink domain.
    pub clique_id: u32,
}

/// Returns a GPU's NVLink fabric state, or `None` if the GPU has no fabric or the driver does not
/// report it.
pub fn fabric(device: &Device<'_>) -> Option<Fabric> {
    let fabric = with_health(device).or_else(|| without_health(device))?;
    (fabric.state != 0).then_some(fabric)
}

fn with_health(device: &Device<'_>) -> Option<Fabric> {
    let call = device.nvml().lib().nvmlDeviceGetGpuFabricInfoV.as_ref().ok()?;
    // Request version 2 of the struct, encoded as by `NVML_STRUCT_VERSION` in nvml.h. Version 3
    // only adds a field and needs a newer driver.
    let version = u32::try_from(size_of::<nvmlGpuFabricInfo_v2_t>()).ok()? | (2 << 24);
    let mut info = nvmlGpuFabricInfoV_t {
        version,
        clusterUuid: [0; 16],
        status: 0,
        cliqueId: 0,
        state: 0,
        healthMask: 0,
        healthSummary: 0,
    };
    // SAFETY: The handle is valid while `device` borrows the library, and `info` begins with the
    // fields of the requested version.
    let result = unsafe { call(device.handle(), &raw mut info) };
    (result == 0).then_some(Fabric {
        state: info.state,
        status: info.status,
        health_mask: info.healthMask,
        cluster_uuid: info.clusterUuid,
        clique_id: info.cliqueId,
    })
}

/// Calls `nvmlDeviceGetGpuFabricInfo`, for drivers older than 550. It reports no health mask.
fn without_health(device: &Device<'_>) -> Option<Fabric> {
    let call = device.nvml().lib().nvmlDeviceGetGpuFabricInfo.as_ref().ok()?;
    let mut info = nvmlGpuFabricInfo_t { clusterUuid: [0; 16], status: 0, cliqueId: 0, state: 0 };
    // SAFETY: The handle is valid while `device` borrows the library, and `info` has the type that
    // the function writes.
    let result = unsafe { call(device.handle(), &raw mut info) };
    (result == 0).then_some(Fabric {
        state: info.state,
        status: info.status,
        health_mask: 0,
        cluster_uuid: info.clusterUuid,
        clique_id: info.cliqueId,
    })
}
