use std::time::Duration;

use clap::{Args, Subcommand};
use navarch_client::rpc::{GetCommand, ListCommands};
use navarch_proto::api;

use super::issue::CommandRequest;
use crate::{
    choices::{self, CommandTypeChoice, parse_pair, short},
    failure::{Failure, FailureKind},
    invocation::Invocation,
    output::{Record as _, message_value},
};

/// Interval between polls for a command's result.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// `navarch command ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum CommandSubcommand {
    /// Send a command to a node
    Send(SendArguments),
    /// List a node's commands, oldest first
    List {
        /// Node ID, host name or address
        node_id: String,
    },
}

/// `navarch command send NODE TYPE [k=v...]`
#[derive(Clone, Debug, Args)]
pub(crate) struct SendArguments {
    /// Node ID, host name or address
    node_id: String,
    /// Type of command
    #[arg(value_enum, ignore_case = true)]
    kind: CommandTypeChoice,
    /// Parameters of the command
    #[arg(value_name = "K=V", value_parser = parse_pair)]
    parameters: Vec<(String, String)>,
    /// Wait for the command to finish; an explicit --timeout limits the wait
    #[arg(long)]
    wait: bool,
}

impl CommandSubcommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::Send(arguments) => send(arguments, invocation).await,
            Self::List { node_id } => {
                let node_id = super::resolve::one(&node_id, invocation).await?;
                let what = format!("list the commands of node {node_id}");
                let empty = format!("no commands for node {node_id}");
                let request = api::ListCommandsRequest { node_id };
                let answer = invocation.call::<ListCommands>(&what, request).await?;
                invocation.printer.list(&answer.commands, &empty)
            }
        }
    }
}

async fn send(arguments: SendArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let command_request = CommandRequest {
        node_id: super::resolve::one(&arguments.node_id, invocation).await?,
        kind: arguments.kind,
        parameters: choices::pairs(&arguments.parameters),
    };
    let answer = command_request.send(invocation).await?;
    let id = answer.command_id.clone();
    if !arguments.wait {
        let text = format!(
            "command {id} ({}) is issued to node {}",
            command_request.kind_name(),
            command_request.node_id
        );
        return invocation.printer.result(&text, &id, &command_request.value(&answer)?);
    }
    let command = outcome(&id, invocation).await?;
    let state = short(command.state().as_str_name(), "COMMAND_STATE");
    let text =
        format!("command {id} on node {}: {state}\n{}", command_request.node_id, command.output);
    let value = message_value(api::CommandInfo::MESSAGE, &command)?;
    invocation.printer.result(text.trim_end(), &id, &value)?;
    if command.state() == api::CommandState::Succeeded {
        return Ok(());
    }
    Err(Failure::refused(format!(
        "command {id} on node {} {state}: {}",
        command_request.node_id, command.error
    ))
    .help(format!(
        "run `navarch command list {}` to see the node's command history",
        command_request.node_id
    )))
}

/// Polls until the command finishes. Waits indefinitely unless `--timeout` was set explicitly.
async fn outcome(id: &str, invocation: &Invocation) -> Result<api::CommandInfo, Failure> {
    let client = invocation.client()?;
    let started = invocation.clock.now();
    loop {
        let request = api::GetCommandRequest { command_id: id.to_owned() };
        let what = format!("read command {id}");
        let answer = invocation.call_on::<GetCommand>(&client, &what, request).await?;
        let command = answer.command.unwrap_or_default();
        if finished(command.state()) {
            return Ok(command);
        }
        let waited = invocation.clock.now().since(started);
        if invocation.settings.timeout_given && waited >= invocation.settings.timeout {
            let message =
                format!("command {id} has not finished after {waited:.1?}; it was not canceled");
            let help =
                format!("run `navarch command list {}` to check the result", command.node_id);
            return Err(Failure::new(FailureKind::TimedOut, message).help(help));
        }
        invocation.clock.sleep(POLL_INTERVAL).await;
    }
}

fn finished(state: api::CommandState) -> bool {
    match state {
        api::CommandState::Unknown | api::CommandState::Queued | api::CommandState::Delivered => {
            false
        }
        api::CommandState::Succeeded | api::CommandState::Failed | api::CommandState::Expired => {
            true
        }
    }
}
