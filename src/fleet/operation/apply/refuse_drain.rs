use navarch_proto::fleet::{Accepted, RefuseDrain};

use super::holds;
use crate::{
    event::Context,
    node::{apply::scheduling, scheduling_state::SchedulingStep},
    outcome::Refusal,
    proposal::shared,
    replay,
    state::FleetState,
};

/// Records that the workload system refused a drain. The node returns to its previous state, unless
/// it has changed since.
pub(crate) fn apply(
    proposal: &RefuseDrain,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    shared::check_revision(&format!("node {}", node.id), proposal.node_revision, node.revision)?;
    let next =
        scheduling::next_scheduling_state(&node, SchedulingStep::RefuseDrain, state.level())?;
    match state.has_operations() {
        true => holds::refuse_drain(proposal, state, context, &node),
        false => replay::drain_node::refuse(proposal, state, context, &node, next),
    }
    Ok(shared::accepted_node(state, node.id.as_str()))
}
