//! Evaluates the state of a node's GPU driver. A node that should have GPUs accepts no workloads
//! while its driver is down, and returns to service when the driver recovers. The evaluation
//! happens before the health report is proposed to the Raft log, so it also works while some
//! replicas run an earlier release.

use navarch_agent_protocol::driver_report::{DRIVER_GRACE, DriverReport};
use navarch_fleet::{
    Drain, EARLIER_GPUS_LABEL, Feature, FleetState, GPU_DRIVER_CHECK, InstanceState, LogTime, Node,
    SchedulingState, limits::MAX_LABELS,
};
use navarch_proto::{
    api::{HealthCheckResult, HealthStatus, RegisterNodeRequest},
    fleet::UncordonNode,
};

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
pub(super) fn evaluate(
    fleet: &FleetState,
    node: &Node,
    results: &mut Vec<HealthCheckResult>,
    now: LogTime,
) {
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
    if !fleet.supports(Feature::GpuDriverFault) && grace_ends(node).is_some_and(|end| now < end) {
        // During the GPU driver's grace period, only the other failed checks stay in the health
        // report. If that leaves the report empty, it neither triggers a repair nor resets the
        // count of consecutive failures.
        results.retain(|result| result.status() == HealthStatus::Unhealthy);
        return;
    }
    let status = if down.is_booting { HealthStatus::Degraded } else { HealthStatus::Unhealthy };
    let result = HealthCheckResult {
        check_name: GPU_DRIVER_CHECK.to_owned(),
        status: status.into(),
        message: down.message(expected),
        ..HealthCheckResult::default()
    };
    results.insert(0, result);
}

/// Returns the end of the grace period during which repeated reports of a failed GPU driver are
/// ignored. Returns `None` unless the driver is the node's only fault.
pub(crate) fn grace_ends(node: &Node) -> Option<LogTime> {
    let since = node.health.latched_at.filter(|_| node.health.is_only_gpu_driver())?;
    Some(since.plus_ms(DRIVER_GRACE.as_secs() * 1_000))
}

/// Returns a proposal that clears a node's unhealthy status if its GPU driver has recovered. From
/// feature level 2, the state machine clears the status itself, and also applies the grace period.
pub(super) fn recovery(
    fleet: &FleetState,
    node_id: &str,
    results: &[HealthCheckResult],
) -> Option<UncordonNode> {
    let node = fleet.node(node_id).filter(|node| {
        !fleet.supports(Feature::GpuDriverFault) && node.health.is_only_gpu_driver()
    })?;
    let runs = results.iter().find_map(DriverReport::of) == Some(DriverReport::Running);
    // Returning the node to service would also cancel a pending preflight check or a drain that the
    // driver fault did not cause, so a node with either stays unhealthy.
    let is_free = match node.administrative {
        SchedulingState::Active | SchedulingState::Cordoned => !node.awaits_preflight,
        SchedulingState::Draining(Drain { for_verdict, .. }) => for_verdict,
        SchedulingState::Terminated => false,
    };
    // A machine that was reported for host repair does not return to service, because the provider
    // stops it even if its GPU driver recovers.
    let stays = fleet.instance_of(node).is_none_or(|one| one.state == InstanceState::Running)
        && !fleet.open_commands_of(node_id).any(|command| command.is_host_repair());
    (runs && node.gpu_count > 0 && is_free && stays).then(|| UncordonNode {
        node_id: node_id.to_owned(),
        reason: format!("the GPU driver is running, with {} GPUs", node.gpu_count),
        keep_cordon: true,
        ..UncordonNode::default()
    })
}

#[cfg(test)]
#[path = "gpu_driver_test.rs"]
mod tests;
