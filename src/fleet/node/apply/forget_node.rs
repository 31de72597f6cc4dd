use navarch_proto::fleet::{Accepted, ForgetNode, RemoveNodes};

use crate::{
    event::{Context, Event, EventKind, Subject},
    health::apply::{parts, quarantined_gpus},
    incident::apply::follow,
    limits::MAX_REFRESHED,
    node::{model::status_word, scheduling_state::SchedulingState},
    operation::apply::hand_overs,
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
    wording::wording,
};

/// Removes the record of a standalone or terminated node, with its commands.
pub(crate) fn apply(
    proposal: &ForgetNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    if let Some(instance) = &node.instance_id
        && !node.is_gone()
    {
        return Err(Refusal::precondition(wording!(
            state.level(),
            forget_of_managed_node(&node.id, instance)
        )));
    }
    if node.hand_over().is_some() {
        let reason = format!("{} forgot the node", context.actor);
        hand_overs::end_with_removal(state, context, &node, &reason);
    }
    release_and_remove(state, context, node.id.as_str(), "forgotten");
    Ok(Accepted::default())
}

/// Removes the records of nodes whose machines their owner has removed.
pub(crate) fn remove_all(
    proposal: &RemoveNodes,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    if proposal.nodes.len() > MAX_REFRESHED {
        return Err(Refusal::invalid(format!(
            "cannot remove {} nodes in one request; the limit is {MAX_REFRESHED}",
            proposal.nodes.len()
        )));
    }
    for entry in &proposal.nodes {
        let Some(node) = state.nodes.get(&entry.node_id).cloned() else { continue };
        if node.instance_id.is_none() && node.registered_at.as_ms() == entry.registered_ms {
            hand_overs::end_with_removal(state, context, &node, &entry.reason);
            if let Some(node) = state.nodes.get(&entry.node_id).cloned() {
                state.end_spare(&node);
            }
            follow::retract(state, &entry.node_id);
            remove(state, context, &entry.node_id, &entry.reason);
        }
    }
    Ok(Accepted::default())
}

/// Removes the record of a machine that may register again, as a new and active node. A cordon that
/// would have ended by itself is lifted first, because nothing remembers it afterwards.
pub(crate) fn release_and_remove(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    reason: &str,
) {
    if let Some(node) = state.nodes.get(id)
        && state.supports(Feature::LastingHolds)
        && matches!(node.scheduling_state, SchedulingState::Cordoned | SchedulingState::Draining(_))
        && !node.must_stay_out()
    {
        let event = Event::new(EventKind::NodeUncordoned, Subject::Node(id))
            .of_pool(node.pool.as_ref())
            .reason(reason)
            .change("administrative", node.scheduling_state, SchedulingState::Active);
        context.emit(event);
    }
    remove(state, context, id, reason);
}

/// Removes a node's record, history and commands, and emits an event.
pub(crate) fn remove(state: &mut FleetState, context: &mut Context<'_>, id: &str, reason: &str) {
    let Some(node) = state.nodes.get(id).cloned() else {
        return;
    };
    if state.tracks_parts() && node.instance_id.is_none() {
        quarantined_gpus::keep_faults(state, context, &node, |_| true);
    }
    state.nodes.remove(id);
    parts::follow_faults(state, context, &node);
    state.histories.remove(id);
    state.commands.remove_node(id);
    let event = Event::new(EventKind::NodeForgotten, Subject::Node(id))
        .of_pool(node.pool.as_ref())
        .reason(reason)
        .change("status", status_word(node.status()), "");
    context.emit(event);
}
