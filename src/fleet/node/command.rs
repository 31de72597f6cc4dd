use std::{collections::BTreeMap, sync::Arc};

use navarch_proto::{
    api::{self, NodeCommandType},
    fleet::Act,
};

use crate::{
    ids::{CommandId, NodeId},
    time::LogTime,
};

/// A command for a node's agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCommand {
    /// The command's id, assigned by the proposer.
    pub id: CommandId,
    /// The target node.
    pub node_id: NodeId,
    /// The type of command.
    pub command_type: NodeCommandType,
    /// The command's parameters.
    pub parameters: BTreeMap<String, String>,
    /// The command's progress.
    pub state: CommandState,
    /// The time at which the command was issued.
    pub issued_at: LogTime,
    /// The time at which the command finished, if it has.
    pub finished_at: Option<LogTime>,
    /// The time at which the command expires.
    pub deadline: LogTime,
    /// The output that the agent reported, at most 64 KiB.
    pub output: Arc<str>,
    /// The error that the agent reported, at most 64 KiB.
    pub error: Arc<str>,
    /// The actor that issued the command.
    pub actor: Arc<str>,
    /// The index of the log entry that issued the command, used for sorting.
    pub sequence: u64,
    /// The progress of a repair. See [`NodeCommand::act`]. Needs feature level 5.
    pub(crate) act: Option<Arc<Act>>,
}

impl NodeCommand {
    /// Returns the deadline that the node's work had when the command was issued, if it is stored.
    #[doc(hidden)]
    pub fn wait_ends_at(&self) -> Option<LogTime> {
        let seconds: u64 = self.parameters.get("idle_seconds")?.parse().ok()?;
        Some(self.issued_at.plus_ms(seconds.saturating_mul(1_000)))
    }
}

/// The progress of a node command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum CommandState {
    /// The command awaits delivery to the agent.
    Queued,
    /// The agent received the command but has not acknowledged it.
    Delivered,
    /// The command succeeded.
    Succeeded,
    /// The agent reported a failure.
    Failed,
    /// The deadline passed without an acknowledgement.
    Expired,
}

impl CommandState {
    /// Returns whether the command still awaits an acknowledgment.
    pub fn is_open(self) -> bool {
        match self {
            Self::Queued | Self::Delivered => true,
            Self::Succeeded | Self::Failed | Self::Expired => false,
        }
    }

    /// The transition table. No step is rejected, because agents retry until acknowledged. A
    /// finished command keeps its first result.
    pub(crate) fn next(self, step: CommandStep) -> Self {
        match self {
            Self::Queued | Self::Delivered => match step {
                CommandStep::Deliver => Self::Delivered,
                CommandStep::HandOut | CommandStep::Succeed => Self::Succeeded,
                CommandStep::Fail => Self::Failed,
                CommandStep::Expire => Self::Expired,
            },
            Self::Succeeded | Self::Failed | Self::Expired => self,
        }
    }
}

/// An input to the command state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommandStep {
    /// The command is delivered to an agent that will acknowledge it.
    Deliver,
    /// The command is delivered to a legacy agent, which never acknowledges commands.
    HandOut,
    /// The agent acknowledged the command as successful.
    Succeed,
    /// The agent acknowledged the command as failed.
    Fail,
    /// The command's deadline passed.
    Expire,
}

/// Returns the command type's name for events and messages.
pub(crate) fn type_word(command_type: NodeCommandType) -> &'static str {
    match command_type {
        NodeCommandType::Unknown => "unknown",
        NodeCommandType::Cordon => "cordon",
        NodeCommandType::Drain => "drain",
        NodeCommandType::RunDiagnostic => "run-diagnostic",
        NodeCommandType::Terminate => "terminate",
        NodeCommandType::Uncordon => "uncordon",
    }
}

impl From<CommandState> for api::CommandState {
    fn from(state: CommandState) -> Self {
        match state {
            CommandState::Queued => Self::Queued,
            CommandState::Delivered => Self::Delivered,
            CommandState::Succeeded => Self::Succeeded,
            CommandState::Failed => Self::Failed,
            CommandState::Expired => Self::Expired,
        }
    }
}

impl NodeCommand {
    /// Converts the command to the message that the agent receives.
    pub fn to_message(&self) -> api::NodeCommand {
        api::NodeCommand {
            command_id: self.id.to_string(),
            r#type: self.command_type.into(),
            parameters: self.parameters.clone(),
            issued_at: Some(self.issued_at.to_timestamp()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_command_stays_in_the_first_final_state_it_reaches() {
        use CommandState::{Delivered, Expired, Failed, Queued, Succeeded};
        // Each column is an initial state: queued, delivered, succeeded, failed, expired.
        let table = [
            (CommandStep::Deliver, [Delivered, Delivered, Succeeded, Failed, Expired]),
            (CommandStep::HandOut, [Succeeded, Succeeded, Succeeded, Failed, Expired]),
            (CommandStep::Succeed, [Succeeded, Succeeded, Succeeded, Failed, Expired]),
            (CommandStep::Fail, [Failed, Failed, Succeeded, Failed, Expired]),
            (CommandStep::Expire, [Expired, Expired, Succeeded, Failed, Expired]),
        ];
        for (step, expected) in table {
            let row = [Queued, Delivered, Succeeded, Failed, Expired].map(|state| state.next(step));
            assert_eq!(row, expected, "{step:?}");
        }
    }
}
