//! Drains below feature level 2.

use navarch_proto::{
    api::NodeCommandType,
    fleet::{Accepted, DrainNode, RefuseDrain},
};

use crate::{
    event::{Context, EventKind},
    node::{
        apply::{command_records, scheduling},
        model::Node,
        scheduling_state::{SchedulingState, SchedulingStep},
    },
    outcome::Refusal,
    pool::apply::spares,
    proposal::shared,
    state::FleetState,
    time::LogTime,
};

/// Starts draining a node. The workload system is notified later. Repeating a drain updates its
/// deadline and reason.
pub(super) fn apply(
    proposal: DrainNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let deadline = LogTime::optional(proposal.deadline_ms);
    let for_verdict = proposal.for_verdict;
    if for_verdict && !node.health.latched {
        return Err(Refusal::stale(format!(
            "node {} no longer has the unhealthy verdict for which it was to be drained",
            node.id
        )));
    }
    let mut next = scheduling::next_scheduling_state(
        &node,
        SchedulingStep::Drain { deadline, for_verdict },
        state.level(),
    )?;
    if let SchedulingState::Draining(drain) = &mut next
        && node.spare_since.is_some()
    {
        // A spare's cordon is automatic, not an operator's, so it is not restored after the repair.
        drain.cordoned_before = false;
    }
    let command = command_records::completed_command(
        state,
        context,
        &node,
        proposal.command_id.as_str(),
        NodeCommandType::Drain,
        proposal.parameters,
    )?;
    let reason = proposal.reason.as_str();
    scheduling::set_scheduling_state(state, context, &node, next, reason, EventKind::NodeDraining);
    if node.spare_before_drain != node.is_idle_as_spare() {
        state
            .nodes
            .update(node.id.as_str(), |record| record.spare_before_drain = node.is_idle_as_spare());
    }
    let accepted = shared::accepted_node(state, node.id.as_str());
    Ok(command_records::record_completed(state, command, accepted))
}

/// Returns a node whose drain was refused to its previous scheduling state, `next`.
pub(crate) fn refuse(
    proposal: &RefuseDrain,
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    next: SchedulingState,
) {
    let reason = proposal.reason.as_str();
    scheduling::set_scheduling_state(
        state,
        context,
        node,
        next,
        reason,
        EventKind::NodeDrainRefused,
    );
    if node.is_idle_as_spare() {
        spares::reserve_if_surplus(state, context, node.id.as_str());
    }
}
