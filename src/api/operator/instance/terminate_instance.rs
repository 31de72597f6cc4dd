use navarch_analysis::{clear_for_operator, instance_info};
use navarch_fleet::{FleetState, Instance, LogTime, SchedulingState};
use navarch_proto::{
    api::{
        JobRecord, TerminateInstanceRequest, TerminateInstanceResponse, TerminateOrphansRequest,
        TerminateOrphansResponse,
    },
    fleet::{TerminateInstance, Witness, proposal::Kind},
};
use navarch_store::liveness::Liveness;
use tonic::Status;

use crate::{
    agent::require_instance,
    call::{Answer, Call},
};

/// Terminates an instance. Unless forced, fails if its node may still be running work.
pub(crate) async fn terminate_instance(
    call: Call,
    request: TerminateInstanceRequest,
) -> Result<Answer<TerminateInstanceResponse>, Status> {
    let author = call.operator_once("TerminateInstance", &request);
    let fleet = call.api.store.view().fleet;
    let instance = require_instance(&fleet, &request.instance_id)?;
    let (witness, jobs) = evidence(&fleet, &call.api.liveness, instance, &request, call.now())?;
    let instance_id = instance.id.to_string();
    let terminate = TerminateInstance {
        instance_id: instance_id.clone(),
        reason: if request.reason.is_empty() {
            "requested by an operator".to_owned()
        } else {
            request.reason
        },
        instance_revision: 0,
        witness: witness.into(),
        jobs,
        deadline_ms: match request.deadline_ms {
            ms @ 1.. if fleet.records_machines() => call.now().plus_ms(ms).as_ms(),
            _ => 0,
        },
    };
    let committed = call.propose(Kind::TerminateInstance(terminate), &author).await?;
    let fleet = call.api.store.view().fleet;
    let instance = fleet.instance(&instance_id).map(|instance| instance_info(&fleet, instance));
    Ok(Answer { message: TerminateInstanceResponse { instance }, index: committed.index })
}

/// Approves the termination of orphaned machines (tagged for this cluster, but without an instance
/// record), which the leader suspends if it finds too many. The orphans controller then drains and
/// terminates them, and names the caller in the events.
pub(crate) async fn terminate_orphans(
    call: Call,
    request: TerminateOrphansRequest,
) -> Result<Answer<TerminateOrphansResponse>, Status> {
    let index = call.view().await?.index;
    let actor = call.operator_once("TerminateOrphans", &request).actor;
    let held = call.api.liveness.held_orphans();
    let orphans = match (request.dry_run, request.reason.as_str()) {
        (true, _) => held.all(),
        (false, "") => held.release(&format!("released by {actor}")),
        (false, reason) => held.release(&format!("released by {actor}: {reason}")),
    };
    Ok(Answer { message: TerminateOrphansResponse { orphans }, index })
}

/// Checks that a termination ends no work that the request does not permit ending. Returns what the
/// node's witnesses say, and the jobs that end.
pub(crate) fn evidence(
    fleet: &FleetState,
    liveness: &Liveness,
    instance: &Instance,
    request: &TerminateInstanceRequest,
    now: LogTime,
) -> Result<(Witness, Vec<JobRecord>), Status> {
    let node = fleet.node_of_instance(instance.id.as_str()).filter(|node| !node.is_gone());
    // An instance that is already terminating is not checked, so that a retried request succeeds.
    let Some(node) = node.filter(|_| instance.is_live() || request.force) else {
        return Ok((Witness::Unspecified, Vec::new()));
    };
    let (id, seen) = (&node.id, liveness.observe(fleet, node, now));
    if request.force {
        return Ok((Witness::Busy, seen.occupancy.jobs().to_vec()));
    }
    let is_drained = matches!(
        node.scheduling_state,
        SchedulingState::Draining(drain) if drain.drained || request.after_deadline
    );
    if !is_drained {
        return Err(Status::failed_precondition(format!(
            "node {id} on instance {} is not drained and may have work; drain it first, or force the termination",
            instance.id
        )));
    }
    match clear_for_operator(node, &seen, request.after_deadline, now) {
        Ok(clearance) => Ok((clearance.witness(), clearance.jobs().to_vec())),
        Err(work) => Err(Status::failed_precondition(format!(
            "node {id} is not known to be free; wait for {work} to end, or force the termination"
        ))),
    }
}
