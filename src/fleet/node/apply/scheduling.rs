//! Changes a node's scheduling state.

use crate::{
    event::{Context, Event, EventKind, Subject},
    instance::model::Instance,
    limits::MAX_REASON_BYTES,
    node::{
        model::{Node, status_word},
        scheduling_state::{SchedulingState, SchedulingStep},
    },
    outcome::Refusal,
    state::FleetState,
    text::stored,
};

/// Returns the node's scheduling state after `step`, or a rejection.
pub(crate) fn next_scheduling_state(
    node: &Node,
    step: SchedulingStep,
    level: u32,
) -> Result<SchedulingState, Refusal> {
    node.scheduling_state.next(step).map_err(|why| {
        let why = why.text(level);
        Refusal::precondition(format!("node {} {why}", node.id))
    })
}

/// Sets a node's scheduling state and reason, and emits an event.
pub(crate) fn set_scheduling_state(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    scheduling_state: SchedulingState,
    reason: &str,
    kind: EventKind,
) {
    let reason = stored(reason, MAX_REASON_BYTES);
    let is_same = node.scheduling_state == scheduling_state
        && !node.awaits_preflight
        && node.spare_since.is_none();
    if is_same && node.scheduling_reason == reason {
        return;
    }
    state.end_spare(node);
    let keeps_preflight = state.has_operations() && scheduling_state != SchedulingState::Terminated;
    state.nodes.update(node.id.as_str(), |record| {
        record.scheduling_state = scheduling_state;
        record.scheduling_reason = reason.clone();
        record.awaits_preflight &= keeps_preflight;
        // `waits_for` is cleared, because it lists the work that the node's previous drain was
        // waiting for.
        record.scheduler = record.scheduler.take().and_then(|status| status.waiting_for_nothing());
    });
    let event = Event::new(kind, Subject::Node(node.id.as_str())).reason(&reason).change(
        "administrative",
        node.scheduling_state,
        scheduling_state,
    );
    context.emit(with_status_change(event, state, node));
}

/// Adds the node's status change to an event, if the status differs from that of `before`.
pub(crate) fn with_status_change(event: Event, state: &FleetState, before: &Node) -> Event {
    let after = state.nodes.get(before.id.as_str()).map_or(before.status(), |node| node.status());
    event.change("status", status_word(before.status()), status_word(after))
}

/// Marks the instance's node, if any, as terminated.
pub(crate) fn terminate_node(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    reason: &str,
) {
    let Some(id) = &instance.node_id else { return };
    let Some(node) = state.nodes.get(id.as_str()).cloned() else {
        return;
    };
    if node.instance_id.as_ref() != Some(&instance.id) {
        return;
    }
    if let Ok(next) = node.scheduling_state.next(SchedulingStep::Terminate) {
        set_scheduling_state(state, context, &node, next, reason, EventKind::NodeTerminated);
        crate::scheduler::apply::jobs::record_ended(state, context, id.as_str());
    }
}
