//! Marks node commands as finished or expired.

use super::command_records::command_event;
use crate::{
    event::{Context, EventKind},
    health::apply::gpu_records,
    ids::CommandId,
    incident::apply::repairs,
    limits::{MAX_OUTPUT_BYTES, MAX_REASON_BYTES},
    node::command::CommandState,
    operation::apply::results::CommandEnd,
    replay::feature::Feature,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Records a command's final state, and the result of the step that issued it.
pub(super) fn finish(
    state: &mut FleetState,
    context: &mut Context<'_>,
    end: &CommandEnd<'_>,
    output: &str,
) {
    state.commands.update(end.command.id.as_str(), |command| {
        command.state = end.state;
        command.finished_at = Some(context.now);
        command.output = stored(output, MAX_OUTPUT_BYTES);
        command.error = stored(end.error, MAX_OUTPUT_BYTES);
    });
    let owner = end.owner(state);
    let repaired = match &owner {
        Some(node) => end.record_incidents(state, context, node),
        None if end.could_not_run => None,
        None if end.command.is_under_way() && end.command.actor.starts_with("controller:") => {
            repairs::record_late(state, end.command, end.state);
            None
        }
        None => gpu_records::record_repair(state, context, end.command, end.state),
    };
    let is_expired = end.state == CommandState::Expired;
    let kind = if is_expired { EventKind::CommandExpired } else { EventKind::CommandFinished };
    let event = command_event(kind, end.command, end.state);
    context.emit(match repaired {
        Some((action, gpu)) => event.change("repair", "", action.name()).change("gpu", "", gpu),
        None => event,
    });
    if let Some(node) = owner {
        end.conclude(state, context, &node);
    }
}

/// Expires an open command, so that an agent that has not started it yet does not run it.
pub(crate) fn cancel(state: &mut FleetState, context: &mut Context<'_>, id: &str, reason: &str) {
    let Some(command) = state.commands.get(id).filter(|one| one.state.is_open()).cloned() else {
        return;
    };
    state.commands.update(id, |record| {
        record.state = CommandState::Expired;
        record.finished_at = Some(context.now);
        record.error = stored(reason, MAX_REASON_BYTES);
    });
    context.emit(command_event(EventKind::CommandExpired, &command, CommandState::Expired));
}

/// Expires a node's open repair commands, which would otherwise kill the node's jobs once it is
/// back in service. Does nothing at feature level 0.
pub(crate) fn cancel_repairs(state: &mut FleetState, context: &mut Context<'_>, node_id: &str) {
    let open = state.commands.open(node_id).filter(|one| {
        state.supports(Feature::Repairs) && one.repair().is_some() && !one.is_under_way()
    });
    let ids: Vec<CommandId> = open.map(|command| command.id.clone()).collect();
    let reason = wording!(state.level(), repair_cancelled());
    for id in ids {
        cancel(state, context, id.as_str(), reason);
    }
}
