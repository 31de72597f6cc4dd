//! Records the start of a hand-over, the owner's response, and the removal of the machine.

use navarch_proto::fleet::{AdvanceOperation, HandOver, advance_operation::Change};

use super::{
    lifecycle::{edit, edit_operation},
    operations, results,
};
use crate::{
    event::Context,
    health::condition::Condition,
    instance::apply::fail_instance,
    node::model::Node,
    operation::{
        gate::Permit,
        hand_over::ReplaceMethod,
        model::{Cause, OperationState, Step, StepResult},
        need::Need,
    },
    outcome::Refusal,
    replay,
    scheduler::apply::jobs,
    state::FleetState,
};

/// Records which machine is handed over. The retry of a request that may have arrived keeps the
/// machine of the first attempt.
pub(super) fn start(
    proposal: &AdvanceOperation,
    state: &mut FleetState,
    node: &Node,
    _: &Permit,
) -> Result<(), Refusal> {
    let method = state.external_pool_of(node).map(ReplaceMethod::of).ok_or_else(|| {
        Refusal::stale(format!("node {} is no longer in an external pool", node.id))
    })?;
    edit_operation(state, node.id.as_str(), |operation| {
        // The owner needs the node's faults even if an operator or a rollout began the operation.
        if operation.hand_over.is_none() && operation.conditions.is_empty() {
            let conditions = node.faults().map(Condition::description).collect();
            let need = Need::new(operation.cause, operation.goal, String::new());
            operation.conditions = Need { conditions, ..need }.descriptions();
        }
        let machine = operation.hand_over.take().or_else(|| proposal.hand_over.clone());
        operation.hand_over = Some(HandOver {
            method: method.to_string(),
            // Operation IDs repeat after a restore, so the time is added.
            key: format!("{}-{}", operation.id, operation.created_at.as_ms()),
            boot_id: node.boot_id(),
            ..machine.unwrap_or_default()
        });
    });
    Ok(())
}

pub(super) fn record_response(
    proposal: &AdvanceOperation,
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
) -> Result<(), Refusal> {
    let (id, reason) = (node.id.as_str(), proposal.reason.as_str());
    match (node.operation().and_then(|one| one.step()), proposal.change()) {
        (Some(Step::HandOver), Change::Confirm) => {
            results::conclude(state, context, node, StepResult::Succeeded, reason);
        }
        (Some(Step::HandOver), change) => {
            results::postpone(state, context, node, reason, 0);
            edit_operation(state, id, |operation| {
                operation.hand_over.take_if(|one| {
                    one.is_uncertain |= change == Change::Postpone;
                    !one.is_uncertain
                });
            });
        }
        (Some(Step::AwaitOwner), Change::Refuse) => results::block(state, context, id, reason),
        _ => return Err(Refusal::stale(format!("node {id} was already handed over"))),
    }
    Ok(())
}

/// Continues a hand-over after one of its steps. `node` is the record from before that step ended.
pub(super) fn follow_step(
    state: &mut FleetState,
    context: &Context<'_>,
    node: &Node,
    result: StepResult,
) {
    let Some(operation) = node.operation().filter(|one| one.hand_over.is_some()) else { return };
    let (id, now) = (node.id.as_str(), context.now);
    let next = match (operation.step(), &node.pool) {
        (Some(Step::HandOver), Some(pool)) => {
            if matches!(operation.cause, Cause::Fault | Cause::Unreachable) {
                fail_instance::count_in_pool(state, context, pool.as_str());
            }
            return;
        }
        (Some(Step::AwaitOwner), _) => Step::Verify,
        // A machine that returns with its fault stays with its owner, who is not asked again.
        (Some(Step::Verify), _)
            if result == StepResult::Failed && operation.cause != Cause::Planned =>
        {
            Step::AwaitOwner
        }
        _ => return,
    };
    let left = (next == Step::Verify && !state.tracks_parts())
        .then(|| replay::faults::after_hand_over(state, node, operation));
    edit(state, id, |lifecycle| {
        if let Some(left) = left {
            lifecycle.conditions = left;
        }
        let Some(operation) = &mut lifecycle.operation else { return };
        operation.plan = vec![next];
        operation.begin_step(now);
        if next == Step::AwaitOwner && !node.is_lost() {
            operation.hand_over.iter_mut().for_each(|one| one.boot_id = node.boot_id());
        }
    });
}

/// Ends the operation of a node whose machine is gone. For a hand-over, that is a success.
pub(crate) fn end_with_removal(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    reason: &str,
) {
    let id = node.id.as_str();
    if node.hand_over().is_none() {
        return operations::finish(state, context, id, OperationState::Canceled, reason);
    }
    jobs::record_ended(state, context, id);
    for step in [Step::HandOver, Step::AwaitOwner] {
        let Some(node) = state.nodes.get(id).cloned() else { return };
        if node.operation().and_then(|one| one.step()) == Some(step) {
            results::conclude(state, context, &node, StepResult::Succeeded, reason);
        }
    }
    operations::finish(state, context, id, OperationState::Succeeded, reason);
}
