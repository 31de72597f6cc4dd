//! The NVML calls that nvml-wrapper lacks: the fabric state, details of NVLinks, and SRAM errors.

use nvml_wrapper::{
    Device,
    enums::device::SampleValue,
    error::{NvmlError, nvml_sym, nvml_try},
    struct_wrappers::device::FieldValueSample,
};
use nvml_wrapper_sys::bindings::{
    nvmlEccSramErrorStatus_t, nvmlFieldValue_t, nvmlGpuFabricInfo_t, nvmlGpuFabricInfo_v2_t,
    nvmlGpuFabricInfo_v3_t, nvmlGpuFabricInfoV_t,
    nvmlIntNvLinkDeviceType_enum_NVML_NVLINK_DEVICE_TYPE_SWITCH as SWITCH,
    nvmlReturn_enum_NVML_ERROR_NOT_SUPPORTED as NOT_SUPPORTED, nvmlValue_t,
};

/// A GPU's registration with the NVLink fabric. Source: `nvmlGpuFabricInfo_v2_t` in nvml.h.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fabric {
    /// The registration state: 1 is not started, 2 is in progress, and 3 is completed.
    pub state: u8,
    /// The result code (`nvmlReturn_t`) of the GPU's fabric registration, once it has completed.
    pub status: u32,
    /// Fabric health flags, as defined by `NVML_GPU_FABRIC_HEALTH_MASK_*` in nvml.h.
    pub health_mask: u32,
    /// Identifies the NVLink domain.
    pub cluster_uuid: [u8; 16],
    /// Identifies the GPU's partition within the NVLink domain.
    pub clique_id: u32,
}

/// Encodes a struct's version like `NVML_STRUCT_VERSION` in nvml.h.
fn version<T>(number: u32) -> u32 {
    size_of::<T>() as u32 | (number << 24)
}

/// Returns a GPU's NVLink fabric state and its health summary, which is 0 with older drivers.
/// Returns `None` if the GPU has no fabric or the driver does not report it.
pub fn fabric(device: &Device<'_>) -> Option<(Fabric, u8)> {
    with_health(device, version::<nvmlGpuFabricInfo_v3_t>(3))
        .or_else(|| with_health(device, version::<nvmlGpuFabricInfo_v2_t>(2)))
        .or_else(|| Some((without_health(device)?, 0)))
        .filter(|(fabric, _)| fabric.state != 0)
}

fn with_health(device: &Device<'_>, version: u32) -> Option<(Fabric, u8)> {
    let call = device.nvml().lib().nvmlDeviceGetGpuFabricInfoV.as_ref().ok()?;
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
    let fabric = Fabric {
        state: info.state,
        status: info.status,
        health_mask: info.healthMask,
        cluster_uuid: info.clusterUuid,
        clique_id: info.cliqueId,
    };
    (result == 0).then_some((fabric, info.healthSummary))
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

/// Returns whether an NVLink ends at an NVSwitch. nvml-wrapper 0.13 discards this call's answer.
pub fn leads_to_switch(device: &Device<'_>, link: u32) -> bool {
    let Ok(call) = &device.nvml().lib().nvmlDeviceGetNvLinkRemoteDeviceType else { return false };
    let mut kind = 0;
    // SAFETY: The handle is valid while `device` borrows the library, and `kind` has the type that
    // the function writes.
    let result = unsafe { call(device.handle(), link, &raw mut kind) };
    result == 0 && kind == SWITCH
}

/// Returns the readable values of the `fields` of all `links`. nvml-wrapper cannot select a link.
pub fn link_fields(device: &Device<'_>, links: &[u32], fields: &[u32]) -> Vec<SampleValue> {
    let request = |link: u32, field: u32| nvmlFieldValue_t {
        fieldId: field,
        scopeId: link,
        timestamp: 0,
        latencyUsec: 0,
        valueType: 0,
        nvmlReturn: NOT_SUPPORTED,
        value: nvmlValue_t { ullVal: 0 },
    };
    let mut values = Vec::new();
    for link in links {
        values.extend(fields.iter().map(|field| request(*link, *field)));
    }
    let call = &device.nvml().lib().nvmlDeviceGetFieldValues;
    let (Ok(call), Ok(count @ 1..)) = (call, i32::try_from(values.len())) else {
        return Vec::new();
    };
    // SAFETY: The handle is valid while `device` borrows the library, and `values` has `count`
    // elements.
    if unsafe { call(device.handle(), count, values.as_mut_ptr()) } != 0 {
        return Vec::new();
    }
    values.into_iter().filter_map(|one| FieldValueSample::try_from(one).ok()?.value.ok()).collect()
}

/// Returns whether a GPU has exceeded NVIDIA's threshold for uncorrectable SRAM errors.
///
/// # Errors
/// Fails if the GPU or its driver is too old, or if the driver requires more privileges.
pub fn exceeds_sram_threshold(device: &Device<'_>) -> Result<bool, NvmlError> {
    let call = nvml_sym(device.nvml().lib().nvmlDeviceGetSramEccErrorStatus.as_ref())?;
    // SAFETY: The struct contains only integers.
    let mut status: nvmlEccSramErrorStatus_t = unsafe { std::mem::zeroed() };
    status.version = version::<nvmlEccSramErrorStatus_t>(1);
    // SAFETY: The handle is valid while `device` borrows the library, and `status` has the
    // requested version.
    nvml_try(unsafe { call(device.handle(), &raw mut status) })?;
    Ok(status.bThresholdExceeded != 0)
}
