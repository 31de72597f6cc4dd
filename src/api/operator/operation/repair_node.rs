use navarch_fleet::{
    Cause, FleetState, LogTime, NO_POWER_SWITCH, Node, OperationId, RepairAction, Step,
};
use navarch_proto::{
    api::{RepairNodeRequest, RepairNodeResponse},
    fleet::{CreateOperation, proposal::Kind},
};
use navarch_store::Author;
use navarch_util::excerpt;
use tonic::Status;

use super::operations;
use crate::{
    call::{Answer, Call, require_node_id, unknown_node},
    operator::explain::outlook,
};

/// Starts a node repair.
pub(crate) async fn repair_node(
    call: Call,
    request: RepairNodeRequest,
) -> Result<Answer<RepairNodeResponse>, Status> {
    require_node_id(&request.node_id)?;
    let author = call.operator_once("RepairNode", &request);
    let fleet = call.api.store.view().fleet;
    let node = fleet.node(&request.node_id).ok_or_else(|| unknown_node(&request.node_id))?;
    let action = parse_action(&request.action)?;
    check(&fleet, node, action).map_err(Status::failed_precondition)?;
    if request.dry_run {
        return dry_run(&call, node, action);
    }
    let reason = match request.reason.as_str() {
        "" => format!("{} requested {}", author.actor, action.name()),
        reason => reason.to_owned(),
    };
    let create = CreateOperation {
        node_id: request.node_id,
        cause: Cause::Operator.to_string(),
        action: request.action,
        reason,
    };
    create_operation(&call, create, &author).await
}

pub(crate) fn parse_action(name: &str) -> Result<RepairAction, Status> {
    RepairAction::named(name).ok_or_else(|| {
        let (known, name) = (RepairAction::ALL.map(RepairAction::name).join(", "), excerpt(name));
        Status::invalid_argument(format!("{name:?} is not a repair action; use one of {known}"))
    })
}

fn dry_run(
    call: &Call,
    node: &Node,
    action: RepairAction,
) -> Result<Answer<RepairNodeResponse>, Status> {
    let view = call.api.store.view();
    let next = preview_repair(&view.fleet, node, action, call.now());
    let next = next.map_err(Status::failed_precondition)?;
    let message = RepairNodeResponse { next, node_id: node.id.to_string(), ..Default::default() };
    Ok(Answer { message, index: view.index })
}

/// Describes what a request for the repair would do, or why it would be refused.
pub(crate) fn preview_repair(
    fleet: &FleetState,
    node: &Node,
    action: RepairAction,
    now: LogTime,
) -> Result<String, String> {
    check(fleet, node, action)?;
    let name = action.name();
    fleet.check_repair_request(node, Step::of_repair(action), now)?;
    Ok(match crate::operator::instance::adopt_mode::suspension(fleet) {
        Some(why) => format!("{name} would be requested, but would not start: {why}"),
        None => {
            let wait = match fleet.request_wait_ms(node, now) {
                Some(ms) => format!("up to {} for jobs", navarch_config::format_millis(ms)),
                None => "for jobs without a deadline".to_owned(),
            };
            format!("{name} would be requested at once, and would wait {wait}")
        }
    })
}

async fn create_operation(
    call: &Call,
    create: CreateOperation,
    author: &Author,
) -> Result<Answer<RepairNodeResponse>, Status> {
    let node_id = create.node_id.clone();
    let committed = call.propose(Kind::CreateOperation(create), author).await?;
    let id = OperationId(committed.accepted.operation_id);
    let next = operations::info(call, &call.local_view(), id).as_ref().map(outlook);
    let message = RepairNodeResponse {
        next: next.unwrap_or_default(),
        operation_id: id.to_string(),
        node_id,
        ..RepairNodeResponse::default()
    };
    Ok(Answer { message, index: committed.index })
}

/// Checks that the repair action can be performed on the node.
fn check(fleet: &FleetState, node: &Node, action: RepairAction) -> Result<(), String> {
    let (id, name) = (&node.id, action.name());
    if node.is_gone() {
        return Err(format!("node {id} is terminated: there is nothing to repair"));
    }
    if let Some(pause) = fleet.pause_of_node(node) {
        return Err(format!("{pause}, so no repairs run; run {} first", pause.remedy()));
    }
    if let Some(restriction) = fleet.restriction(node) {
        return Err(restriction.with_remedy(navarch_fleet::Mode::Repair));
    }
    match action {
        RepairAction::Replace if fleet.external_pool_of(node).is_some() => Ok(()),
        RepairAction::Replace if node.instance_id.is_none() => Err(format!(
            "node {id} is a standalone node that Navarch did not launch, so it cannot be replaced; \
             to hand it over to its owner, add it to an external pool"
        )),
        RepairAction::RepairHost if node.instance_id.is_none() => Err(format!(
            "node {id} is a standalone node that Navarch did not launch; report the host to its \
             provider yourself"
        )),
        RepairAction::Restart if node.instance_id.is_none() && !fleet.has_power_switch(node) => {
            Err(format!("node {id} cannot be restarted: {NO_POWER_SWITCH}"))
        }
        RepairAction::Restart | RepairAction::RepairHost if node.boot_id().is_empty() => {
            Err(format!(
                "the agent of node {id} reports no boot id, which is needed to detect the end of a \
             repair; upgrade the agent"
            ))
        }
        RepairAction::Restart | RepairAction::RepairHost | RepairAction::Replace => Ok(()),
        _ if node.is_lost() => {
            let at = LogTime::to_timestamp(fleet.log_time());
            Err(format!(
                "node {id} is lost as of {at}: its agent cannot receive the {name} command"
            ))
        }
        _ if node.has_outdated_agent() => Err(format!(
            "the agent of node {id} is too old to run {name}; upgrade it, or replace the machine"
        )),
        _ if !node.allows_repair(action) => Err(format!(
            "the agent of node {id} is not configured to run {name}; start it with --diagnostic \
             \"{name}=/PROGRAM\""
        )),
        RepairAction::ResetGpu | RepairAction::Reboot => Ok(()),
    }
}
