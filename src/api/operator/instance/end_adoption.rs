use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{
    Drain, EventKind, FleetState, IncidentClass, LogTime, Mode, Node, Operation, SchedulingState,
    Step, limits::REPAIR_HOLDS_MS,
};
use navarch_proto::{
    api::{EndAdoptionRequest, EndAdoptionResponse, ListIncidentsRequest},
    fleet::{EndAdoption, proposal::Kind},
};
use navarch_util::one_line;
use tonic::Status;

use super::adopt_mode::unknown_agents;
use crate::{
    call::{Answer, Api, Call},
    durations::relative,
};

/// The name of the controller that lists the providers' machines after a snapshot restore.
const ADOPTER: &str = "adopter";
/// The maximum number of entries in each list of the response.
const MAX_LINES: usize = 1_000;

/// Ends adopt mode, the pause in launches and terminations after a snapshot restore. A dry run only
/// reports the consequences.
pub(crate) async fn end_adoption(
    call: Call,
    request: EndAdoptionRequest,
) -> Result<Answer<EndAdoptionResponse>, Status> {
    let view = call.api.store.view();
    let mut message = forecast(&call.api, &view.fleet);
    if request.dry_run {
        return match view.fleet.adoption() {
            Some(_) => Ok(Answer { message, index: view.index }),
            None => Err(Status::failed_precondition(
                "the fleet is not in adopt mode (the mode that follows a snapshot restore), so \
                 there is nothing to end",
            )),
        };
    }
    // The safety checks apply only while adopt mode (the pause after a restore) is active. If it
    // has ended, the request is still proposed, because it may be a retry of the request that ended
    // it.
    if view.fleet.adoption().is_some() && !message.objections.is_empty() && !request.force {
        return Err(Status::failed_precondition(format!(
            "adopt mode (the pause after a snapshot restore) should not end yet: {}; resolve \
             this, or end it anyway with --force",
            message.objections.join("; ")
        )));
    }
    let author = call.operator_once("EndAdoption", &request);
    let committed = call.propose(Kind::EndAdoption(EndAdoption {}), &author).await?;
    message.ended = true;
    Ok(Answer { message, index: committed.index })
}

fn forecast(api: &Api, fleet: &FleetState) -> EndAdoptionResponse {
    let mut message = navarch_analysis::forecast(fleet);
    (message.unknown_agents, message.unknown_agent_ids) = unknown_agents(api, fleet);
    let silent =
        fleet.nodes().filter(|node| !node.is_gone() && api.liveness.of(node.number).seen_ms == 0);
    message.silent_nodes = silent.map(|node| node.id.to_string()).collect();
    message.objections = objections(api);
    let unconfirmed = fleet.tracked_nodes().filter(|node| node.is_unconfirmed());
    let running: Vec<&Node> = unconfirmed
        .map(|node| &**node)
        .filter(|node| api.liveness.of(node.number).seen_ms > 0)
        .collect();
    message.objections.extend(restored_faults(fleet, &running));
    message.unconfirmed_nodes = running.iter().map(|node| node.id.to_string()).collect();
    message.uncordons = uncordons(fleet);
    let now = api.store.log_time();
    message.disruptions = fleet.nodes().filter_map(|node| disruption(fleet, node, now)).collect();
    let EndAdoptionResponse {
        terminations,
        unregistered,
        silent_nodes,
        disruptions,
        unconfirmed_nodes,
        uncordons,
        ..
    } = &mut message;
    [terminations, unregistered, silent_nodes, disruptions, unconfirmed_nodes, uncordons]
        .into_iter()
        .for_each(truncate_lines);
    if let Some(at) = fleet.adoption().map(|adoption| adoption.snapshot_at) {
        message.snapshot_time = Some(at.to_timestamp());
        message.recently_faulty_nodes = recently_faulty(fleet, at, now);
    }
    message
}

/// Objects to the repair of faults that only the snapshot shows. A scheduler's cordon would show that
/// such a fault has lasted, so the adopter judges the nodes that have one.
pub(crate) fn restored_faults(fleet: &FleetState, unconfirmed: &[&Node]) -> Option<String> {
    let is_doubtful = |node: &&&Node| {
        !fleet.has_scheduler(node)
            && node.shows_snapshot()
            && node.maintenance_since().is_none()
            && fleet.mode_of(node) == Mode::Repair
            && node.faults().any(|fault| fault.event.is_some())
    };
    let nodes: Vec<_> = unconfirmed.iter().filter(is_doubtful).map(|node| &node.id).collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "Navarch would repair faults from the snapshot, although the agents cannot report \
             whether that was done since: {}; run `navarch uncordon NODE --clear-faults` for a \
             repaired node, and `navarch cordon NODE` for any other",
            navarch_fleet::some_of(nodes, 20)
        )
    })
}

/// Returns the nodes whose uncordon a webhook gets once adopt mode ends.
fn uncordons(fleet: &FleetState) -> Vec<String> {
    let mut ids = BTreeSet::new();
    for event in fleet.events_since(0, usize::MAX) {
        if event.kind == EventKind::AdoptionBegun.as_str() {
            ids.clear();
        } else if event.kind == EventKind::NodeUncordoned.as_str() {
            ids.extend(event.subject.strip_prefix("node/"));
        }
    }
    let nodes = ids.into_iter().filter_map(|id| fleet.node(id));
    let nodes = nodes
        .filter(|node| node.scheduling_state == SchedulingState::Active && fleet.has_webhook(node));
    nodes.map(|node| node.id.to_string()).collect()
}

/// Describes the usable nodes whose last repair had not lasted a week at the time of the snapshot.
pub(crate) fn recently_faulty(
    fleet: &FleetState,
    snapshot_at: LogTime,
    now: LogTime,
) -> Vec<String> {
    let filter = ListIncidentsRequest {
        class: IncidentClass::Hardware.to_string(),
        since: Some(snapshot_at.minus_ms(REPAIR_HOLDS_MS).to_timestamp()),
        ..ListIncidentsRequest::default()
    };
    let ids = fleet.find_incidents(&filter, usize::MAX).into_iter().rev();
    let latest: BTreeMap<_, _> = ids
        .filter_map(|id| fleet.incident(id, now))
        .map(|one| (one.node_id.clone(), one))
        .collect();
    let is_usable = |id: &str| {
        let node = fleet.node(id).filter(|node| !node.is_gone());
        // The agent of a confirmed node has said whether the fault returned.
        let is_unknown = |node: &Node| {
            node.is_unconfirmed() || fleet.adoption().is_none() || !fleet.records_machines()
        };
        node.is_some_and(|node| {
            is_unknown(node) && !node.state(fleet.is_in_outage(node)).is_out_of_service()
        })
    };
    let usable = latest.values().filter(|one| is_usable(&one.node_id));
    let mut lines = usable
        .map(|one| one_line(&format!("{}: {} ({})", one.node_id, one.fault, one.id)))
        .collect();
    truncate_lines(&mut lines);
    lines
}

/// Describes a drain or repair that can kill the node's jobs once adopt mode (the pause after a
/// restore) ends. A drain's deadline keeps running in that mode, although the workload scheduler is
/// not notified of the drain.
pub(crate) fn disruption(fleet: &FleetState, node: &Node, now: LogTime) -> Option<String> {
    if let SchedulingState::Draining(Drain { deadline: Some(at), drained: false, .. }) =
        node.scheduling_state
    {
        let is = if at <= now { "was" } else { "is" };
        return Some(format!("{}: the deadline of its drain {is} {}", node.id, relative(at, now)));
    }
    let operation = node
        .operation()
        .filter(|one| one.goal.ends_work() && fleet.mode_of(node) == Mode::Repair)
        .filter(|one| {
            one.cause != navarch_fleet::Cause::Fault || node.maintenance_since().is_none()
        })?;
    let Operation { id, cause, goal, .. } = operation;
    (*goal != Step::Terminate).then(|| format!("{}: {goal} by operation {id} ({cause})", node.id))
}

/// Returns the reasons not to end adopt mode (the pause after a snapshot restore). Until the
/// machines of every provider have been listed, unknown machines could keep running and incur cost.
fn objections(api: &Api) -> Vec<String> {
    let reports = (api.reports)();
    match reports.iter().find(|report| report.controller == ADOPTER) {
        None => vec!["the current leader has not listed the providers' machines yet".to_owned()],
        Some(report) if report.failed > 0 => vec![report.last_error.clone()],
        Some(_) => Vec::new(),
    }
}

fn truncate_lines(lines: &mut Vec<String>) {
    let more = lines.len().saturating_sub(MAX_LINES);
    if more > 0 {
        lines.truncate(MAX_LINES);
        lines.push(format!("and {more} more"));
    }
}
