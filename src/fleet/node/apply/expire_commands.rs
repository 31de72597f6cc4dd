use navarch_proto::fleet::Accepted;

use super::commands;
use crate::{
    event::Context,
    ids::CommandId,
    limits::MAX_EXPIRED,
    node::command::{CommandStep, NodeCommand},
    operation::apply::results::CommandEnd,
    state::FleetState,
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
        let error = why_expired(state, &command);
        commands::finish(
            state,
            context,
            &CommandEnd { command: &command, state: after, could_not_run: false, error },
            "",
        );
    }
    Accepted { count: due.len() as u64, ..Accepted::default() }
}

fn why_expired(state: &FleetState, command: &NodeCommand) -> &'static str {
    let node = state.node(command.node_id.as_str());
    if let Some(node) = node.filter(|node| command.is_under_way() && command.awaits_boot(node)) {
        return match node.is_lost() {
            true => "the machine has not returned from the power cycle",
            false => "the power cycle was accepted, but this machine has not booted",
        };
    }
    let Some(node) = node.filter(|_| command.is_host_repair() && command.is_under_way()) else {
        return "its deadline passed without an acknowledgement";
    };
    if node.is_lost() || command.parameters.get("boot_id") == Some(&node.boot_id()) {
        "the machine has not returned from the host repair within `health.host_repair_timeout`"
    } else {
        "the machine has booted after the host repair, but its GPU driver has not started"
    }
}
