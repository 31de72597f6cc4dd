//! Creates, cancels, retries and refreshes operations on request.

use std::sync::Arc;

use navarch_proto::fleet::{
    Accepted, CancelOperation, CreateOperation, RefreshNodes, RetryOperation,
};

use super::{
    lifecycle::{Note, edit, edit_operation, settle, settle_from},
    operations,
};
use crate::{
    check::apply::sweeps,
    event::{Context, EventKind},
    limits::{MAX_REASON_BYTES, MAX_REFRESHED},
    node::model::Node,
    operation::{
        clocks::Clocks,
        hold::{DrainRequest, OperatorHold},
        model::{Cause, Operation, OperationId, OperationState, Step},
        need::Need,
        repair_action::RepairAction,
    },
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    rollout::apply::rollout_turns,
    state::FleetState,
    text::stored,
};

pub(crate) fn create(
    proposal: CreateOperation,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let (cause, action) = (Cause::named(&proposal.cause), RepairAction::named(&proposal.action));
    let need = match (cause, action) {
        (Some(Cause::Operator), Some(action)) => {
            Need::new(Cause::Operator, Step::of_repair(action), proposal.reason)
        }
        (Some(cause @ (Cause::ScaleDown | Cause::Orphan)), None) => {
            Need::new(cause, Step::Terminate, proposal.reason)
        }
        _ => {
            return Err(Refusal::invalid(format!(
                "cannot create an operation with cause {:?} and action {:?}; use the cause operator \
                 with a repair, or scale-down or orphan without one",
                proposal.cause, proposal.action
            )));
        }
    };
    begin(state, context, &node, need)
}

fn begin(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    need: Need,
) -> Result<Accepted, Refusal> {
    let has_instance = state.instance_of(node).is_some();
    if !state.has_operations() {
        return Err(Refusal::precondition("operations require feature level 2"));
    }
    if state.is_leaving(node) {
        return Err(Refusal::precondition(format!(
            "the machine of node {} is terminated or being terminated",
            node.id
        )));
    }
    if need.cause == Cause::Operator {
        state.check_repair_request(node, need.goal, context.now).map_err(Refusal::precondition)?;
    } else if has_instance != (need.cause == Cause::ScaleDown)
        || !state.may_take_over(node, need.cause, context.now)
    {
        return Err(Refusal::stale(format!("node {} has changed; read it again", node.id)));
    }
    let id = operations::create(state, context, node, need);
    settle_from(state, context, node, Note::default());
    Ok(Accepted { operation_id: id.0, ..shared::accepted_node(state, node.id.as_str()) })
}

/// Returns an operation and its node.
fn find(state: &FleetState, id: u64) -> Result<(Operation, Arc<Node>), Refusal> {
    let id = OperationId(id);
    let operation = state.operation(id).ok_or_else(|| {
        Refusal::not_found(format!(
            "there is no operation {id}; see `navarch operation list --all`"
        ))
    })?;
    Ok((operation.clone(), shared::node(state, operation.node_id.as_str())?))
}

/// Returns why an operation cannot be canceled.
fn cancel_obstacle(
    state: &FleetState,
    node: &Node,
    operation: &Operation,
    by_operator: bool,
) -> Option<String> {
    let node_id = &node.id;
    match operation.cause {
        _ if operation.finished_at.is_some() => {
            Some(format!("the operation has already ended as {}", operation.state))
        }
        _ if state.is_leaving(node) => Some("the machine is already being terminated".to_owned()),
        _ if operation.is_bound_to_owner() => Some(format!(
            "the request to the machine's owner cannot be undone; if the owner will not act, run \
             `navarch uncordon {node_id}`"
        )),
        _ if state.is_irreversible(operation) => {
            Some("the request to the provider cannot be undone".to_owned())
        }
        Cause::ScaleDown
            if node.pool.as_ref().is_some_and(|pool| state.is_retiring(pool.as_str())) =>
        {
            by_operator
                .then(|| "its pool is being removed; pause or re-add it to stop that".to_owned())
        }
        Cause::Interruption => Some(format!(
            "the cloud will interrupt the machine anyway; to ignore the notice, run \
             `navarch uncordon {node_id}`"
        )),
        _ => None,
    }
}

pub(crate) fn cancel(
    proposal: &CancelOperation,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (operation, node) = find(state, proposal.operation_id)?;
    let (id, node_id) = (operation.id, node.id.as_str());
    if let Some(obstacle) = cancel_obstacle(state, &node, &operation, proposal.by_operator) {
        return Err(if proposal.by_operator {
            Refusal::precondition(obstacle)
        } else {
            Refusal::stale(obstacle)
        });
    }
    // An operator's cancellation cordons the node.
    if proposal.by_operator {
        state.check_not_observed(&node)?;
    }
    let reason = match (proposal.by_operator, proposal.reason.as_str()) {
        (true, "") => format!("{} canceled operation {id}", context.actor),
        (true, reason) => format!("{} canceled operation {id}: {reason}", context.actor),
        (false, reason) => reason.to_owned(),
    };
    let message = match operation.command.as_ref().filter(|_| operation.cause != Cause::Check) {
        Some(_) => {
            format!("{reason}; a program that the agent has already started is not stopped")
        }
        None => reason.clone(),
    };
    rollout_turns::leave_out(state, context, &node, &reason);
    operations::finish(state, context, node_id, OperationState::Canceled, &message);
    let is_out_for_cause = match operation.cause {
        Cause::Operator | Cause::Check => false,
        Cause::Planned => operation.explains_outage(),
        _ => true,
    };
    if proposal.by_operator && (is_out_for_cause || state.may_have_asked_provider(&operation)) {
        let hold = OperatorHold::cordon(context.actor, &reason, context.now);
        edit(state, node_id, |lifecycle| {
            lifecycle.hold.get_or_insert(hold).since = context.now;
        });
    }
    settle_from(state, context, &node, Note { kind: None, reason });
    Ok(Accepted { operation_id: id.0, ..shared::accepted_node(state, node_id) })
}

/// Cancels the operations of a restored snapshot. Their nodes may have returned to service since,
/// so their drains cannot be trusted. Conditions that remain start new operations. A hand-over that
/// the owner has accepted continues, because none of its remaining steps can end work.
pub(crate) fn cancel_restored(state: &mut FleetState, context: &mut Context<'_>) {
    let reason = "the fleet was restored from a snapshot";
    sweeps::cancel_restored(state, context, reason);
    if state.supports(Feature::LeaderPlans) {
        restart_clocks(state);
    }
    let nodes = state.operations().filter_map(|(node, operation)| {
        let is_handed_over =
            operation.hand_over.is_some() && operation.step() != Some(Step::HandOver);
        (!is_handed_over && !state.is_leaving(node)).then_some(node)
    });
    for node in nodes.cloned().collect::<Vec<_>>() {
        let reason = reason.to_owned();
        operations::finish(state, context, node.id.as_str(), OperationState::Canceled, &reason);
        settle_from(state, context, &node, Note { kind: None, reason });
    }
}

/// Restarts the clocks of a restored snapshot, because today's jobs have not had that time.
fn restart_clocks(state: &mut FleetState) {
    let (now, keeps_limit) = (state.log_time, state.records_machines());
    for node in state.tracked_nodes().cloned().collect::<Vec<_>>() {
        let limit_ms = state.repair_wait_ms(&node);
        edit(state, node.id.as_str(), |lifecycle| {
            let fault = lifecycle.clocks.fault;
            lifecycle.clocks = Clocks::NONE;
            if keeps_limit {
                (lifecycle.clocks.fault, lifecycle.dead_work) =
                    (fault.restarted(limit_ms, now), DrainRequest::until(None));
            }
            let drain = lifecycle.operation.as_mut().and_then(|one| one.drain.as_mut());
            drain.into_iter().for_each(|one| *one = DrainRequest::until(None));
        });
    }
}

pub(crate) fn retry(
    proposal: RetryOperation,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (operation, node) = find(state, proposal.operation_id)?;
    let (id, node_id) = (operation.id, node.id.as_str());
    let refuse = |why: String| Err(Refusal::precondition(why));
    match (operation.state, node.operation()) {
        (OperationState::Failed, _) if let Some(rollout) = operation.rollout => refuse(format!(
            "the operation is part of a rollout; run `navarch rollout resume {rollout}`"
        )),
        (OperationState::Failed, Some(other)) => {
            refuse(format!("node {node_id} now has operation {}", other.id))
        }
        (OperationState::Failed, None) => {
            let is_broken = match operation.cause {
                Cause::Unreachable => node.is_lost(),
                Cause::Fault => node.faults().next().is_some(),
                _ => true,
            };
            let goal = operation.done.iter().map(|one| one.step).rfind(|step| step.ends_work());
            match goal.filter(|_| is_broken) {
                // The retry is the operator's request, so it also runs on a node in maintenance.
                Some(goal) => {
                    let need = Need::new(Cause::Operator, goal, operation.reason.to_string());
                    let accepted = begin(
                        state,
                        context,
                        &node,
                        Need { conditions: operation.conditions.clone(), ..need },
                    )?;
                    let node = state.nodes.get(node_id);
                    if node.is_some_and(|node| state.is_held_by_operation(node, &operation)) {
                        edit(state, node_id, |lifecycle| lifecycle.hold = None);
                    }
                    settle(state, context, node_id);
                    Ok(accepted)
                }
                None => refuse(format!("node {node_id} has recovered")),
            }
        }
        (OperationState::Succeeded | OperationState::Canceled, _) => {
            refuse(format!("the operation has already ended as {}", operation.state))
        }
        _ if operation.attempts == 0 || operation.started_at.is_some() => {
            refuse(format!("no step is waiting for a retry; see `navarch operation get {id}`"))
        }
        _ => {
            context.emit(operations::event(
                EventKind::OperationRetried,
                &operation,
                &operation.message,
            ));
            edit_operation(state, node_id, |operation| operation.retry_at = None);
            Ok(Accepted { operation_id: id.0, ..shared::accepted_node(state, node_id) })
        }
    }
}

pub(crate) fn refresh(
    proposal: &RefreshNodes,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    if proposal.nodes.len() > MAX_REFRESHED {
        return Err(Refusal::invalid(format!(
            "cannot re-evaluate {} nodes in one request; the limit is {MAX_REFRESHED}",
            proposal.nodes.len()
        )));
    }
    for entry in &proposal.nodes {
        let waits_for = stored(&entry.waits_for, MAX_REASON_BYTES);
        edit_operation(state, &entry.node_id, |operation| operation.waits_for = waits_for);
        settle(state, context, &entry.node_id);
    }
    Ok(Accepted::default())
}
