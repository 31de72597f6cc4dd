use navarch_fleet::{FleetState, LogTime, Node};
use navarch_host::planted::{self, Bug};
use navarch_proto::{
    api::{GpuProcesses, HeartbeatRequest, HeartbeatResponse},
    fleet::{ClearLost, proposal::Kind},
    timestamp::to_unix_ms,
};
use navarch_store::liveness::interval_hint_ms;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::{memos, poll_commands::deliverable, unchanged_reports::health_version};
use crate::{
    auth::principal::agent_author,
    call::{Answer, Call, register_after, require_node_id},
};

/// The interval between the heartbeats of a node whose GPU processes the leader needs to know.
const REPORT_INTERVAL_MS: u64 = 2_000;
/// The maximum number of processes, and of characters in each text, that are kept of a heartbeat.
const KEPT: (usize, usize) = (8, 200);

/// Records a node's heartbeat in memory. Writes to the Raft log only if the node was marked as
/// lost.
pub(crate) async fn heartbeat(
    call: Call,
    mut request: HeartbeatRequest,
) -> Result<Answer<HeartbeatResponse>, Status> {
    require_node_id(&request.node_id)?;
    let view = call.api.store.view();
    let Some(node) = view.fleet.node(&request.node_id) else {
        return Err(unknown_node(&call, &view.fleet, &request.node_id));
    };
    let now_ms = match &request.timestamp {
        Some(own) if planted::is(Bug::NodeClockExpiry) => to_unix_ms(own),
        _ => call.api.store.log_time_ms(),
    };
    let hint_ms = interval_hint_ms(view.fleet.settings(), view.fleet.node_count());
    let (knows_one, metrics) = (call.context.knows_one_replica, request.metrics.as_ref());
    let registration = require_complete_registration(&call, &view.fleet, node, &request);
    let previous_ms = || call.api.liveness.of(node.number).told_interval_ms;
    let next_ms = assigned_interval_ms(hint_ms, registration.is_err(), previous_ms);
    call.api.liveness.record_heartbeat_from(node.number, knows_one, now_ms, metrics, next_ms);
    let is_asked = request.gpu_processes.is_some() && view.fleet.asks_agent(node);
    let at = LogTime::from_ms(now_ms);
    if let Some(processes) = request.gpu_processes.take() {
        call.api.liveness.witnesses().record_processes(node.number, bounded(processes), at);
    } else {
        let gpus = request.metrics.as_ref().map_or(&[][..], |metrics| &metrics.gpu_metrics);
        call.api.liveness.record_utilization(&view.fleet, node, gpus, at);
    }
    if let Some(metrics) = &request.metrics {
        call.api.metrics.gpus.note(node.number, now_ms, metrics);
    }
    if let Some(own) = request.timestamp.as_ref().filter(|_| node.machine_facts().next().is_some())
    {
        let times = (to_unix_ms(own), call.api.clock().wall_ms());
        let rule = super::machine_checks::clock_rule(&view.fleet, node);
        call.api.clock_skews.note(&request.node_id, times, rule);
    }
    registration?;
    let index = record_return(&call, &view.fleet, node, now_ms).await?.unwrap_or(view.index);
    let is_balanced = call.context.address_count == 1 && !knows_one;
    let closes_driver = view.fleet.closes_driver(node);
    let message = HeartbeatResponse {
        closes_driver,
        acknowledged: true,
        wants_report: node.is_unconfirmed(),
        next_interval_ms: hint_ms,
        // An agent that has closed the driver has to learn soon that the drain is over.
        report_interval_ms: match is_asked || (closes_driver && node.reports_gpu_processes()) {
            true => report_interval_ms(&view.fleet),
            false => 0,
        },
        health_version: match call.context.address_count {
            0 => 0,
            1.. => health_version(&call.api, &view.fleet, node),
        },
        reconnect: is_balanced && call.api.rebalancer.note(call.context.forwarded_by),
        has_commands: call.context.address_count > 0
            && deliverable(&view.fleet, node.id.as_str()).next().is_some(),
        wanted_evidence: view.fleet.wanted_evidence(node, call.now()),
    };
    Ok(Answer { message, index })
}

/// Logs a heartbeat that ends a loss or confirms the node, and returns the index of the last entry.
async fn record_return(
    call: &Call,
    fleet: &FleetState,
    node: &Node,
    seen_ms: u64,
) -> Result<Option<u64>, Status> {
    let found = node
        .is_lost()
        .then(|| Kind::ClearLost(ClearLost { node_id: node.id.to_string(), seen_ms }));
    let mut index = None;
    for kind in found.into_iter().chain(memos::after_heartbeat(fleet, node)) {
        index = Some(call.propose(kind, &agent_author(node.id.as_str())).await?.index);
    }
    Ok(index)
}

/// Returns the error on which agents register again. Go daemons never do, so after a
/// snapshot restore their IDs are recorded and shown in `navarch status`.
fn unknown_node(call: &Call, fleet: &FleetState, id: &str) -> Status {
    if fleet.adoption().is_some() {
        call.api.liveness.record_unregistered(id);
    }
    let rate = fleet.settings().max_registrations_per_second;
    let wait = call.api.dispatch.registration_limiter.turn(id, call.api.clock().now(), rate);
    register_after(id, wait)
}

/// Returns the longest interval that the agent may use after this heartbeat. A refusal carries no
/// interval, so the agent keeps its previous one.
fn assigned_interval_ms(hint_ms: u32, is_refused: bool, previous_ms: impl Fn() -> u32) -> u32 {
    if is_refused { hint_ms.max(previous_ms()) } else { hint_ms }
}

fn bounded(mut report: GpuProcesses) -> GpuProcesses {
    let cut = |text: &str| text.chars().filter(|one| !one.is_control()).take(KEPT.1).collect();
    report.processes.truncate(KEPT.0);
    report.processes.shrink_to_fit();
    report.processes.iter_mut().for_each(|process| process.name = cut(&process.name));
    GpuProcesses { error: cut(&report.error), ..report }
}

/// Returns the interval between reports, increased so that even the drain of a whole fleet keeps the
/// heartbeats within their rate limit.
fn report_interval_ms(fleet: &FleetState) -> u32 {
    let rate = u64::from(fleet.settings().max_heartbeats_per_second.max(1));
    let stretched = (fleet.node_count() as u64).saturating_mul(1_000).div_ceil(rate);
    u32::try_from(stretched.max(REPORT_INTERVAL_MS)).unwrap_or(u32::MAX)
}

/// Fails with `not_found` if the agent must register again to supply what an earlier release
/// did not store. Go daemons have nothing to supply, and report no address count.
fn require_complete_registration(
    call: &Call,
    fleet: &FleetState,
    node: &Node,
    request: &HeartbeatRequest,
) -> Result<(), Status> {
    if call.context.address_count == 0 {
        return Ok(());
    }
    let (incomplete, now_ms) =
        (&call.api.dispatch.incomplete_registrations, call.api.store.log_time_ms());
    let metrics = request.metrics.as_ref();
    let mut delay = incomplete
        .request_boot_id(fleet, node, now_ms)
        .or_else(|| incomplete.request(fleet, node, metrics, now_ms));
    if delay.is_none() && request.has_unstored_gpu_identity {
        delay = incomplete.request_gpu_identity(fleet, node, metrics, now_ms);
    }
    let Some(delay) = delay else { return Ok(()) };
    let message = format!(
        "node {} registered before the replica group could store all of its details; register \
         it again",
        node.id
    );
    let details = ErrorDetails::with_retry_info(Some(delay));
    Err(Status::with_error_details(Code::NotFound, message, details))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_heartbeat_does_not_shorten_the_assigned_interval() {
        assert_eq!(assigned_interval_ms(2_000, true, || 30_000), 30_000);
        assert_eq!(assigned_interval_ms(2_000, true, || 0), 2_000);
        assert_eq!(assigned_interval_ms(2_000, false, || 30_000), 2_000);
    }
}
