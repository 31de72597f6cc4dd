//! Restart of a machine through its provider, used when the agent is unreachable.

use crate::{
    feature::Feature,
    model::{Liveness, Node, NodeCommand},
    repairs::{RepairAction, RepairStep},
    state::FleetState,
};

/// The parameter that marks a command as executed by the provider. The agent acknowledges the
/// command after the restart.
pub const BY_PROVIDER: (&str, &str) = ("by", "provider");

impl NodeCommand {
    /// Returns whether the provider executes this command.
    pub fn is_by_provider(&self) -> bool {
        self.parameters.get(BY_PROVIDER.0).is_some_and(|by| by == BY_PROVIDER.1)
    }
}

impl FleetState {
    /// Returns the progress of a lost node's restart, or `None` if no restart applies. A node that
    /// is lost again while its restart command is still stored (one day) is replaced instead.
    pub fn restart(&self, node: &Node) -> Option<RepairStep> {
        let Liveness::Lost(_) = node.liveness else { return None };
        let instance = self.instance_of(node)?;
        let spec = self.pool_spec(instance.pool.as_str())?;
        let made = RepairAction::Reboot.is_made_by(spec);
        if !self.supports(Feature::Repairs) || !made || instance.is_being_replaced() {
            return None;
        }
        let commands = self.commands_of(node.id.as_str());
        match commands.iter().rev().find(|command| command.is_by_provider()) {
            Some(last) => last.state.is_open().then_some(RepairStep::Running),
            // Old agents report no boot id, so they cannot confirm that the restart worked.
            None => (!node.boot_id().is_empty()).then_some(RepairStep::Due),
        }
    }
}
