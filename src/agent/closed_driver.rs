//! Closes the GPU driver while an operator has the node drained, so that it can be unloaded.

use std::{
    fs,
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
};

use navarch_agent_protocol::{driver_report::DRIVER_CLOSED, machine_checks::result};
use navarch_host::FileLimit;
use navarch_proto::api::{GpuProcess, HealthCheckResult, HealthStatus};
use tokio::sync::{Mutex, MutexGuard};

use super::{gpu::GpuError, shared::Shared};

/// What the checks of the GPUs say while the driver is closed.
pub(super) const MESSAGE: &str =
    "the agent has closed the GPU driver for the drain, and has not checked it since";

#[derive(Default)]
pub(super) struct ClosedDriver {
    is_wanted: AtomicBool,
    is_closed: AtomicBool,
    /// The fewest users that the kernel module has had since the driver was closed, if sysfs shows them.
    /// The holder of the lock may open and close the driver.
    least_users: Mutex<Option<u32>>,
}

impl ClosedDriver {
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }
}

/// Returns the result that keeps the node out of service until the driver has been checked again.
pub(super) fn note() -> HealthCheckResult {
    result(DRIVER_CLOSED, "", HealthStatus::Unknown, MESSAGE)
}

/// Takes the leader's wish from the response to a heartbeat. The next health checks follow it.
pub(super) fn request(shared: &Shared, closes: bool) {
    let (own, source) = (&shared.closed_driver, shared.probe.source());
    let is_wanted = closes && source.name() == "nvml" && source.driver_fault().is_none();
    own.is_wanted.store(is_wanted, Ordering::Release);
    if is_wanted != own.is_closed() {
        shared.check_requests.request();
    }
}

/// Opens the driver before the health checks, if it should be open.
pub(super) async fn before_checks(shared: &Shared) {
    let own = &shared.closed_driver;
    if own.is_closed() && !own.is_wanted.load(Ordering::Acquire) {
        drop(keep_open(shared).await);
    }
}

/// Closes the driver after the health checks, which therefore have seen it at least once.
pub(super) async fn after_checks(shared: &Shared) {
    let own = &shared.closed_driver;
    let is_due = own.is_wanted.load(Ordering::Acquire) && !own.is_closed();
    let Some(mut least_users) = own.least_users.try_lock().ok().filter(|_| is_due) else { return };
    own.is_closed.store(true, Ordering::Release);
    close(shared).await;
    *least_users = shared.probe.sys_dir().and_then(|sys| users(sys, "nvidia"));
    shared.check_requests.request();
}

/// Opens the driver, and keeps it from being closed while the result lives.
pub(super) async fn keep_open(shared: &Shared) -> MutexGuard<'_, Option<u32>> {
    let own = &shared.closed_driver;
    let guard = own.least_users.lock().await;
    own.is_wanted.store(false, Ordering::Release);
    if own.is_closed() {
        shared.probe.source().resume();
        own.is_closed.store(false, Ordering::Release);
        shared.machine.iter().for_each(crate::machine::Monitor::inspect_again);
    }
    guard
}

/// Lists the processes on the GPUs while the driver is closed. The driver is opened, briefly, only if
/// the kernel's counts of its users leave a doubt.
pub(super) async fn processes(shared: &Shared) -> Result<Option<Vec<GpuProcess>>, GpuError> {
    let own = &shared.closed_driver;
    let least_users = own.least_users.try_lock().ok().filter(|_| own.is_closed());
    let Some(mut least_users) = least_users else {
        return Err(GpuError("the agent has released the GPU driver".to_owned()));
    };
    if let Some((least, sys)) = least_users.as_mut().zip(shared.probe.sys_dir()) {
        // Every CUDA process uses the second module. A module that is not loaded has no users.
        let [all, cuda] = ["nvidia", "nvidia_uvm"].map(|module| users(sys, module).unwrap_or(0));
        *least = all.min(*least);
        if cuda == 0 && all == *least {
            return Ok(None);
        }
    }
    shared.probe.source().resume();
    let processes = shared.probe.users().await;
    close(shared).await;
    processes
}

async fn close(shared: &Shared) {
    if let Err(error) = shared.probe.release().await {
        tracing::warn!(%error, "failed to close the agent's NVML handle, which keeps the driver loaded");
    }
}

/// Returns how often processes have a kernel module open, or `None` if it is not loaded. Its reference
/// count includes the modules that depend on it. Source: `Documentation/ABI/stable/sysfs-module`.
fn users(sys: &Path, module: &str) -> Option<u32> {
    let folder = sys.join("module").join(module);
    let count: u32 =
        FileLimit::DEFAULT.read_text(folder.join("refcnt")).ok()?.trim().parse().ok()?;
    let holders = fs::read_dir(folder.join("holders")).map_or(0, Iterator::count);
    Some(count.saturating_sub(u32::try_from(holders).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_that_depend_on_the_driver_are_not_its_users() {
        let sys = tempfile::tempdir().unwrap();
        assert_eq!(users(sys.path(), "nvidia"), None);
        fs::create_dir_all(sys.path().join("module/nvidia/holders/nvidia_uvm")).unwrap();
        fs::write(sys.path().join("module/nvidia/refcnt"), "3\n").unwrap();
        assert_eq!(users(sys.path(), "nvidia"), Some(2));
    }
}
