use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc::sync_channel},
    time::Duration,
};

use nvml_wrapper::{Nvml, error::NvmlError};

use super::{DriverFault, DriverFaultKind, GpuError};

/// How often, and how many times, it is looked whether everybody has let go of the library.
const LOOKS: (Duration, u32) = (Duration::from_millis(50), 80);

/// NVIDIA's library, loaded at run time. It keeps the GPUs open, and a GPU that any program has open cannot be reset
/// (nvidia-smi(1), `--gpu-reset`): so it can be let go of for a while.
#[derive(Default)]
pub(super) struct NvmlLibrary {
    /// It is never locked during a call to the driver, which may hang.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    nvml: Option<Arc<Nvml>>,
    is_released: bool,
    /// Why the last attempt to load the library failed, or why the driver stopped since.
    fault: Option<DriverFault>,
}

impl NvmlLibrary {
    /// Makes the first attempt to load the library; [`Self::fault`] has the result.
    pub(super) fn load() -> Self {
        let library = Self::default();
        library.retry();
        library
    }

    /// Returns the library, and loads it if it was released. After a failure only [`Self::retry`] loads it.
    pub(super) fn get(&self) -> Result<Arc<Nvml>, GpuError> {
        if self.fault().is_none() {
            self.retry();
        }
        let state = self.lock();
        match (&state.nvml, &state.fault) {
            (Some(nvml), _) => Ok(Arc::clone(nvml)),
            (None, Some(fault)) => Err(GpuError(fault.reason.clone())),
            (None, None) => Err(GpuError("the GPUs are being reset".to_owned())),
        }
    }

    /// Loads the library, unless it is loaded or released.
    pub(super) fn retry(&self) {
        let is_wanted = |state: &State| state.nvml.is_none() && !state.is_released;
        if !is_wanted(&self.lock()) {
            return;
        }
        let loaded = init();
        let mut state = self.lock();
        if !is_wanted(&state) {
            return;
        }
        match loaded {
            Ok(nvml) => {
                if state.fault.take().is_some() {
                    tracing::info!("the GPU driver is running now");
                }
                state.nvml = Some(Arc::new(nvml));
            }
            Err(fault) => state.set_fault(fault),
        }
    }

    /// Returns why the driver is not running.
    pub(super) fn fault(&self) -> Option<DriverFault> {
        self.lock().fault.clone()
    }

    /// Converts the error of a call. If it shows that the driver has stopped, the library is closed so that it can be loaded again.
    pub(super) fn failed(&self, what: &str, error: &NvmlError) -> GpuError {
        if matches!(
            error,
            NvmlError::DriverNotLoaded | NvmlError::LibRmVersionMismatch | NvmlError::Uninitialized
        ) {
            let mut state = self.lock();
            let closed = state.nvml.take();
            state.set_fault(fault_of(error));
            drop(state);
            drop(closed);
        }
        GpuError(format!("NVML could not {what}: {error}"))
    }

    /// Whether the holder of `nvml` may keep it.
    pub(super) fn is_current(&self, nvml: &Arc<Nvml>) -> bool {
        self.lock().nvml.as_ref().is_some_and(|current| Arc::ptr_eq(current, nvml))
    }

    /// Lets go of the library, and waits until the others have.
    pub(super) fn release(&self) {
        let held = {
            let mut state = self.lock();
            state.is_released = true;
            state.nvml.take()
        };
        // Nobody sends: waiting for it is a pause that needs no runtime.
        let (_sender, pause) = sync_channel::<()>(0);
        for _ in 0..LOOKS.1 {
            if held.as_ref().is_none_or(|nvml| Arc::strong_count(nvml) == 1) {
                return;
            }
            let _ = pause.recv_timeout(LOOKS.0);
        }
        tracing::warn!("the GPU driver still answers a question while the GPUs are to be reset");
    }

    /// Has the library loaded again when it is asked next.
    pub(super) fn resume(&self) {
        self.lock().is_released = false;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Logs each cause once, however often the library is tried.
    fn set_fault(&mut self, fault: DriverFault) {
        let reason = &fault.reason;
        match fault.kind {
            _ if self.fault.as_ref() == Some(&fault) => {}
            DriverFaultKind::NotInstalled => tracing::info!(reason, "no GPUs are visible"),
            DriverFaultKind::NotRunning | DriverFaultKind::VersionMismatch => {
                tracing::warn!(reason, "the GPU driver is not running; retrying");
            }
        }
        self.fault = Some(fault);
    }
}

fn init() -> Result<Nvml, DriverFault> {
    let loaded = match Nvml::init() {
        // The name without a number belongs to development packages: a machine that only runs GPUs lacks it.
        Err(first) => match Nvml::builder().lib_path("libnvidia-ml.so.1".as_ref()).init() {
            Err(NvmlError::LibloadingError(_)) => Err(first),
            second => second,
        },
        loaded => loaded,
    };
    let nvml = loaded.map_err(|error| fault_of(&error))?;
    if matches!(nvml.device_count(), Ok(0)) {
        let reason = "NVML starts, but finds no GPU".to_owned();
        return Err(DriverFault { kind: DriverFaultKind::NotRunning, reason });
    }
    Ok(nvml)
}

fn fault_of(error: &NvmlError) -> DriverFault {
    let (kind, reason) = match error {
        NvmlError::LibloadingError(_) => {
            (DriverFaultKind::NotInstalled, "NVML (libnvidia-ml.so.1) cannot be loaded".to_owned())
        }
        NvmlError::LibRmVersionMismatch => (
            DriverFaultKind::VersionMismatch,
            "NVML does not start: driver/library version mismatch; reload the driver or reboot"
                .to_owned(),
        ),
        _ => (DriverFaultKind::NotRunning, format!("NVML does not start: {error}")),
    };
    DriverFault { kind, reason }
}
