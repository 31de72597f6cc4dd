//! Creates operations, changes their plans and ends them.

use std::sync::Arc;

use super::lifecycle::{edit, edit_operation};
use crate::{
    event::{Context, Event, EventKind, Subject},
    limits::{MAX_FINISHED_OPERATIONS, MAX_REASON_BYTES},
    node::{apply::commands, model::Node},
    operation::{
        hold::{DrainRequest, HoldOwner, OperatorHold},
        model::{Cause, Operation, OperationId, OperationState, Step},
        need::Need,
    },
    replay::{self, feature::Feature},
    rollout::apply::rollout_turns,
    scheduler::{apply::jobs, occupancy::removal::JobRule},
    state::FleetState,
    text::stored,
};

pub(crate) fn event(kind: EventKind, operation: &Operation, reason: &str) -> Event {
    let subject = Subject::Node(operation.node_id.as_str());
    Event::new(kind, subject).reason(reason).change("operation", "", operation.id)
}

fn plan_line(plan: &[Step]) -> String {
    plan.iter().map(|step| step.name()).collect::<Vec<_>>().join(", ")
}

/// Creates an operation that was requested, with the usual steps for its goal.
pub(crate) fn create(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    need: Need,
) -> OperationId {
    let (need, plan) = state.first_plan(node, need);
    begin(state, context, node, need, plan)
}

/// Creates an operation. The drain and replacement of the node's current operation continue, but
/// without their deadline.
pub(super) fn begin(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    need: Need,
    plan: Vec<Step>,
) -> OperationId {
    state.last_operation += 1;
    let (id, now, earlier) = (OperationId(state.last_operation), context.now, node.operation());
    if earlier.is_some() {
        let message = format!("operation {id} took over: {}", need.reason);
        finish(state, context, node.id.as_str(), OperationState::Canceled, &message);
    }
    let drain = earlier.filter(|one| one.drain.is_some()).and_then(|earlier| match need.cause {
        Cause::Preflight | Cause::Planned => None,
        Cause::Interruption if !node.is_interruption_near(&state.settings, now) => None,
        _ if state.supports(Feature::Occupancy) && JobRule::Ownership.is_enforced() => {
            Some(DrainRequest::until(None))
        }
        _ => Some(replay::deadlines::inherited(state, node, earlier, need.cause, now)),
    });
    let operation = Operation {
        id,
        actor: state.texts.share(context.actor),
        plan,
        // The retry delay is kept, so that a lost node whose agent is back can send a heartbeat.
        retry_at: earlier
            .filter(|one| one.attempts == 0 && node.is_lost())
            .and_then(|one| one.retry_at),
        drain,
        ..need.to_operation(node, now)
    };
    let created = event(EventKind::OperationCreated, &operation, &operation.reason);
    context.emit(created.change("cause", "", need.cause).change(
        "plan",
        "",
        plan_line(&operation.plan),
    ));
    edit(state, node.id.as_str(), |lifecycle| lifecycle.operation = Some(operation));
    id
}

/// Replans a node's operation around the main step, such as a reboot, that `need` requires.
pub(super) fn replan(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    need: &Need,
    plan: Vec<Step>,
) {
    let Some(operation) = node.operation() else { return };
    let replanned = event(EventKind::OperationReplanned, operation, &need.reason);
    context.emit(replanned.change("plan", plan_line(&operation.plan), plan_line(&plan)));
    restate(state, node.id.as_str(), need);
    edit_operation(state, node.id.as_str(), |operation| {
        let stays = operation.step() == plan.first().copied();
        (operation.goal, operation.plan) = (need.goal, plan);
        if !stays {
            operation.retry_at.take_if(|_| operation.attempts > 0);
            operation.begin_step(context.now);
        }
    });
}

pub(super) fn restate(state: &mut FleetState, id: &str, need: &Need) {
    edit_operation(state, id, |operation| {
        operation.reason = stored(&need.reason, MAX_REASON_BYTES);
        operation.conditions = need.descriptions();
    });
}

/// Ends a node's operation, cancels its command unless that has begun, and retains its record.
pub(crate) fn finish(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    end: OperationState,
    message: &str,
) {
    let Some(node) = state.nodes.get(id).cloned() else { return };
    let Some(operation) = node.operation() else { return };
    let runs_on = |id: &str| {
        !state.is_leaving(&node) && state.command(id).is_some_and(|one| one.is_under_way())
    };
    if let Some(command) = operation.command.as_ref().filter(|id| !runs_on(id.as_str())) {
        commands::cancel(state, context, command.as_str(), &format!("canceled: {message}"));
    }
    context.emit(event(EventKind::OperationFinished, operation, message).change(
        "state",
        operation.state,
        end,
    ));
    let message = stored(message, MAX_REASON_BYTES);
    let needs_operator = end == OperationState::Failed
        && match operation.cause {
            // A failed manual repair cordons an otherwise healthy node, to keep work off it.
            Cause::Operator => node.broken_since().is_none(),
            // A machine that was in use before may fail only because the check is wrong.
            Cause::Preflight => state.external_pool_of(&node).is_some(),
            // If a rollout fails after changing the machine, the node is cordoned, not replaced.
            Cause::Planned => operation.has_acted(),
            _ => false,
        };
    let owner = match operation.rollout {
        _ if !state.supports(Feature::TypedReasons) => HoldOwner::Operator,
        Some(rollout) => HoldOwner::Rollout(rollout),
        None => HoldOwner::Operation(operation.id),
    };
    edit(state, id, |lifecycle| {
        (lifecycle.operation, lifecycle.clocks.own) = (None, DrainRequest::until(None));
        if needs_operator && lifecycle.hold.is_none() {
            let hold = OperatorHold::cordon(&operation.actor, &message, context.now);
            lifecycle.hold = Some(OperatorHold { owner, ..hold });
        }
    });
    // A request that is on its way can still end the jobs, which the machine's next boot shows.
    if operation.command.is_none() && !state.is_leaving(&node) {
        jobs::spare(state, id);
    }
    rollout_turns::end(state, context, operation, end, &message);
    match operation.cause {
        // Health checks stay out of the bounded history of operations, where a burn-in test would
        // evict the repairs. Their results are stored with their batch of checks (the sweep).
        Cause::Check => return,
        Cause::Fault | Cause::Unreachable | Cause::Operator if operation.has_tried_repair() => {
            let level = state.level;
            state.nodes.update(id, |node| node.note_repair(operation.cause, level, context.now));
        }
        _ => {}
    }
    let finished = Operation {
        pool: node.pool.clone(),
        state: end,
        finished_at: Some(context.now),
        plan: Vec::new(),
        message,
        command: None,
        ..operation.clone()
    };
    state.finished_operations.insert(finished.id, Arc::new(finished));
    if state.finished_operations.len() > MAX_FINISHED_OPERATIONS {
        state.finished_operations = state.finished_operations.without_min().1;
    }
}
