use navarch_proto::{
    api::CommandResult,
    fleet::{Accepted, AcknowledgeCommand},
};

use super::commands;
use crate::{
    event::Context,
    ids::{CommandId, NodeId},
    node::command::CommandStep,
    operation::apply::results::CommandEnd,
    outcome::Refusal,
    state::FleetState,
    wording::wording,
};

/// Records a command's result. The first result wins. A late or repeated acknowledgment changes
/// nothing, but is accepted so that the agent stops retrying.
pub(crate) fn apply(
    proposal: &AcknowledgeCommand,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node_id = NodeId::new(&proposal.node_id)?;
    let id = CommandId::new(&proposal.command_id)?;
    let step = match CommandResult::try_from(proposal.result) {
        Ok(CommandResult::Succeeded) => CommandStep::Succeed,
        Ok(CommandResult::Failed) => CommandStep::Fail,
        Ok(CommandResult::Unknown) | Err(_) => {
            return Err(Refusal::invalid(wording!(
                state.level(),
                invalid_command_result(proposal.result)
            )));
        }
    };
    let command = state
        .commands
        .get(id.as_str())
        .filter(|command| command.node_id == node_id)
        .cloned()
        .ok_or_else(|| {
            Refusal::not_found(wording!(state.level(), command_not_found(&node_id, &id)))
        })?;
    let after = command.state.next(step);
    if after != command.state {
        let (error, could_not_run) = (&proposal.error, proposal.could_not_run);
        let end = CommandEnd { command: &command, state: after, could_not_run, error };
        if proposal.program_started {
            end.record_start(state);
        }
        commands::finish(state, context, &end, &proposal.output);
    }
    Ok(Accepted { command_id: id.to_string(), ..Accepted::default() })
}
