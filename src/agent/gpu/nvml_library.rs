use std::{
    path::{Path, PathBuf},
    sync::{Arc, mpsc::sync_channel},
    time::Duration,
};

use navarch_host::{Instant, Mutex, MutexGuard};
use nvml_wrapper::{Nvml, error::NvmlError};

use super::{DriverFault, DriverFaultKind, GpuError, driver_files::DriverFiles};

/// Interval and number of polls while waiting for other threads to drop their NVML handles.
const RELEASE_POLL: (Duration, u32) = (Duration::from_millis(50), 80);

/// A releasable handle to NVML, which is loaded at run time. NVML keeps the GPUs open, and an open
/// GPU cannot be reset (nvidia-smi(1), `--gpu-reset`), so the handle must be released for a reset.
pub(super) struct NvmlLibrary {
    /// The host's root directory, if the agent runs in a container.
    pub(super) root: Option<PathBuf>,
    /// This mutex is never held during a driver call, because the driver may hang.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    nvml: Option<Arc<Nvml>>,
    /// The driver that was installed when NVML was loaded.
    files: Option<DriverFiles>,
    /// When the GPU Operator stopped the driver, if it has not run since.
    stopped_at: Option<Instant>,
    is_released: bool,
    /// Why the last attempt to load NVML failed, or why the driver has stopped since then.
    fault: Option<DriverFault>,
}

impl NvmlLibrary {
    /// Makes the first attempt to load NVML. [`Self::fault`] reports a failure.
    pub(super) fn load(root: Option<PathBuf>) -> Self {
        let library = Self { root, state: Mutex::default() };
        library.retry();
        library
    }

    /// Returns the NVML handle, reloading NVML if needed after a reset. After a failure, only
    /// [`Self::retry`] reloads it.
    pub(super) fn get(&self) -> Result<Arc<Nvml>, GpuError> {
        if self.fault().is_none() {
            self.retry();
        }
        let state = self.lock();
        match (&state.nvml, &state.fault) {
            (Some(nvml), _) => Ok(Arc::clone(nvml)),
            (None, Some(fault)) => Err(GpuError(fault.reason.clone())),
            (None, None) => Err(GpuError("the agent has released the GPU driver".to_owned())),
        }
    }

    /// Loads NVML, unless it is already loaded or has been released for a reset.
    pub(super) fn retry(&self) {
        let is_wanted = |state: &State| state.nvml.is_none() && !state.is_released;
        if !is_wanted(&self.lock()) {
            return;
        }
        let loaded = init(self.root.as_deref().unwrap_or(Path::new("/")));
        let mut state = self.lock();
        if !is_wanted(&state) {
            return;
        }
        match loaded {
            Ok((nvml, files)) => {
                if state.fault.take().is_some() {
                    tracing::info!("the GPU driver has become available");
                }
                state.nvml = Some(Arc::new(nvml));
                (state.files, state.stopped_at) = (files, None);
            }
            Err(fault) => state.set_fault(fault),
        }
    }

    /// Returns why the driver is not running, or `None` if there is no fault.
    pub(super) fn fault(&self) -> Option<DriverFault> {
        self.lock().fault.clone()
    }

    /// Converts an NVML error. If the error shows that the driver has stopped, also closes NVML so
    /// that it can be reloaded.
    pub(super) fn failed(&self, what: &str, error: &NvmlError) -> GpuError {
        if matches!(
            error,
            NvmlError::DriverNotLoaded | NvmlError::LibRmVersionMismatch | NvmlError::Uninitialized
        ) {
            self.close(fault_of(error));
        }
        GpuError(format!("NVML could not {what}: {error}"))
    }

    /// Closes NVML if the GPU Operator is about to unload the driver.
    pub(super) fn close_if_changing(&self, now: Instant) {
        let files = self.lock().files.clone();
        if files.is_some_and(|files| files.is_changing()) {
            self.lock().stopped_at = Some(now);
            self.close(changing());
        }
    }

    pub(super) fn stopped_at(&self) -> Option<Instant> {
        self.lock().stopped_at
    }

    fn close(&self, fault: DriverFault) {
        let mut state = self.lock();
        let closed = state.nvml.take();
        state.set_fault(fault);
        drop(state);
        drop(closed);
    }

    /// Returns whether `nvml` is still the current handle. The caller must drop a stale handle.
    pub(super) fn is_current(&self, nvml: &Arc<Nvml>) -> bool {
        self.lock().nvml.as_ref().is_some_and(|current| Arc::ptr_eq(current, nvml))
    }

    /// Releases NVML and waits up to 4 seconds for other threads to drop their handles.
    pub(super) fn release(&self) {
        let held = {
            let mut state = self.lock();
            state.is_released = true;
            state.nvml.take()
        };
        // A receive timeout on an unused channel serves as a sleep that needs no async runtime.
        let (_sender, pause) = sync_channel::<()>(0);
        for _ in 0..RELEASE_POLL.1 {
            if held.as_ref().is_none_or(|nvml| Arc::strong_count(nvml) == 1) {
                return;
            }
            let _ = pause.recv_timeout(RELEASE_POLL.0);
        }
        tracing::warn!("a GPU driver call is still in progress and may block the GPU reset");
    }

    /// Allows NVML to be reloaded on its next use.
    pub(super) fn resume(&self) {
        self.lock().is_released = false;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Records a driver fault. It is logged only if it differs from the previous one.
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

fn changing() -> DriverFault {
    let reason = "the GPU Operator's driver container is not ready".to_owned();
    DriverFault { kind: DriverFaultKind::NotRunning, reason }
}

fn init(root: &Path) -> Result<(Nvml, Option<DriverFiles>), DriverFault> {
    let files = DriverFiles::find(root);
    if files.as_ref().is_some_and(DriverFiles::is_changing) {
        return Err(changing());
    }
    let loaded = match Nvml::init() {
        // The unversioned library name comes with development packages, so production machines may
        // lack it.
        Err(first) => match Nvml::builder().lib_path("libnvidia-ml.so.1".as_ref()).init() {
            Err(NvmlError::LibloadingError(_))
                if !matches!(first, NvmlError::LibloadingError(_)) =>
            {
                Err(first)
            }
            second => second,
        },
        loaded => loaded,
    };
    let loaded = match (loaded, &files) {
        (Err(NvmlError::LibloadingError(_)), Some(files)) => {
            Nvml::builder().lib_path(files.library.as_os_str()).init()
        }
        (loaded, _) => loaded,
    };
    let nvml = loaded.map_err(|error| fault_of(&error))?;
    if matches!(nvml.device_count(), Ok(0)) {
        let reason = "NVML starts, but finds no GPU".to_owned();
        return Err(DriverFault { kind: DriverFaultKind::NotRunning, reason });
    }
    Ok((nvml, files))
}

fn fault_of(error: &NvmlError) -> DriverFault {
    let (kind, reason) = match error {
        NvmlError::LibloadingError(cause) => {
            (DriverFaultKind::NotInstalled, load_failure(&cause.to_string()))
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

/// Adds the message of dlerror(3), unless it only says that there is no such library.
fn load_failure(cause: &str) -> String {
    const FAILURE: &str = "NVML (libnvidia-ml.so.1) cannot be loaded";
    let is_missing = cause.starts_with("libnvidia-ml.so") && cause.contains("No such file");
    if is_missing { FAILURE.to_owned() } else { format!("{FAILURE}: {cause}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn library_that_cannot_be_loaded_is_named_with_the_cause() {
        let reason = |path: &Path| {
            fault_of(&Nvml::builder().lib_path(path.as_os_str()).init().unwrap_err()).reason
        };
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("libnvidia-ml.so.1");
        std::fs::write(&path, "truncated").unwrap();
        assert!(reason(&path).contains(&format!("loaded: {}: ", path.display())));
        assert!(reason(Path::new("libnvidia-ml.so.none")).ends_with("cannot be loaded"));
    }
}
