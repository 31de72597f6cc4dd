//! Evaluates the state of a node's GPU driver. A node that should have GPUs accepts no workloads
//! while its driver is down, and returns to service when the driver recovers.

use navarch_agent_protocol::driver_report::DriverReport;
use navarch_fleet::{EARLIER_GPUS_LABEL, FleetState, GPU_DRIVER_CHECK, Node, limits::MAX_LABELS};
use navarch_proto::api::{HealthCheckResult, HealthStatus, RegisterNodeRequest};

/// Keeps the earlier GPU count of a node that registers without GPUs, because the registration
/// replaces its inventory.
pub(super) fn keep_earlier_count(known: Option<&Node>, request: &mut RegisterNodeRequest) {
    let node = known.filter(|node| !node.is_gone());
    let earlier = node.filter(|_| request.gpus.is_empty()).map_or(0, |node| node.last_known_gpus());
    if let Some(metadata) = &mut request.metadata
        && earlier > 0
        && metadata.labels.len() < MAX_LABELS
    {
        metadata.labels.insert(EARLIER_GPUS_LABEL.to_owned(), earlier.to_string());
    }
}

/// Replaces the results of checks that found no driver with one `gpu-driver` result, if the node
/// should have GPUs.
pub(super) fn evaluate(fleet: &FleetState, node: &Node, results: &mut Vec<HealthCheckResult>) {
    let Some(DriverReport::Down(down)) = results.iter().find_map(DriverReport::of) else { return };
    // If the driver library is not installed, the provider's GPU count is ignored, because the
    // agent may run in a container that was given no GPUs.
    let by_group =
        if down.is_installed { fleet.expected_gpus(node) } else { node.last_known_gpus() };
    let expected = if down.expected_gpus > 0 { down.expected_gpus } else { by_group as usize };
    if expected == 0 {
        return;
    }
    results.retain(|result| DriverReport::of(result).is_none());
    let status = if down.is_booting { HealthStatus::Degraded } else { HealthStatus::Unhealthy };
    let result = HealthCheckResult {
        check_name: GPU_DRIVER_CHECK.to_owned(),
        status: status.into(),
        message: down.message(expected),
        ..HealthCheckResult::default()
    };
    results.insert(0, result);
}

#[cfg(test)]
#[path = "gpu_driver_test.rs"]
mod tests;
