//! Helpers for nodes whose GPU driver fails or is unloaded: how many GPUs they should have, when their
//! agent closes the driver, and the label that explains why a repair is waiting.

use super::model::{GPU_DRIVER_CHECK, Health};
use crate::{
    node::{model::Node, scheduling_state::SchedulingState},
    operation::model::{Cause, Operation},
    replay::feature::Feature,
    state::FleetState,
};

/// The label in which the control plane saves a node's previous GPU count when the node registers
/// again without GPUs.
pub const EARLIER_GPUS_LABEL: &str = "navarch.earlier-gpus";
/// The node label in which an agent reports why it cannot list the processes that use the GPUs,
/// while that problem delays a repair.
pub const REPAIR_WAIT_LABEL: &str = "navarch.repair-waits";

impl Node {
    /// Returns the value of a label from the node's last registration.
    pub fn label(&self, name: &str) -> Option<String> {
        self.inventory().metadata?.labels.remove(name)
    }

    /// Returns the GPU count from the node's last registration that had any GPUs.
    pub fn last_known_gpus(&self) -> u32 {
        match self.gpu_count {
            0 => self.label(EARLIER_GPUS_LABEL).and_then(|count| count.parse().ok()).unwrap_or(0),
            count => count,
        }
    }
}

impl Health {
    /// Whether the GPU driver is the only reason for an unhealthy verdict.
    pub fn is_only_gpu_driver(&self) -> bool {
        self.latched && *self.rule == *GPU_DRIVER_CHECK && self.also.is_empty()
    }
}

impl FleetState {
    /// Returns how many GPUs a node should have, according to its provider or to its registrations;
    /// 0 if neither shows any.
    pub fn expected_gpus(&self, node: &Node) -> u32 {
        let launched_with = self.instance_of(node).map_or(0, |instance| instance.gpu_count);
        // Only a node that is not healthy can lack one, which saves decoding the others' inventories.
        let earlier = if node.conditions().is_empty() { 0 } else { self.earlier_gpus(node) };
        launched_with.max(node.last_known_gpus()).max(earlier)
    }

    /// Returns how many GPUs the node has had, without those that it still has but its agent cannot
    /// read, as when a virtual machine uses them.
    pub(crate) fn earlier_gpus(&self, node: &Node) -> u32 {
        if !self.tracks_parts() {
            return 0;
        }
        let missing = u32::try_from(node.inventory().missing.len()).unwrap_or(0);
        node.gpu_count + missing.saturating_sub(node.installed_gpus() - node.gpu_count)
    }

    /// Returns whether the agent should close the GPU driver, so that an operator can unload it: the
    /// operator's drain has finished, and nothing else has work for the agent.
    #[doc(hidden)]
    pub fn closes_driver(&self, node: &Node) -> bool {
        let waits = |one: &Operation| {
            one.cause != Cause::Operator && one.started_at.is_none() && !one.is_disrupting()
        };
        matches!(node.scheduling_state, SchedulingState::Draining(drain) if drain.drained)
            && node.operator_hold().is_some_and(|hold| hold.drain.is_some())
            && node.operation().is_none_or(waits)
            && self.tracks_parts()
            && !self.is_leaving(node)
            && !node.is_unconfirmed()
            && self.open_commands_of(node.id.as_str()).next().is_none()
    }

    /// Returns whether the feature level ties faults to their parts.
    #[doc(hidden)]
    pub fn tracks_parts(&self) -> bool {
        self.supports(Feature::Parts)
    }
}
