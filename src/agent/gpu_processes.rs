//! Reports whether the node's GPUs are in use, which makes the agent a witness of drains.

use std::{sync::Mutex, time::Duration};

use navarch_host::{Instant, lock};
use navarch_proto::api::{GpuMetrics, GpuProcesses, NodeCommand};
use tokio::sync::Notify;

use super::{repair::has_no_gpus, shared::Shared};

/// The maximum number of processes that a heartbeat names.
const MAX_NAMED: usize = 8;
/// The shortest interval between heartbeats that the leader can request.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// The state of the agent's reports of GPU processes.
#[derive(Default)]
pub(super) struct ProcessReports {
    /// Since when every heartbeat has shown no GPU utilization.
    idle_since: Mutex<Option<Instant>>,
    /// The interval between heartbeats while the leader needs recent reports.
    interval: Mutex<Option<Duration>>,
    /// Notified when the leader wants a report now.
    pub(super) wanted: Notify,
}

impl ProcessReports {
    /// Applies the interval in a heartbeat's response. A value of 0 ends the frequent reports.
    pub(super) fn set_interval(&self, interval_ms: u32) {
        let interval = Duration::from_millis(interval_ms.into()).max(MIN_INTERVAL);
        *lock(&self.interval) = (interval_ms > 0).then_some(interval);
    }

    pub(super) fn interval(&self) -> Option<Duration> {
        *lock(&self.interval)
    }

    /// Notes a sample, and returns for how long the GPUs have been idle. Unknown is not idle.
    fn idle_time(&self, gpus: &[GpuMetrics], now: Instant) -> Duration {
        let is_idle =
            |gpu: &GpuMetrics| gpu.known_utilization().is_some_and(|percent| percent <= 0.0);
        let mut since = lock(&self.idle_since);
        *since = (!gpus.is_empty() && gpus.iter().all(is_idle)).then(|| since.unwrap_or(now));
        since.map_or(Duration::ZERO, |since| now.since(since))
    }
}

/// Returns the report for a heartbeat with the sample `gpus`, or `None` if the agent is no witness.
/// `hangs` is whether the driver did not respond to the query for that sample.
pub(super) async fn report(
    shared: &Shared,
    gpus: &[GpuMetrics],
    hangs: bool,
) -> Option<GpuProcesses> {
    let source = shared.probe.source();
    if !source.sees_processes() {
        return None;
    }
    let idle_seconds = shared.process_reports.idle_time(gpus, shared.clock.now()).as_secs();
    let users = match source.driver_fault() {
        _ if shared.is_resetting_gpus() => Err("the agent has released the GPU driver".to_owned()),
        Some(_) if has_no_gpus(shared, &NodeCommand::default()) => Ok(None),
        Some(fault) => Err(fault.reason),
        // A second query of a driver that hangs would delay the heartbeat again.
        None if hangs => Err("the GPU driver does not respond".to_owned()),
        None => shared.probe.users().await.map_err(|error| error.to_string()),
    };
    Some(match users {
        Ok(users) => GpuProcesses {
            in_use: users.is_some(),
            processes: users.into_iter().flatten().take(MAX_NAMED).collect(),
            error: String::new(),
            idle_seconds,
        },
        Err(error) => GpuProcesses { error, ..GpuProcesses::default() },
    })
}
