use std::sync::Arc;

use navarch_proto::fleet::{Accepted, HandOutCommands};

use super::commands;
use crate::{
    event::Context,
    node::command::{CommandStep, NodeCommand},
    operation::apply::results::CommandEnd,
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    wording::wording,
};

/// Delivers all open commands to a legacy agent and marks them succeeded, because such agents never
/// acknowledge.
pub(crate) fn apply(
    proposal: &HandOutCommands,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let open: Vec<Arc<NodeCommand>> = state.commands_for_agent(node.id.as_str()).cloned().collect();
    for command in &open {
        let after = command.state.next(CommandStep::HandOut);
        let output = wording!(state.level(), delivered_without_acknowledgement());
        commands::finish(
            state,
            context,
            &CommandEnd { command, state: after, could_not_run: false, error: "" },
            output,
        );
    }
    Ok(Accepted {
        count: open.len() as u64,
        commands: open.iter().map(|command| command.to_message()).collect(),
        ..Accepted::default()
    })
}
