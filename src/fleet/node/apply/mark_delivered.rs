use navarch_proto::fleet::{Accepted, MarkDelivered};

use super::command_records;
use crate::{
    event::{Context, EventKind},
    limits::MAX_OPEN_COMMANDS,
    machine::apply::acts,
    node::command::CommandStep,
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
};

/// Marks commands as delivered to an agent that will acknowledge them. Skips finished commands and
/// those of other nodes.
pub(crate) fn apply(
    proposal: &MarkDelivered,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    if proposal.command_ids.len() > MAX_OPEN_COMMANDS {
        return Err(Refusal::invalid(format!(
            "{} commands are named; a node has at most {MAX_OPEN_COMMANDS} open ones",
            proposal.command_ids.len()
        )));
    }
    let mut count = 0;
    for id in &proposal.command_ids {
        let Some(command) = state.commands.get(id).cloned() else {
            continue;
        };
        let after = command.state.next(CommandStep::Deliver);
        if command.node_id != node.id || after == command.state {
            continue;
        }
        state.commands.update(id, |record| record.state = after);
        context.emit(command_records::command_event(EventKind::CommandDelivered, &command, after));
        if command.is_host_repair() {
            acts::accept(state, &command);
        }
        count += 1;
    }
    Ok(Accepted { count, ..Accepted::default() })
}
