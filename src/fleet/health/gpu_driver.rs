//! Helpers for nodes whose GPU driver fails: how many GPUs they should have, and the label that
//! explains why a repair is waiting.

use super::model::{GPU_DRIVER_CHECK, Health};
use crate::{node::model::Node, state::FleetState};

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
        launched_with.max(node.last_known_gpus())
    }
}
