use std::sync::Arc;

use navarch_proto::fleet::{Accepted, RecordSchedulerNodes};

use crate::{
    event::{Context, Event, EventKind, Subject},
    model::SchedulerStatus,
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
            super::lifecycle::holds::follow_scheduler(state, context, node.id.as_str());
        }
    }
    Ok(Accepted::default())
}
