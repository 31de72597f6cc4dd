use std::sync::Arc;

use navarch_proto::fleet::{Accepted, FleetSpec, NotReady, RecordSchedulerNodes};

use super::driver_upgrades;
use crate::{
    event::{Context, Event, EventKind, Subject},
    health::apply::findings,
    node::model::Node,
    operation::apply::holds,
    outcome::Refusal,
    pool::apply::spares,
    replay::feature::Feature,
    scheduler::{model::SchedulerStatus, readiness::scales_by_demand},
    state::FleetState,
};

/// Records node statuses reported by schedulers, skipping unknown nodes. Requires level 1.
pub(crate) fn apply(
    proposal: &RecordSchedulerNodes,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let is_tracked = state.supports(Feature::Serving);
    for id in proposal.joined.iter().filter(|_| is_tracked) {
        state.nodes.update(id, |node| node.joined_scheduler = true);
    }
    for record in &proposal.nodes {
        let Some(node) = state.nodes.get(&record.node_id).cloned() else { continue };
        let status = SchedulerStatus::of_record(record);
        if node.scheduler == status {
            continue;
        }
        let others = |status: &Option<Arc<SchedulerStatus>>| {
            status
                .as_ref()
                .map_or_else(Arc::default, |status| Arc::clone(&status.cordoned_by_others))
        };
        let (before, after) = (others(&node.scheduler), others(&status));
        state.nodes.update(node.id.as_str(), |node| node.scheduler = status);
        if before != after {
            let kind = match after.is_empty() {
                true => EventKind::NodeUncordonedInScheduler,
                false => EventKind::NodeCordonedInScheduler,
            };
            context.emit(Event::new(kind, Subject::Node(node.id.as_str())).reason(&after));
        }
        driver_upgrades::follow(state, context, &node);
        if state.supports(Feature::SchedulerReadiness) {
            holds::follow_scheduler(state, context, node.id.as_str());
            follow_readiness(state, context, &node);
        }
        // Of machines that start together, none is a surplus until the others have joined.
        if is_tracked && node.is_joining() && record.not_ready.is_none() {
            spares::reserve_if_surplus(state, context, node.id.as_str());
        }
    }
    Ok(Accepted::default())
}

/// Records a change since `before` in whether the node's scheduler can use it.
fn follow_readiness(state: &mut FleetState, context: &mut Context<'_>, before: &Node) {
    let Some(node) = state.nodes.get(before.id.as_str()).cloned() else { return };
    let subject = Subject::Node(node.id.as_str());
    match (before.unusable(), node.unusable()) {
        (old, new) if old == new || state.is_leaving(&node) => return,
        (Some(old), Some(new)) if old.reason == new.reason => {}
        (_, Some(new)) => {
            context.emit(Event::new(EventKind::NodeNotReady, subject).reason(&new.reason))
        }
        (_, None) if !state.belongs_in_scheduler(&node) => {}
        (_, None) => context.emit(Event::new(EventKind::NodeReady, subject)),
    }
    findings::follow_readiness(state, context, &node);
}

/// Returns whether two configurations agree on which nodes have a scheduler, and must join it.
fn has_same_schedulers(before: &FleetSpec, after: &FleetSpec) -> bool {
    let [old, new] = [before, after].map(|spec| spec.settings.as_ref()?.notifier.as_ref());
    let [old_pools, new_pools] = [before, after].map(|spec| {
        spec.pools.iter().map(|pool| {
            (&pool.name, &pool.notifier, &pool.workload, &pool.external, scales_by_demand(pool))
        })
    });
    old == new && old_pools.eq(new_pools)
}

/// Clears a node's scheduler status if it no longer has a scheduler, or only its readiness if it no
/// longer belongs in one. Nothing else would clear the resulting faults and cordons.
pub(crate) fn forget_unchecked(
    state: &mut FleetState,
    context: &mut Context<'_>,
    before: &FleetSpec,
) {
    // Most changes need no visit of every node, which a replica repeats when it replays its log.
    if state.supports(Feature::Serving)
        && state.spec().is_some_and(|after| has_same_schedulers(before, after))
    {
        return;
    }
    let has_left = |node: &&Arc<Node>| node.joined_scheduler && !state.has_scheduler(node);
    for id in state.nodes().filter(has_left).map(|node| node.id.clone()).collect::<Vec<_>>() {
        state.nodes.update(id.as_str(), |node| node.joined_scheduler = false);
    }
    let is_unchecked = |node: &&Arc<Node>| {
        node.scheduler.as_ref().is_some_and(|status| {
            (status.not_ready.is_some() && state.join_timeout_ms(node).is_none())
                || (state.supports(Feature::SchedulerReadiness) && !state.has_scheduler(node))
        })
    };
    for node in state.nodes().filter(is_unchecked).cloned().collect::<Vec<_>>() {
        if state.belongs_in_scheduler(&node) {
            // The node is still not serving, but that is no longer a fault.
            findings::follow_readiness(state, context, &node);
            continue;
        }
        let status = node.scheduler.as_ref().filter(|_| state.has_scheduler(&node));
        let status = status.and_then(|status| status.without_readiness());
        state.nodes.update(node.id.as_str(), |node| node.scheduler = status);
        holds::follow_scheduler(state, context, node.id.as_str());
        follow_readiness(state, context, &node);
    }
}

/// Marks the node of a new machine as not ready until its scheduler reports otherwise. The node is
/// expected to join the scheduler if the node that it replaces had.
pub(crate) fn await_join(state: &mut FleetState, context: &Context<'_>, id: &str) {
    let Some(node) = state.nodes.get(id) else { return };
    if state.supports(Feature::Serving) && state.predecessors(node).any(|old| old.joined_scheduler)
    {
        state.nodes.update(id, |node| node.joined_scheduler = true);
    }
    let reason = "the workload scheduler has not been polled since the node registered";
    await_poll(state, context, id, reason, true);
}

/// Marks a node that belongs in its scheduler as not ready, until a later poll shows otherwise.
pub(crate) fn await_poll(
    state: &mut FleetState,
    context: &Context<'_>,
    id: &str,
    reason: &str,
    is_joining: bool,
) {
    if state.nodes.get(id).is_none_or(|node| !state.belongs_in_scheduler(node)) {
        return;
    }
    let (reason, since_ms) = (reason.to_owned(), context.now.as_ms());
    let not_ready = Some(NotReady { reason, since_ms, is_joining, ..NotReady::default() });
    state.nodes.update(id, |node| {
        let status = node.scheduler.as_deref().cloned().unwrap_or_default();
        node.scheduler = Some(Arc::new(SchedulerStatus { not_ready, ..status }));
    });
}
