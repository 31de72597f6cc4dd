//! Cordons below feature level 2.

use navarch_proto::{
    api::NodeCommandType,
    fleet::{Accepted, CordonNode},
};

use super::feature::Feature;
use crate::{
    event::{Context, EventKind},
    node::{
        apply::{command_records, scheduling},
        model::Node,
        scheduling_state::{SchedulingState, SchedulingStep},
    },
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    wording::wording,
};

/// Cordons a node. This cancels a drain, leaving the remaining work in place. Repeating a cordon
/// only updates the reason.
pub(super) fn apply(
    proposal: CordonNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let next = match node.scheduling_state {
        // From feature level 1 on, cordoning a draining node cancels the drain.
        SchedulingState::Draining(_) if state.supports(Feature::CordonEndsDrain) => {
            SchedulingState::Cordoned
        }
        _ => scheduling::next_scheduling_state(&node, SchedulingStep::Cordon, state.level())?,
    };
    let command = command_records::completed_command(
        state,
        context,
        &node,
        proposal.command_id.as_str(),
        NodeCommandType::Cordon,
        proposal.parameters,
    )?;
    let reason = proposal.reason.as_str();
    scheduling::set_scheduling_state(state, context, &node, next, reason, EventKind::NodeCordoned);
    let accepted = shared::accepted_node(state, node.id.as_str());
    Ok(command_records::record_completed(state, command, accepted))
}

/// Cordons an active node until it passes the preflight check `name`, if its pool has one.
pub(crate) fn for_preflight(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    name: &str,
) {
    if !state.supports(Feature::Repairs)
        || name.is_empty()
        || node.scheduling_state != SchedulingState::Active
    {
        return;
    }
    let reason = wording!(state.level(), awaiting_preflight(name));
    scheduling::set_scheduling_state(
        state,
        context,
        node,
        SchedulingState::Cordoned,
        reason.as_str(),
        EventKind::NodeCordoned,
    );
    state.nodes.update(node.id.as_str(), |record| record.awaits_preflight = true);
}
