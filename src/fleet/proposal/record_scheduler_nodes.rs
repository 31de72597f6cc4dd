use std::sync::Arc;

use navarch_proto::fleet::{Accepted, NotReady, RecordSchedulerNodes};

use super::lifecycle::{findings, holds};
use crate::{
    event::{Context, Event, EventKind, Subject},
    model::{Node, SchedulerStatus},
    outcome::Refusal,
    state::FleetState,
};

/// Records node statuses reported by schedulers, skipping unknown nodes. Requires level 1.
pub(super) fn apply(
    proposal: &RecordSchedulerNodes,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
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
        if state.has_operations() {
            holds::follow_scheduler(state, context, node.id.as_str());
            follow_readiness(state, context, &node);
        }
    }
    Ok(Accepted::default())
}

/// Records a change since `before` in whether the node's scheduler can use it.
fn follow_readiness(state: &mut FleetState, context: &mut Context<'_>, before: &Node) {
    let Some(node) = state.nodes.get(before.id.as_str()).cloned() else { return };
    let not_ready = |node: &Node| node.scheduler.as_ref().and_then(|one| one.not_ready.clone());
    let subject = Subject::Node(node.id.as_str());
    match (not_ready(before), not_ready(&node)) {
        (old, new) if old == new || state.is_leaving(&node) => return,
        (Some(old), Some(new)) if old.reason == new.reason => {}
        (_, Some(new)) => {
            context.emit(Event::new(EventKind::NodeNotReady, subject).reason(&new.reason))
        }
        (_, None) if state.join_timeout_ms(&node).is_none() => {}
        (_, None) => context.emit(Event::new(EventKind::NodeReady, subject)),
    }
    findings::follow_readiness(state, context, &node);
}

/// Clears a node's scheduler status if it no longer has a scheduler, or only its readiness if it no
/// longer has to join one. Nothing else would clear the resulting faults and cordons.
pub(super) fn forget_unchecked(state: &mut FleetState, context: &mut Context<'_>) {
    let is_unchecked = |node: &&Arc<Node>| {
        node.scheduler.as_ref().is_some_and(|status| {
            (status.not_ready.is_some() && state.join_timeout_ms(node).is_none())
                || (state.has_operations() && !state.has_scheduler(node))
        })
    };
    for node in state.nodes().filter(is_unchecked).cloned().collect::<Vec<_>>() {
        let status = node.scheduler.as_ref().filter(|_| state.has_scheduler(&node));
        let status = status.and_then(|status| status.without_readiness());
        state.nodes.update(node.id.as_str(), |node| node.scheduler = status);
        holds::follow_scheduler(state, context, node.id.as_str());
        follow_readiness(state, context, &node);
    }
}

/// Marks the node of a new machine as not ready until its scheduler reports otherwise.
pub(super) fn await_join(state: &mut FleetState, context: &Context<'_>, id: &str) {
    if state.nodes.get(id).is_none_or(|node| state.join_timeout_ms(node).is_none()) {
        return;
    }
    let not_ready = Some(NotReady {
        reason: "the workload scheduler has not been polled since the node registered".to_owned(),
        since_ms: context.now.as_ms(),
        is_joining: true,
        ..NotReady::default()
    });
    state.nodes.update(id, |node| {
        let status = node.scheduler.as_deref().cloned().unwrap_or_default();
        node.scheduler = Some(Arc::new(SchedulerStatus { not_ready, ..status }));
    });
}
