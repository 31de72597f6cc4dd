use navarch_proto::fleet::Accepted;

use super::commands;
use crate::{
    event::Context, ids::CommandId, limits::MAX_EXPIRED, node::command::CommandStep,
    operation::apply::results::CommandEnd, state::FleetState,
};

/// Expires up to [`MAX_EXPIRED`] commands whose deadline has passed, oldest first.
pub(crate) fn apply(state: &mut FleetState, context: &mut Context<'_>) -> Accepted {
    let due: Vec<CommandId> = state
        .commands
        .deadlines()
        .take_while(|(deadline, _)| *deadline <= context.now)
        .take(MAX_EXPIRED)
        .map(|(_, id)| id.clone())
        .collect();
    for id in &due {
        let Some(command) = state.commands.get(id.as_str()).cloned() else {
            continue;
        };
        let after = command.state.next(CommandStep::Expire);
        let error = "its deadline passed without an acknowledgement";
        commands::finish(
            state,
            context,
            &CommandEnd { command: &command, state: after, could_not_run: false, error },
            "",
        );
    }
    Accepted { count: due.len() as u64, ..Accepted::default() }
}
