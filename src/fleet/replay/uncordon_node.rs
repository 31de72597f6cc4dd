//! Uncordons below feature level 2.

use navarch_proto::{
    api::NodeCommandType,
    fleet::{Accepted, UncordonNode},
};

use crate::{
    event::{Context, Event, EventKind, Subject},
    health::model::{Health, verdict_word},
    limits::MAX_REASON_BYTES,
    node::{
        apply::{command_records, commands, scheduling},
        model::Node,
        scheduling_state::{SchedulingState, SchedulingStep},
    },
    outcome::Refusal,
    pool::apply::spares,
    proposal::shared,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Returns a node to service: removes its cordon, cancels its drain, and clears its unhealthy
/// verdict unless `keep_verdict` is set.
pub(super) fn apply(
    proposal: UncordonNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let clears = node.health.latched && !proposal.keep_verdict;
    if node.spare_since.is_some() && !clears {
        return Err(Refusal::precondition(wording!(state.level(), uncordon_of_spare(&node.id))));
    }
    let step = match proposal.keep_cordon {
        true => SchedulingStep::Restore,
        false => SchedulingStep::Uncordon,
    };
    let next = match scheduling::next_scheduling_state(&node, step, state.level()) {
        Ok(next) => next,
        Err(_) if clears && node.scheduling_state == SchedulingState::Active => {
            SchedulingState::Active
        }
        Err(refusal) => return Err(refusal),
    };
    let command = command_records::completed_command(
        state,
        context,
        &node,
        proposal.command_id.as_str(),
        NodeCommandType::Uncordon,
        proposal.parameters,
    )?;
    state.end_spare(&node);
    uncordon(state, context, &node, next, &proposal.reason, clears);
    // A node that was just repaired, was awaiting its preflight check or was already a spare has no
    // jobs, so it can become a spare. A manually uncordoned node may have jobs, so the spares
    // controller picks an idle node instead.
    if proposal.keep_cordon || node.awaits_preflight || node.is_idle_as_spare() {
        spares::reserve_if_surplus(state, context, node.id.as_str());
    }
    let accepted = shared::accepted_node(state, node.id.as_str());
    Ok(command_records::record_completed(state, command, accepted))
}

fn uncordon(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    scheduling_state: SchedulingState,
    reason: &str,
    clears: bool,
) {
    state.nodes.update(node.id.as_str(), |record| {
        record.scheduling_state = scheduling_state;
        record.scheduling_reason = stored(reason, MAX_REASON_BYTES);
        record.awaits_preflight = false;
        if clears {
            record.health = Health::cleared();
        }
    });
    if clears {
        commands::cancel_repairs(state, context, node.id.as_str());
    }
    let mut event = Event::new(EventKind::NodeUncordoned, Subject::Node(node.id.as_str()))
        .reason(reason)
        .change("administrative", node.scheduling_state, scheduling_state);
    if clears {
        event = event
            .change("health", verdict_word(node.health.verdict), "unknown")
            .change("latched", node.health.latched, false)
            .change("rule", &node.health.rule, "")
            .change("also", node.health.also_line(), "");
    }
    context.emit(scheduling::with_status_change(event, state, node));
}
