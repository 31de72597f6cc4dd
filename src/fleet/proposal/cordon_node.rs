use navarch_proto::{
    api::NodeCommandType,
    fleet::{Accepted, CordonNode},
};

use super::shared;
use crate::{
    event::{Context, EventKind},
    feature::Feature,
    model::{SchedulingState, SchedulingStep},
    outcome::Refusal,
    state::FleetState,
};

/// Cordons a node. This cancels a drain, leaving the remaining work in place. Repeating a cordon
/// only updates the reason.
pub(super) fn apply(
    proposal: CordonNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let next = match node.administrative {
        // From feature level 1 on, cordoning a draining node cancels the drain.
        SchedulingState::Draining(_) if state.supports(Feature::CordonEndsDrain) => {
            SchedulingState::Cordoned
        }
        _ => shared::next_administrative(&node, SchedulingStep::Cordon, state.level())?,
    };
    let command = shared::completed_command(
        state,
        context,
        &node,
        proposal.command_id.as_str(),
        NodeCommandType::Cordon,
        proposal.parameters,
    )?;
    let reason = proposal.reason.as_str();
    shared::set_administrative(state, context, &node, next, reason, EventKind::NodeCordoned);
    let accepted = shared::accepted_node(state, node.id.as_str());
    Ok(shared::record_completed(state, command, accepted))
}
