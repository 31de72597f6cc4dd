use navarch_fleet::{FleetState, NodeCommand, Operation};
use navarch_proto::{
    api::CommandResult,
    fleet::{AcknowledgeCommand, advance_operation::Change, proposal::Kind},
};
use navarch_provider::{ProviderError, RetryAdvice};

use super::planner::advance;

/// Why a provider did not begin a restart or a host repair.
pub(super) enum Setback {
    /// The provider does not offer this repair for the machine, so the next repair action is tried.
    Refused(String),
    /// The request may succeed later. The failure does not indicate a fault of the machine.
    CouldNotRun(String),
}

impl Setback {
    pub(super) fn reason(&self) -> &str {
        let (Self::Refused(reason) | Self::CouldNotRun(reason)) = self;
        reason
    }

    /// Describes a request that Navarch itself has not sent.
    pub(super) fn withheld(why: impl std::fmt::Display) -> Self {
        Self::CouldNotRun(format!("the request was not sent: {why}"))
    }
}

impl From<ProviderError> for Setback {
    fn from(error: ProviderError) -> Self {
        // The operation has its own retry delays.
        if let ProviderError::RateLimited { message, .. } = error {
            return Self::CouldNotRun(format!("rate limited: {message}"));
        }
        match error.conclusion() {
            RetryAdvice::Final => Self::Refused(error.to_string()),
            RetryAdvice::Wait(_) | RetryAdvice::Ambiguous => Self::CouldNotRun(error.to_string()),
        }
    }
}

/// Returns the operation whose step issued `command`.
pub(super) fn owner<'a>(fleet: &'a FleetState, command: &NodeCommand) -> Option<&'a Operation> {
    let operation = fleet.node(command.node_id.as_str())?.operation()?;
    (operation.command.as_ref() == Some(&command.id)).then_some(operation)
}

/// Records that a provider did not start a repair.
pub(super) fn record(fleet: &FleetState, command: &NodeCommand, setback: Setback) -> Kind {
    let (error, could_not_run) = match (setback, owner(fleet, command)) {
        (Setback::Refused(reason), Some(operation)) => {
            return Kind::AdvanceOperation(advance(operation, Change::Skip, &reason));
        }
        (Setback::Refused(reason), None) => (reason, false),
        (Setback::CouldNotRun(reason), _) => (reason, true),
    };
    Kind::AcknowledgeCommand(AcknowledgeCommand {
        could_not_run,
        ..acknowledge(command, CommandResult::Failed, error)
    })
}

pub(super) fn acknowledge(
    command: &NodeCommand,
    result: CommandResult,
    error: String,
) -> AcknowledgeCommand {
    AcknowledgeCommand {
        node_id: command.node_id.to_string(),
        command_id: command.id.to_string(),
        result: result.into(),
        error,
        ..AcknowledgeCommand::default()
    }
}
