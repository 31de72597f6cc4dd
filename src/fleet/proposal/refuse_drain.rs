use navarch_proto::fleet::{Accepted, RefuseDrain};

use super::{lifecycle, shared, spares};
use crate::{
    event::{Context, EventKind},
    model::SchedulingStep,
    outcome::Refusal,
    state::FleetState,
};

/// Records that the workload system refused a drain. The node returns to its previous state, unless
/// it has changed since.
pub(super) fn apply(
    proposal: &RefuseDrain,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    shared::check_revision(&format!("node {}", node.id), proposal.node_revision, node.revision)?;
    let next = shared::next_administrative(&node, SchedulingStep::RefuseDrain, state.level())?;
    if state.has_operations() {
        lifecycle::holds::refuse_drain(proposal, state, context, &node);
        return Ok(shared::accepted_node(state, node.id.as_str()));
    }
    let reason = proposal.reason.as_str();
    shared::set_administrative(state, context, &node, next, reason, EventKind::NodeDrainRefused);
    if node.is_idle_as_spare() {
        spares::reserve_if_surplus(state, context, node.id.as_str());
    }
    Ok(shared::accepted_node(state, node.id.as_str()))
}
