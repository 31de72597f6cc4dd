//! The commands that end a wait.

use std::fmt;

use navarch_fleet::{NodeId, OperationId, shell_command};

/// What an operator can run to remove the obstacle of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Uncordons a node, which keeps its faults and lets their repair run.
    EndMaintenance(NodeId),
    /// Skips the delay before the next attempt.
    Retry(OperationId),
}

impl Remedy {
    /// Returns the shell command.
    pub fn command(&self) -> String {
        match self {
            Self::EndMaintenance(node) => shell_command("uncordon", node.as_str()),
            Self::Retry(id) => format!("navarch operation retry {id}"),
        }
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let command = self.command();
        match self {
            Self::EndMaintenance(_) => write!(formatter, "run `{command}` to end the maintenance"),
            Self::Retry(_) => write!(formatter, "`{command}` skips the retry delay"),
        }
    }
}
