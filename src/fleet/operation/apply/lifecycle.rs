//! Follows a change of a node's conditions, holds or operation. Each handler changes the records and
//! then calls [`settle`]. Below feature level 4, that also plans the node's operation.

use std::{mem::discriminant, sync::Arc};

use super::{holds, operations, results};
use crate::{
    check::apply::untested,
    event::{Context, Event, EventKind, Subject},
    health::model::verdict_word,
    instance::apply::keep_instance,
    limits::MAX_REASON_BYTES,
    node::{apply::scheduling, model::Node, scheduling_state::SchedulingState},
    operation::{
        lifecycle::Lifecycle,
        model::{Cause, Operation, OperationState, Step},
        projection::Projection,
        transition::Transition,
    },
    pool::{apply::spares, mode::Mode},
    replay::{feature::Feature, planner::next_transition},
    state::FleetState,
    text::stored,
    time::LogTime,
};

/// Maximum lifecycle changes of one node per log entry. The longest real sequence has six.
pub(super) const MAX_TRANSITIONS: usize = 16;

/// Applies the pending lifecycle transitions of every node named in the current entry's events.
pub(crate) fn settle_affected(state: &mut FleetState, context: &mut Context<'_>) {
    let mut ids = Vec::new();
    for subject in context.subjects() {
        if let Some(id) = subject.strip_prefix("node/") {
            ids.push(id.to_owned());
        } else if let Some(instance) =
            subject.strip_prefix("instance/").and_then(|id| state.instance(id))
        {
            ids.extend(instance.node_id.as_ref().map(ToString::to_string));
        }
    }
    ids.sort_unstable();
    ids.dedup();
    for id in ids {
        settle(state, context, &id);
    }
}

/// Cancels the active health check for which the node is cordoned, if any.
pub(crate) fn interrupt_check(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    reason: &str,
) {
    if node.is_being_checked() {
        operations::finish(state, context, node.id.as_str(), OperationState::Canceled, reason);
    }
}

/// Changes a node's lifecycle. The node's revision stays the same if nothing changes.
pub(crate) fn edit(state: &mut FleetState, id: &str, change: impl FnOnce(&mut Lifecycle)) {
    let Some(node) = state.nodes.get(id) else { return };
    let mut lifecycle = node.lifecycle().clone();
    change(&mut lifecycle);
    if lifecycle != *node.lifecycle() {
        untested::follow(state, node, &mut lifecycle);
        state.nodes.update(id, |node| node.set_lifecycle(lifecycle));
    }
}

pub(crate) fn edit_operation(
    state: &mut FleetState,
    id: &str,
    change: impl FnOnce(&mut Operation),
) {
    edit(state, id, |lifecycle| {
        if let Some(operation) = &mut lifecycle.operation {
            change(operation);
        }
    });
}

/// How a change of a node's scheduling state appears in the event log.
#[derive(Default)]
pub(crate) struct Note {
    /// If set, an event of this kind is emitted even if only the state's reason has changed.
    pub(crate) kind: Option<EventKind>,
    /// Why the node left its earlier state.
    pub(crate) reason: String,
}

/// Recomputes the node's status, and has its operation planned again.
pub(crate) fn settle(state: &mut FleetState, context: &mut Context<'_>, id: &str) {
    if let Some(before) = state.nodes.get(id).filter(|_| state.has_operations()).cloned()
        && (before.lifecycle.is_some() || before.awaits_preflight || before.wants_attention())
    {
        settle_from(state, context, &before, Note::default());
    }
}

/// Like [`settle`], for a node that the caller has changed. `before` is its previous record.
pub(crate) fn settle_from(
    state: &mut FleetState,
    context: &mut Context<'_>,
    before: &Node,
    mut note: Note,
) {
    if !state.supports(Feature::LeaderPlans) {
        follow_rules(state, context, before.id.as_str(), &mut note, next_transition);
    }
    conclude_change(state, context, before, note);
}

/// Performs the transitions that `next` finds for a node, and returns them.
pub(crate) fn follow_rules(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    note: &mut Note,
    next: impl Fn(&FleetState, &Node, LogTime) -> Option<Transition>,
) -> Vec<Transition> {
    let mut done = Vec::new();
    while done.len() < MAX_TRANSITIONS
        && let Some(node) = state.nodes.get(id)
        && let Some(transition) = next(state, node, context.now)
    {
        done.push(transition.clone());
        perform(state, context, id, transition, note);
    }
    done
}

/// Updates what depends on a node's lifecycle. `before` is the node's previous record.
pub(super) fn conclude_change(
    state: &mut FleetState,
    context: &mut Context<'_>,
    before: &Node,
    mut note: Note,
) {
    let id = before.id.as_str();
    if state.supports(Feature::LeaderPlans) {
        context.note_change(id);
    }
    if let Some(operation) = before.operation() {
        let reason = match operation.cause {
            Cause::Planned => "the rollout no longer replaces the machine",
            _ => "the instance's node has recovered",
        };
        keep_machine(state, context, id, reason);
    }
    let Some(node) = state.nodes.get(id).cloned() else { return };
    let is_taken = |one: &Operation| one.drain.is_some() || one.cause == Cause::Operator;
    if node.spare_since.is_some()
        && (node.operator_hold().is_some() || node.operation().is_some_and(is_taken))
    {
        state.end_spare(&node);
        let returns = state.supports(Feature::Serving) || node.operator_hold().is_none();
        state.nodes.update(id, |record| record.spare_before_drain = returns);
    }
    if let Some(one) = state.restriction(&node).filter(|_| state.mode_of(&node) == Mode::Observe) {
        if note.kind.is_none() {
            note.reason = one.to_string();
        }
        state.end_spare(&node);
    }
    publish(state, context, before, note);
}

/// Cancels the replacement of a node's machine if the node has no operation.
pub(crate) fn keep_machine(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    reason: &str,
) {
    let node = state.nodes.get(id).filter(|node| node.operation().is_none());
    let instance = node.and_then(|node| state.instance_of(node));
    if let Some(instance) = instance.filter(|one| one.is_being_replaced()).cloned() {
        keep_instance::cancel_replacement(state, context, &instance, reason);
    }
}

/// Applies one lifecycle change. The first one that may return the node to service gives `note` its
/// reason.
pub(super) fn perform(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    transition: Transition,
    note: &mut Note,
) {
    let (Some(node), now) = (&state.nodes.get(id).cloned(), context.now) else { return };
    let mut explain = |reason: &str| {
        if note.reason.is_empty() {
            reason.clone_into(&mut note.reason);
        }
    };
    match transition {
        Transition::ExpireHold => {
            edit(state, id, |lifecycle| holds::release(lifecycle, now));
            explain("the cordon has expired");
        }
        Transition::DropExpiredNotices => {
            edit(state, id, |lifecycle| lifecycle.conditions.retain(|one| !one.is_expired(now)));
        }
        Transition::SkipPreflight(reason) => {
            state.nodes.update(id, |record| record.awaits_preflight = false);
            if node.operation().is_some_and(|one| one.cause == Cause::Preflight) {
                operations::finish(state, context, id, OperationState::Canceled, &reason);
            }
            explain(&reason);
        }
        Transition::EndTest(result, reason) => {
            untested::end(state, id, result, &reason);
            explain(&reason);
        }
        Transition::Create(need, plan) => drop(operations::begin(state, context, node, need, plan)),
        Transition::Replan(need, plan) => operations::replan(state, context, node, &need, plan),
        Transition::Restate(need) => operations::restate(state, id, &need),
        Transition::MarkStarted => edit_operation(state, id, |one| one.started_at = Some(now)),
        Transition::Count(due) => edit(state, id, |lifecycle| {
            // Only a step that has passed the gate starts a drain.
            let drain = lifecycle.operation.as_mut().and_then(|one| one.drain.as_mut());
            drain.into_iter().zip(due.drain).for_each(|(stored, due)| *stored = due);
            (lifecycle.dead_work, lifecycle.clocks) = (due.dead_work, due.clocks);
        }),
        Transition::Conclude(result, message) => {
            results::conclude(state, context, node, result, &message);
        }
        Transition::Block(reason) => results::block(state, context, id, &reason),
        Transition::Finish(end, message) => {
            operations::finish(state, context, id, end, &message);
            explain(&message);
        }
    }
}

/// Stores a node's recomputed status, and emits the events for workload systems and observers.
fn publish(state: &mut FleetState, context: &mut Context<'_>, before: &Node, note: Note) {
    let id = before.id.as_str();
    let Some(node) = state.nodes.get(id).cloned() else { return };
    let projection = state.project(&node, context.now);
    if projection.is_current(&node) {
        return;
    }
    let Projection { scheduling_state, reason, health } = projection;
    let has_moved = discriminant(&scheduling_state) != discriminant(&node.scheduling_state);
    let is_active = scheduling_state == SchedulingState::Active;
    let reason = reason.unwrap_or_else(|| match has_moved {
        true => stored(&note.reason, MAX_REASON_BYTES),
        false => Arc::clone(&node.scheduling_reason),
    });
    state.nodes.update(id, |record| {
        (record.scheduling_state, record.health) = (scheduling_state, health);
        record.scheduling_reason = Arc::clone(&reason);
        record.spare_before_drain &= !is_active;
        if has_moved {
            record.scheduler =
                record.scheduler.take().and_then(|status| status.after_change(is_active));
        }
    });
    let kind = note.kind.or(has_moved.then_some(match scheduling_state {
        SchedulingState::Active => EventKind::NodeUncordoned,
        SchedulingState::Draining(_) => EventKind::NodeDraining,
        SchedulingState::Cordoned | SchedulingState::Terminated => EventKind::NodeCordoned,
    }));
    let explains = note.kind.is_some() && !note.reason.is_empty();
    emit_changes(state, context, &node, kind, if explains { &note.reason } else { &reason });
    // An idle, surplus node that returns to service becomes a spare before it can get jobs.
    let was_drained = matches!(before.scheduling_state, SchedulingState::Draining(drain) if drain.for_verdict && drain.drained);
    let was_restarted =
        |one: &Operation| one.has_done(Step::Restart) || one.has_done(Step::RepairHost);
    if is_active
        && (was_drained
            || before.operation().is_some_and(was_restarted)
            || before.awaits_preflight
            || before.test_hold().is_some()
            || before.spare_since.is_some()
            || before.spare_before_drain)
    {
        spares::reserve_if_surplus(state, context, id);
    }
}

/// Emits the node's changes since `before`. Health gets its own event, except with an uncordon.
fn emit_changes(
    state: &FleetState,
    context: &mut Context<'_>,
    before: &Node,
    kind: Option<EventKind>,
    reason: &str,
) {
    let Some(after) = state.nodes.get(before.id.as_str()) else { return };
    let (old, new, subject) = (&before.health, &after.health, Subject::Node(before.id.as_str()));
    let with_health = |event: Event| {
        event
            .change("health", verdict_word(old.verdict), verdict_word(new.verdict))
            .change("latched", old.latched, new.latched)
            .change("rule", &old.rule, &new.rule)
            .change("also", old.also_line(), new.also_line())
    };
    let cleared = if kind.is_some() { reason } else { "no condition blocks new work on the node" };
    let health_reason = if new.latched { &new.reason } else { cleared };
    let health =
        with_health(Event::new(EventKind::NodeHealthChanged, subject).reason(health_reason));
    let moved = |kind| {
        Event::new(kind, subject).reason(reason).change(
            "administrative",
            before.scheduling_state,
            after.scheduling_state,
        )
    };
    let last = match kind {
        Some(EventKind::NodeUncordoned) => with_health(moved(EventKind::NodeUncordoned)),
        Some(kind) => {
            if health.has_changes() {
                context.emit(health);
            }
            moved(kind)
        }
        None if health.has_changes() => health,
        None => return,
    };
    context.emit(scheduling::with_status_change(last, state, before));
}
