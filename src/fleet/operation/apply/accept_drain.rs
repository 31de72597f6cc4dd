use navarch_proto::fleet::{AcceptDrain, Accepted};

use crate::{
    event::{Context, EventKind},
    node::{apply::scheduling, scheduling_state::SchedulingStep},
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
};

/// Records that the workload system accepted a drain.
pub(crate) fn apply(
    proposal: &AcceptDrain,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    shared::check_revision(&format!("node {}", node.id), proposal.node_revision, node.revision)?;
    let next =
        scheduling::next_scheduling_state(&node, SchedulingStep::AcceptDrain, state.level())?;
    let reason = node.scheduling_reason.clone();
    scheduling::set_scheduling_state(
        state,
        context,
        &node,
        next,
        &reason,
        EventKind::NodeDrainAccepted,
    );
    Ok(shared::accepted_node(state, node.id.as_str()))
}
