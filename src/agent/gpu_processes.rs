//! Reports whether the node's GPUs are in use, which makes the agent a witness of drains.

use navarch_proto::api::{GpuMetrics, GpuProcesses, NodeCommand};

use super::{closed_driver, repair::has_no_gpus, shared::Shared};

/// The maximum number of processes that a heartbeat names.
const MAX_NAMED: usize = 8;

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
    // The GPUs in the sample do not show that unread ones are idle.
    let gpus = if shared.probe.unread().is_some() { &[] } else { gpus };
    let idle_seconds = shared.process_reports.idle_time(gpus, shared.clock.now()).as_secs();
    let users = match source.driver_fault() {
        _ if shared.is_resetting_gpus() => Err("the agent has released the GPU driver".to_owned()),
        _ if shared.closed_driver.is_closed() => {
            closed_driver::processes(shared).await.map_err(|error| error.to_string())
        }
        Some(_) if has_no_gpus(shared, &NodeCommand::default()) => Ok(None),
        Some(_)
            if shared.probe.bus().needs_no_driver()
                && let Some(gpus) = shared.probe.unread() =>
        {
            Err(gpus.reason)
        }
        Some(fault) => Err(fault.reason),
        // A second query of a driver that hangs would delay the heartbeat again.
        None if hangs => Err("the GPU driver does not respond".to_owned()),
        None => shared.probe.users().await.map_err(|error| error.to_string()),
    };
    let by_gpu = match &users {
        Ok(Some(_)) => shared.probe.processes_by_gpu().await,
        Ok(None) => Some(Vec::new()),
        Err(_) => None,
    };
    let mut known = shared.process_reports.uses.lock();
    let is_complete = known.record(by_gpu, &shared.config.proc_dir, shared.clock.wall_ms());
    let is_asked = shared.process_reports.interval().is_some();
    let uses = if is_asked { known.all() } else { Vec::new() };
    let report =
        GpuProcesses { uses, has_uses: is_asked && is_complete, ..GpuProcesses::default() };
    Some(match users {
        Ok(users) => GpuProcesses {
            in_use: users.is_some(),
            processes: users.into_iter().flatten().take(MAX_NAMED).collect(),
            idle_seconds,
            ..report
        },
        Err(error) => GpuProcesses { error, ..report },
    })
}
