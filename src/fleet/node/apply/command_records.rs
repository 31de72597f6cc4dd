//! Validates node commands, and builds their records and events.

use std::{collections::BTreeMap, sync::Arc};

use navarch_proto::{api::NodeCommandType, fleet::Accepted};

use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::CommandId,
    limits::{MAX_PARAMETER_BYTES, MAX_PARAMETERS},
    node::{
        command::{CommandState, NodeCommand, type_word},
        model::Node,
    },
    outcome::Refusal,
    state::FleetState,
    wording::wording,
};

/// Checks the count and size of a command's parameters.
pub(super) fn check_parameters(parameters: &BTreeMap<String, String>) -> Result<(), Refusal> {
    if parameters.len() > MAX_PARAMETERS {
        return Err(Refusal::invalid(format!(
            "the command has {} parameters; the limit is {MAX_PARAMETERS}",
            parameters.len()
        )));
    }
    let bytes: usize = parameters.iter().map(|(key, value)| key.len() + value.len()).sum();
    if bytes > MAX_PARAMETER_BYTES {
        return Err(Refusal::invalid(format!(
            "the command's parameters take {bytes} bytes; the limit is {MAX_PARAMETER_BYTES}"
        )));
    }
    Ok(())
}

/// Builds a succeeded command record for an action that the control plane performs itself. Returns
/// `None` if no command id was given.
pub(crate) fn completed_command(
    state: &FleetState,
    context: &Context<'_>,
    node: &Node,
    id: &str,
    command_type: NodeCommandType,
    parameters: BTreeMap<String, String>,
) -> Result<Option<NodeCommand>, Refusal> {
    if id.is_empty() {
        return Ok(None);
    }
    let id = state.unused_command_id(id)?;
    check_parameters(&parameters)?;
    Ok(Some(NodeCommand {
        id,
        node_id: node.id.clone(),
        command_type,
        parameters,
        state: CommandState::Succeeded,
        issued_at: context.now,
        finished_at: Some(context.now),
        deadline: context.now,
        output: Arc::default(),
        error: Arc::default(),
        actor: Arc::from(context.actor),
        sequence: context.index,
        act: None,
    }))
}

/// Stores a completed command and adds its id to the outcome.
pub(crate) fn record_completed(
    state: &mut FleetState,
    command: Option<NodeCommand>,
    accepted: Accepted,
) -> Accepted {
    let Some(command) = command else {
        return accepted;
    };
    let command_id = command.id.to_string();
    state.commands.insert(command);
    Accepted { command_id, ..accepted }
}

pub(super) fn command_event(kind: EventKind, command: &NodeCommand, after: CommandState) -> Event {
    Event::new(kind, Subject::Node(command.node_id.as_str()))
        .reason(&format!("command {} ({})", command.id, type_word(command.command_type)))
        .change("command", command.state, after)
}

impl FleetState {
    /// Validates a command id and checks that it is unused.
    pub(crate) fn unused_command_id(&self, id: &str) -> Result<CommandId, Refusal> {
        let id = CommandId::new(id).map_err(Refusal::from)?;
        if self.commands.get(id.as_str()).is_some() {
            return Err(Refusal::already_exists(wording!(self.level(), duplicate_command_id(&id))));
        }
        Ok(id)
    }
}
