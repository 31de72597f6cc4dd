//! The coverage of the GPUs and of their driver's events.

use navarch_fleet::CoverageState::{self, Absent, Off, Unreadable, Watched};

use super::coverage::{Coverage, KERNEL_LOG};
use crate::{
    AgentConfig,
    gpu::{DriverFaultKind, GpuProbe, XidWatch},
    shared::Shared,
};

pub(super) const GPUS: &str = "gpus";

/// Records what the probe's latest queries have shown.
pub(super) fn note(coverage: &mut Coverage, probe: &GpuProbe, config: &AgentConfig) {
    let (state, reason) = of_gpus(probe, config);
    coverage.note(GPUS, state, &reason);
    let source = probe.source();
    let (state, reason) = match (source.driver_fault(), source.xid_watch()) {
        (Some(_), _) | (_, XidWatch::NoGpus) => (Absent, "NVML is not running".to_owned()),
        (None, XidWatch::Watching) => (Watched, String::new()),
        (None, XidWatch::Blind(reason)) if coverage.is_watched(KERNEL_LOG) => {
            (Absent, format!("{reason}; the kernel log has the XIDs"))
        }
        (None, XidWatch::Blind(reason)) => (Unreadable, reason),
    };
    coverage.note("gpu-events", state, &reason);
}

/// Records whether DCGM answers, if the agent polls it.
pub(super) fn note_dcgm(coverage: &mut Coverage, shared: &Shared) {
    match shared.dcgm_error.lock().as_deref() {
        _ if shared.dcgm.is_none() => {}
        Some(error) => coverage.note("dcgm", Unreadable, error),
        None => coverage.note("dcgm", Watched, ""),
    }
}

fn of_gpus(probe: &GpuProbe, config: &AgentConfig) -> (CoverageState, String) {
    let bus = probe.bus();
    match (probe.unread(), probe.source().driver_fault()) {
        (Some(gpus), Some(fault)) if !bus.needs_no_driver() => {
            (Unreadable, format!("{}: {}", gpus.reason, fault.reason))
        }
        (Some(gpus), _) => (Unreadable, gpus.reason),
        (None, Some(_)) if config.expected_gpus == Some(0) => {
            (Off, "--expected-gpus is 0".to_owned())
        }
        (None, Some(fault)) => match fault.kind {
            DriverFaultKind::NotInstalled | DriverFaultKind::NotRunning if bus.is_visible => {
                (Absent, "the PCI bus shows no GPU".to_owned())
            }
            DriverFaultKind::NotInstalled => (Absent, fault.reason),
            _ => (Unreadable, fault.reason),
        },
        (None, None) => match probe.last_sample() {
            Ok(0) => (Absent, "the driver lists no GPU".to_owned()),
            Ok(_) => (Watched, String::new()),
            Err(error) => (Unreadable, error.0),
        },
    }
}
