use navarch_proto::fleet::{Accepted, FinishDrain};

use super::stale_drains;
use crate::{
    event::{Context, EventKind},
    node::{apply::scheduling, scheduling_state::SchedulingStep},
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
};

/// Marks a drain as finished, because its node is free or, below feature level 3, its deadline has
/// passed. The node accepts no work until it is uncordoned.
pub(crate) fn apply(
    proposal: &FinishDrain,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    shared::check_revision(&format!("node {}", node.id), proposal.node_revision, node.revision)?;
    let next =
        scheduling::next_scheduling_state(&node, SchedulingStep::FinishDrain, state.level())?;
    let reason = proposal.reason.as_str();
    scheduling::set_scheduling_state(state, context, &node, next, reason, EventKind::NodeDrained);
    if state.supports(Feature::Occupancy) {
        stale_drains::drop_deadline(state, node.id.as_str());
    }
    Ok(shared::accepted_node(state, node.id.as_str()))
}
