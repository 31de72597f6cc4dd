//! Host repair by the provider. A reservation has no spare capacity for a replacement, so a repair
//! is requested before the machine is terminated. The request is stored as a node command that the
//! agent never receives.

use std::sync::Arc;

use navarch_proto::{api::GpuIncidentKind, fleet::PoolProvider};

use super::{repair_action::RepairAction, repairs::repaired_gpu};
use crate::{
    limits::REPAIR_HOLDS_MS,
    node::{command::NodeCommand, model::Node},
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
};

impl NodeCommand {
    /// Returns whether this command requests a host repair from the provider.
    pub fn is_host_repair(&self) -> bool {
        self.is_by_provider() && self.repair() == Some(RepairAction::RepairHost)
    }
}

impl FleetState {
    /// Returns whether host repair applies to the node, because its pool enables it or its machine
    /// is reserved.
    pub fn repairs_host_of(&self, node: &Node) -> bool {
        let Some(instance) = self.instance_of(node) else { return false };
        let Some(spec) = self.pool_spec(instance.pool.as_str()) else { return false };
        let reserves = |entry: &PoolProvider| {
            let by_market = matches!(entry.market.as_str(), "reserved" | "reservation-bound");
            entry.name == instance.provider.as_str() && (by_market || !entry.reservation.is_empty())
        };
        self.supports(Feature::Repairs)
            && RepairAction::RepairHost.is_made_by(spec)
            && (!spec.repair.is_empty() || spec.providers.iter().any(reserves))
            // The node must report a boot ID, because only a new boot ID shows that the host repair
            // has finished.
            && !node.boot_id().is_empty()
    }

    /// Returns the GPU that made a node unhealthy again, although the node's host was repaired for
    /// that GPU within the last week.
    pub fn unrepaired_gpu(&self, node: &Node) -> Option<Arc<str>> {
        let gpu = repaired_gpu(node);
        let is_gpu = *gpu != *node.id.as_str();
        (is_gpu && self.host_repairs_before(&gpu, node.health.latched_at?) > 0).then_some(gpu)
    }

    /// Counts the provider's repairs of a GPU's host in the week before `since`.
    pub(crate) fn host_repairs_before(&self, gpu: &str, since: LogTime) -> u32 {
        let incidents = self.gpu_history(gpu, since.minus_ms(REPAIR_HOLDS_MS)).into_iter();
        let repairs = incidents.filter(|one| {
            one.kind == GpuIncidentKind::Repaired
                && *one.text == *RepairAction::RepairHost.name()
                && one.at < since
                && one.at.plus_ms(REPAIR_HOLDS_MS) > since
        });
        repairs.map(|one| one.count).fold(0, u32::saturating_add)
    }

    /// Returns a node's unfinished commands, except those that are not sent to its agent.
    pub fn commands_for_agent<'a>(
        &'a self,
        node: &str,
    ) -> impl Iterator<Item = &'a Arc<NodeCommand>> + use<'a> {
        self.open_commands_of(node).filter(|command| {
            (!self.supports(Feature::Repairs) || !command.is_host_repair())
                && self.node(command.node_id.as_str()).is_none_or(|one| !command.awaits_boot(one))
        })
    }
}
