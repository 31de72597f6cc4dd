//! Applies the cordons, drains and uncordons that operators make in Navarch or in the scheduler.

use navarch_proto::{
    api::NodeCommandType,
    fleet::{Accepted, CordonNode, DrainNode, RefuseDrain, UncordonNode},
};

use super::{
    lifecycle::{Note, edit, settle, settle_from},
    operations, results, stale_drains,
};
use crate::{
    check::apply::untested,
    event::{Context, EventKind},
    health::{
        apply::missing_gpus,
        condition::{Condition, ConditionClass, ConditionSource},
        ending::Evidence,
    },
    incident::model::TestResult,
    machine::apply::confirmation,
    node::{
        apply::{command_records, commands, scheduling},
        model::Node,
        scheduling_state::{SchedulingState, SchedulingStep},
    },
    operation::{
        hold::{DrainRequest, OperatorHold},
        lifecycle::Lifecycle,
        model::{Cause, OperationState, Step},
    },
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    rollout::apply::rollout_turns,
    state::FleetState,
    time::LogTime,
    wording::wording,
};

const SKIPPED: &str = "an operator returned the node untested";
/// The minimum delay before a drain that the workload system refused is retried: one minute.
const REFUSED_PAUSE_MS: u64 = 60_000;
/// An administrator's cordon in the scheduler is seen only at the next poll, so a fault reported up
/// to this long (one minute) earlier may have been caused by the maintenance.
pub(crate) const SCHEDULER_LAG_MS: u64 = 60_000;

/// Cordons a node. This cancels an operator's drain, leaving the remaining work in place.
pub(crate) fn cordon(
    proposal: CordonNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    scheduling::next_scheduling_state(&node, SchedulingStep::Cordon, state.level())?;
    state.check_not_observed(&node)?;
    let CordonNode { reason, command_id, parameters, until_ms, .. } = proposal;
    if let Some(hold) = node.operator_hold().filter(|hold| until_ms > 0 && hold.until.is_none()) {
        return Err(Refusal::precondition(format!(
            "{} already cordoned or drained the node without an expiry; to replace that with a \
             cordon that expires, run `navarch uncordon {}` first",
            hold.actor, node.id
        )));
    }
    let command = command_records::completed_command(
        state,
        context,
        &node,
        &command_id,
        NodeCommandType::Cordon,
        parameters,
    )?;
    let hold = OperatorHold {
        until: LogTime::optional(until_ms),
        ..OperatorHold::cordon(context.actor, &reason, context.now)
    };
    place(state, context, &node, hold, EventKind::NodeCordoned);
    let accepted = shared::accepted_node(state, node.id.as_str());
    Ok(command_records::record_completed(state, command, accepted))
}

/// Drains a node for an operator. Repeating a drain updates its deadline and reason.
pub(crate) fn drain(
    proposal: DrainNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    scheduling::next_scheduling_state(&node, SchedulingStep::Cordon, state.level())?;
    state.check_not_observed(&node)?;
    let DrainNode { reason, command_id, parameters, deadline_ms, .. } = proposal;
    let command = command_records::completed_command(
        state,
        context,
        &node,
        &command_id,
        NodeCommandType::Drain,
        parameters,
    )?;
    let hold = OperatorHold {
        cordons: node.operator_hold().is_some_and(|hold| hold.cordons),
        drain: Some(DrainRequest::until(LogTime::optional(deadline_ms))),
        ..OperatorHold::cordon(context.actor, &reason, context.now)
    };
    place(state, context, &node, hold, EventKind::NodeDraining);
    let accepted = shared::accepted_node(state, node.id.as_str());
    Ok(command_records::record_completed(state, command, accepted))
}

/// Sets or renews an operator's cordon or drain. A renewal resets the start time only on a broken
/// node, which extends the node's protection from automatic repairs.
fn place(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    hold: OperatorHold,
    kind: EventKind,
) {
    // Repeating a cordon renews its protection against a repair or a scale-down.
    let is_safe = state.refuses_scale_down(node, context.now);
    let earlier = node.operator_hold().filter(|_| is_safe && node.broken_since().is_none());
    let hold = OperatorHold { since: earlier.map_or(hold.since, |one| one.since), ..hold };
    // A cordon does not stop an operation's drain, so no cordon event is emitted in that case.
    let keeps_draining = hold.drain.is_none()
        && node.operation().is_some_and(|one| one.drain.is_some() && one.cause <= Cause::Operator);
    let reopens = hold.drain.is_some() && stale_drains::request(state, context, node, &hold.reason);
    let hold = OperatorHold { cordons: hold.cordons || reopens, ..hold };
    // Without a reason, the event has that of an operation which the maintenance cancels.
    let reason =
        if state.supports(Feature::TypedReasons) { hold.reason.to_string() } else { String::new() };
    edit(state, node.id.as_str(), |lifecycle| lifecycle.hold = Some(hold));
    let kind = (!keeps_draining && !reopens).then_some(kind);
    settle_from(state, context, node, Note { kind, reason });
}

/// Returns a node to service: removes the operator's cordon or drain and, unless `keep_verdict` is
/// set, overrides the node's conditions and cancels its operation.
pub(crate) fn uncordon(
    proposal: UncordonNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let UncordonNode { reason, command_id, parameters, keep_verdict, skips_test, .. } = proposal;
    let (id, now, settings) = (node.id.as_str(), context.now, state.settings.clone());
    // Uncordoning an already active node overrides cloud interruption notices that are not yet due.
    let is_active = node.scheduling_state == SchedulingState::Active;
    let is_meant = |one: &Condition| {
        one.holds(&settings, now)
            || (is_active && one.class == ConditionClass::Interruption && !one.is_overridden(now))
    };
    let clears = !keep_verdict && !node.is_gone() && node.conditions().iter().any(is_meant);
    check_uncordon(state, &node, clears)?;
    let command = command_records::completed_command(
        state,
        context,
        &node,
        &command_id,
        NodeCommandType::Uncordon,
        parameters,
    )?;
    edit(state, id, |lifecycle| release(lifecycle, now));
    if !keep_verdict {
        if skips_test {
            untested::end(state, id, TestResult::Skipped, SKIPPED);
        }
        edit(state, id, |lifecycle| dismiss(lifecycle, is_meant, now));
        missing_gpus::accept(state, id);
        let message = format!("{} uncordoned the node", context.actor);
        rollout_turns::leave_out(state, context, &node, &message);
        operations::finish(state, context, id, OperationState::Canceled, &message);
        commands::cancel_repairs(state, context, id);
        state.end_spare(&node);
        state.nodes.update(id, |record| {
            record.awaits_preflight = false;
            confirmation::note_cleared(record);
        });
    }
    let kind = (!keep_verdict && !is_active).then_some(EventKind::NodeUncordoned);
    settle_from(state, context, &node, Note { kind, reason });
    let accepted = shared::accepted_node(state, id);
    Ok(command_records::record_completed(state, command, accepted))
}

fn check_uncordon(state: &FleetState, node: &Node, clears: bool) -> Result<(), Refusal> {
    if node.spare_since.is_some() && !clears {
        return Err(Refusal::precondition(wording!(state.level(), uncordon_of_spare(&node.id))));
    }
    if !clears {
        scheduling::next_scheduling_state(node, SchedulingStep::Uncordon, state.level())?;
    }
    match state.instance_of(node).filter(|instance| !instance.is_live()) {
        Some(instance) => Err(Refusal::precondition(format!(
            "node {} cannot return to service, because its instance {} is {}",
            node.id, instance.id, instance.state
        ))),
        None => Ok(()),
    }
}

/// Removes the selected conditions that came from one-off events. Other selected conditions would
/// be reported again, so they are marked as overridden until they clear. The hold for a test stays.
fn dismiss(lifecycle: &mut Lifecycle, is_selected: impl Fn(&Condition) -> bool, now: LogTime) {
    let is_selected = |one: &Condition| is_selected(one) && !one.is_untested();
    lifecycle.conditions.retain(|one| !one.is_ended_by(Evidence::Cleared) || !is_selected(one));
    for condition in lifecycle.conditions.iter_mut().filter(|one| is_selected(one)) {
        condition.overridden_at = Some(now);
    }
}

/// Dismisses the conditions of one rule or check, and cancels the operation that they caused.
pub(crate) fn clear_rule(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    rule: &str,
    reason: &str,
) {
    let (id, now) = (node.id.as_str(), context.now);
    let is_selected = |one: &Condition| *one.rule == *rule && one.class != ConditionClass::Advisory;
    if node.test_hold().is_some_and(is_selected) {
        untested::end(state, id, TestResult::Skipped, SKIPPED);
    }
    edit(state, id, |lifecycle| dismiss(lifecycle, is_selected, now));
    missing_gpus::accept(state, id);
    let is_sound = state.nodes.get(id).is_some_and(|node| node.faults().next().is_none());
    if is_sound
        && node
            .operation()
            .is_some_and(|one| one.cause == Cause::Fault && !state.is_irreversible(one))
        && !state.is_leaving(node)
    {
        operations::finish(state, context, id, OperationState::Canceled, reason);
    }
    settle_from(state, context, node, Note { kind: None, reason: reason.to_owned() });
}

pub(super) fn release(lifecycle: &mut Lifecycle, now: LogTime) {
    if lifecycle.hold.take().is_some() {
        reset_fault_confirmation(lifecycle, now);
    }
}

/// Discounts failures seen during maintenance: checks must fail again, and a lost node gets a new
/// grace period.
fn reset_fault_confirmation(lifecycle: &mut Lifecycle, now: LogTime) {
    lifecycle.released_at = Some(now);
    let checks = lifecycle.conditions.iter_mut().filter(|one| one.source == ConditionSource::Check);
    for check in checks.filter(|one| one.class == ConditionClass::Fault) {
        (check.count, check.first_seen) = (0, now);
    }
}

/// Starts or ends a node's maintenance after an administrator has cordoned or uncordoned the node
/// in the workload scheduler.
pub(crate) fn follow_scheduler(state: &mut FleetState, context: &mut Context<'_>, id: &str) {
    let status = state.nodes.get(id).and_then(|node| node.scheduler.as_deref());
    let is_held = status.is_some_and(|one| !one.cordoned_by_others.is_empty() && !one.is_automatic);
    edit(state, id, |lifecycle| match (is_held, lifecycle.scheduler_hold_since) {
        (true, None) => {
            lifecycle.scheduler_hold_since = Some(context.now);
            for condition in &mut lifecycle.conditions {
                condition.in_maintenance |= condition.class == ConditionClass::Fault
                    && context.now < condition.first_seen.plus_ms(SCHEDULER_LAG_MS);
            }
        }
        (false, Some(_)) => {
            lifecycle.scheduler_hold_since = None;
            reset_fault_confirmation(lifecycle, context.now);
        }
        _ => {}
    });
    settle(state, context, id);
}

/// Withdraws the drains that the workload system refused. An operation tries again later, except a
/// scale-down, which picks another machine.
pub(crate) fn refuse_drain(
    proposal: &RefuseDrain,
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
) {
    let (id, reason) = (node.id.as_str(), proposal.reason.clone());
    match node.operation().filter(|operation| operation.drain.is_some()) {
        Some(one) if one.cause == Cause::ScaleDown => {
            operations::finish(state, context, id, OperationState::Canceled, &reason);
        }
        Some(one) if one.step() == Some(Step::Drain) => {
            results::postpone(state, context, node, &reason, REFUSED_PAUSE_MS);
        }
        _ => {}
    }
    edit(state, id, |lifecycle| {
        lifecycle.operation.iter_mut().for_each(|operation| operation.drain = None);
        lifecycle.hold.iter_mut().for_each(|hold| hold.drain = None);
        lifecycle.hold.take_if(|hold| !hold.cordons);
    });
    settle_from(state, context, node, Note { kind: Some(EventKind::NodeDrainRefused), reason });
}
