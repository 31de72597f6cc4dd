use std::sync::Arc;

use navarch_proto::{
    api::NodeCommandType,
    fleet::{Accepted, QueueCommand},
};

use super::command_records;
use crate::{
    event::{Context, Event, EventKind, Subject},
    limits::{DEFAULT_COMMAND_DEADLINE_MS, MAX_OPEN_COMMANDS},
    node::{
        command::{CommandState, NodeCommand, type_word},
        model::Node,
    },
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    time::LogTime,
    wording::wording,
};

pub(crate) fn apply(
    proposal: QueueCommand,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let command_type = agent_type(proposal.r#type, state.level())?;
    let id = state.unused_command_id(&proposal.command_id)?;
    command_records::check_parameters(&proposal.parameters)?;
    check_node(state, &node)?;
    let deadline = LogTime::optional(proposal.deadline_ms)
        .unwrap_or_else(|| context.now.plus_ms(DEFAULT_COMMAND_DEADLINE_MS));
    if deadline <= context.now {
        return Err(Refusal::invalid(wording!(
            state.level(),
            command_deadline_passed(&id, deadline, context.now)
        )));
    }
    let actor = state.texts.share(context.actor);
    let command_id = id.to_string();
    let event = Event::new(EventKind::CommandQueued, Subject::Node(node.id.as_str()))
        .reason(&format!("command {id} ({})", type_word(command_type)))
        .change("command", "", CommandState::Queued);
    context.emit(event);
    state.commands.insert(NodeCommand {
        id,
        node_id: node.id.clone(),
        command_type,
        parameters: proposal.parameters,
        state: CommandState::Queued,
        issued_at: context.now,
        finished_at: None,
        deadline,
        output: Arc::default(),
        error: Arc::default(),
        actor,
        sequence: context.index,
        act: None,
    });
    Ok(Accepted { command_id, ..Accepted::default() })
}

/// Parses a command type, accepting only the types that agents execute.
fn agent_type(value: i32, level: u32) -> Result<NodeCommandType, Refusal> {
    match NodeCommandType::try_from(value) {
        Ok(command_type @ (NodeCommandType::RunDiagnostic | NodeCommandType::Terminate)) => {
            Ok(command_type)
        }
        Ok(
            command_type @ (NodeCommandType::Cordon
            | NodeCommandType::Drain
            | NodeCommandType::Uncordon),
        ) => Err(Refusal::invalid(wording!(level, command_not_for_agent(type_word(command_type))))),
        Ok(NodeCommandType::Unknown) | Err(_) => {
            Err(Refusal::invalid(wording!(level, invalid_command_type(value))))
        }
    }
}

fn check_node(state: &FleetState, node: &Node) -> Result<(), Refusal> {
    if node.is_gone() {
        return Err(Refusal::precondition(format!("node {} is terminated", node.id)));
    }
    state.check_not_observed(node)?;
    if state.commands.count_open(node.id.as_str()) >= MAX_OPEN_COMMANDS {
        return Err(Refusal::exhausted(wording!(state.level(), command_limit_reached(&node.id))));
    }
    Ok(())
}
