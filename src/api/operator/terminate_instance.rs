use bytes::Bytes;
use navarch_fleet::{FleetState, Instance, LogTime, SchedulingState};
use navarch_proto::{
    api::{
        TerminateInstanceRequest, TerminateInstanceResponse, TerminateOrphansRequest,
        TerminateOrphansResponse,
    },
    fleet::{TerminateInstance, proposal::Kind},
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
    // An instance that is already terminating is not checked for workloads, so that a retried
    // request succeeds.
    if !request.force && instance.is_live() {
        require_no_work(&fleet, &call.api.liveness, instance, call.now())?;
    }
    let instance_id = instance.id.to_string();
    let terminate = TerminateInstance {
        instance_id: instance_id.clone(),
        reason: if request.reason.is_empty() {
            "requested by an operator".to_owned()
        } else {
            request.reason
        },
        instance_revision: 0,
    };
    let committed = call.propose(Kind::TerminateInstance(terminate), &author).await?;
    let fleet = call.api.store.view().fleet;
    let instance = fleet.instance(&instance_id).map(|instance| fleet.instance_info(instance));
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

/// Checks that the instance has no node, or that its node is drained or terminated.
pub(super) fn require_no_work(
    fleet: &FleetState,
    liveness: &Liveness,
    instance: &Instance,
    now: LogTime,
) -> Result<(), Status> {
    let Some(node) = fleet.node_of_instance(instance.id.as_str()) else { return Ok(()) };
    match node.administrative {
        SchedulingState::Terminated => Ok(()),
        SchedulingState::Draining(drain) if drain.drained => {
            let problem = match liveness.scheduler_work().is_busy(fleet, node, now.as_ms()) {
                _ if drain.is_overdue(now) => return Ok(()),
                Some(true) => "reports work on it; wait for the work to end",
                None if fleet.has_scheduler(node) => {
                    "has not confirmed that it is still idle; try again when the scheduler responds"
                }
                Some(false) | None => return Ok(()),
            };
            Err(Status::failed_precondition(format!(
                "node {} was drained, but its scheduler {problem}, or force the termination",
                node.id
            )))
        }
        SchedulingState::Active | SchedulingState::Cordoned | SchedulingState::Draining(_) => {
            Err(Status::failed_precondition(format!(
                "node {} on instance {} is not drained and may have work; drain it first, or force the termination",
                node.id, instance.id
            )))
        }
    }
}

/// Returns feature level 1, because a leader of the first release lacks this method.
pub(crate) fn level_of_termination(_: &Bytes) -> u32 {
    1
}
