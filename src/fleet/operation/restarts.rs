//! Restart of a machine through its provider, used when the agent is unreachable.

use crate::node::command::NodeCommand;

/// The parameter that marks a command as executed by the provider. The agent acknowledges the
/// command after the restart.
pub const BY_PROVIDER: (&str, &str) = ("by", "provider");

impl NodeCommand {
    /// Returns whether the provider executes this command.
    pub fn is_by_provider(&self) -> bool {
        self.parameters.get(BY_PROVIDER.0).is_some_and(|by| by == BY_PROVIDER.1)
    }
}
