//! Queries for a node's current and earlier repairs, and the GPUs that they concern.

use std::sync::Arc;

use navarch_proto::api::{DecidingEvent, GpuIncidentKind, GpuInfo, NodeCommandType};

use super::repair_action::RepairAction;
use crate::{
    health::model::Health,
    limits::REPAIR_HOLDS_MS,
    node::{command::NodeCommand, model::Node},
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
};

/// The label in which an agent lists the repairs that it may perform, separated by commas.
pub const REPAIR_LABEL: &str = "navarch.repair";
/// The parameter of a command that the leader issued for a node with work, after its deadline.
pub const AT_DEADLINE: &str = "at_deadline";

impl NodeCommand {
    /// Returns the repair that this command performs, if any.
    pub fn repair(&self) -> Option<RepairAction> {
        let name = self.parameters.get("name")?;
        let is_diagnostic = self.command_type == NodeCommandType::RunDiagnostic;
        let action = RepairAction::of_diagnostic(name).filter(|_| is_diagnostic)?;
        Some(if self.is_power_cycle() { RepairAction::Restart } else { action })
    }
}

impl FleetState {
    /// Returns the key under which a node's reports about a GPU are recorded. From feature level 1
    /// on, the key is the node ID while another live node reports the same GPU, so that a false
    /// report cannot harm the other node's GPU.
    pub(crate) fn gpu_record_key(&self, node: &Node, gpu: Arc<str>) -> Arc<str> {
        let is_shared =
            self.supports(Feature::GpuRecords) && self.nodes.is_gpu_shared(&node.id, &gpu);
        if is_shared { Arc::from(node.id.as_str()) } else { gpu }
    }

    /// Returns the UUID of the event's GPU, or the node ID if the node has no such GPU. The index of a
    /// missing GPU belongs to another one.
    pub(crate) fn gpu_of(&self, node: &Node, event: Option<&DecidingEvent>) -> Arc<str> {
        let named = event.filter(|_| self.tracks_parts()).map(|event| &*event.gpu_uuid);
        let is_missing = |uuid: &&str| node.inventory().missing.iter().any(|one| one.uuid == *uuid);
        named.filter(is_missing).map_or_else(|| gpu_of(node, event), Arc::from)
    }

    /// Returns the most disruptive repair that the event's GPU had in the week before `since`.
    pub(crate) fn recent_repair(
        &self,
        node: &Node,
        event: Option<&DecidingEvent>,
        since: LogTime,
    ) -> Option<RepairAction> {
        let gpu = self.gpu_of(node, event);
        // A fault can return in the millisecond in which its repair has ended.
        let since = since.plus_ms(self.tracks_parts().into());
        // While another node reports the same GPU UUID, this node's incidents are recorded under its
        // node ID instead of the UUID.
        let by_record_key =
            self.repaired_before(&self.gpu_record_key(node, Arc::clone(&gpu)), since);
        by_record_key.max(self.repaired_before(&gpu, since))
    }

    /// Returns the most disruptive recent repair of the GPU. The GPU has failed again, so that
    /// repair did not fix it.
    fn repaired_before(&self, gpu: &str, since: LogTime) -> Option<RepairAction> {
        let history = self.gpu_history(gpu, since.minus_ms(REPAIR_HOLDS_MS));
        let lately = history.iter().filter(|incident| {
            let is_repair =
                [GpuIncidentKind::Repaired, GpuIncidentKind::RepairFailed].contains(&incident.kind);
            is_repair && incident.at < since && incident.at.plus_ms(REPAIR_HOLDS_MS) > since
        });
        let most = lately.filter_map(|incident| RepairAction::named(&incident.text)).max();
        // If the provider returned the same faulty GPU, the host repair is requested once more.
        if self.host_repairs_before(gpu, since) == 1 {
            most.min(Some(RepairAction::Reboot))
        } else {
            most
        }
    }
}

/// Returns the health event behind each unhealthy verdict, or `None` for a failed check.
fn findings(health: &Health) -> impl Iterator<Item = Option<&DecidingEvent>> {
    let others = health.also.iter().map(|finding| finding.event.as_deref());
    std::iter::once(health.event.as_deref()).chain(others)
}

/// Returns the strongest repair that any finding requests, with its event, or `None` if no known
/// repair helps. A failed check, such as a missing GPU, implies a reboot.
pub(crate) fn wanted(health: &Health) -> Option<(RepairAction, Option<&DecidingEvent>)> {
    let mut most = None;
    let by_rules =
        |event: &Option<&DecidingEvent>| event.is_none_or(|one| one.requested_by.is_empty());
    for event in findings(health).filter(by_rules) {
        let action =
            event.map_or(Some(RepairAction::Reboot), |one| RepairAction::named(&one.action))?;
        if most.is_none_or(|(least, _)| least < action) {
            most = Some((action, event));
        }
    }
    most
}

impl Node {
    /// Returns whether the node's agent is allowed to perform `action`.
    pub fn allows_repair(&self, action: RepairAction) -> bool {
        let allowed = self.metadata().labels.remove(REPAIR_LABEL);
        allowed.is_some_and(|allowed| allowed.split(',').any(|one| one.trim() == action.name()))
    }
}

/// Returns the UUID of the event's GPU among those that the node lists, or else the node id.
pub(crate) fn gpu_of(node: &Node, event: Option<&DecidingEvent>) -> Arc<str> {
    let Some(event) = event else { return Arc::from(node.id.as_str()) };
    let gpus = node.inventory().gpus;
    match gpus.iter().find(|gpu| !gpu.uuid.is_empty() && gpu.uuid == event.gpu_uuid) {
        Some(gpu) => Arc::from(gpu.uuid.as_str()),
        None => gpu_at(node, &gpus, event.gpu_index),
    }
}

/// Returns the GPU that the node's verdict requests a repair for.
pub(crate) fn repaired_gpu(node: &Node) -> Arc<str> {
    gpu_of(node, wanted(&node.health).map_or(node.health.event.as_deref(), |(_, event)| event))
}

/// Returns the UUID of the node's GPU at `index`, or the node id if there is none.
pub(crate) fn gpu_at(node: &Node, gpus: &[GpuInfo], index: i32) -> Arc<str> {
    let gpu = gpus.iter().find(|gpu| gpu.index == index && !gpu.uuid.is_empty());
    Arc::from(gpu.map_or(node.id.as_str(), |gpu| gpu.uuid.as_str()))
}
