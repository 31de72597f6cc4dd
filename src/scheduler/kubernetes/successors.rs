//! What the Pods need that will replace others, or that are about to ask for a node.

use std::sync::Arc;

use super::{
    devices::{DEVICES_OF, Devices},
    neighbors::Neighbors,
    pod::{Pod, Role, milliseconds},
    spread,
    volumes::Volumes,
    waiting::node_selector,
};
use crate::{SchedulerNode, WaitingWork, waiting::add};

/// How long a scheduler may take to look at a new Pod, in milliseconds.
const NEW_FOR_MS: u64 = 60_000;

/// What decides where the successor of a running Pod can start.
pub(super) struct Surroundings<'a> {
    pub devices: Option<&'a Devices<'a>>,
    pub neighbors: Neighbors,
    pub volumes: Volumes<'a>,
}

impl Surroundings<'_> {
    /// Returns what a running Pod has of its node, or `None` if its claims are unknown.
    pub(super) fn needs(&self, pod: &Pod) -> Option<WaitingWork> {
        Some(WaitingWork { spread: self.neighbors.groups(pod), ..like(pod, self.devices)? })
    }

    /// Completes the `needs` of a replica on the node `own` to those of its successor.
    ///
    /// # Errors
    ///
    /// Returns the [doubt](crate::Work::doubt) that keeps the replica on its node.
    pub(super) fn successor(
        &self,
        pod: &Pod,
        needs: Option<WaitingWork>,
        own: &SchedulerNode,
        nodes: &[SchedulerNode],
    ) -> Result<WaitingWork, String> {
        let mut successor = needs.ok_or("has a resource claim that Navarch cannot read")?;
        if self.devices.is_some_and(|devices| devices.is_selective(pod)) {
            return Err("has a resource claim with a selector".to_owned());
        }
        self.neighbors.confine(pod, own, nodes, &mut successor)?;
        self.volumes.confine(pod, &mut successor)?;
        Ok(successor)
    }
}

/// Returns what a Pod like this one takes from a node, or `None` if its claims are unknown.
fn like(pod: &Pod, devices: Option<&Devices<'_>>) -> Option<WaitingWork> {
    let mut per_node = pod.spec.requests();
    if pod.claim_names().next().is_some() {
        let devices = devices?;
        match devices.allocated_to(pod) {
            Some(allocated) => {
                for device in allocated {
                    *per_node.entry(format!("{DEVICES_OF}{}", device.driver)).or_default() += 1;
                }
            }
            None => add(&mut per_node, &devices.claimed_by(pod).ok()?.resources),
        }
    }
    Some(WaitingWork {
        count: 1,
        per_node,
        node_selector: node_selector(&pod.spec),
        tolerations: pod.spec.tolerations.clone(),
        ..WaitingWork::default()
    })
}

/// Returns the new Pods that have no answer from their scheduler, and the successors that are created
/// only once an evicted Pod is gone.
pub(super) fn arriving(
    pods: &[Arc<Pod>],
    devices: Option<&Devices<'_>>,
    now_ms: u64,
) -> Vec<WaitingWork> {
    let is_arriving = |pod: &&Arc<Pod>| match pod.spec.node_name.is_empty() {
        true => {
            let created_ms = pod.metadata.creation_timestamp.as_deref().and_then(milliseconds);
            pod.unscheduled().is_none()
                && !pod.is_terminating()
                && created_ms.is_none_or(|at| now_ms < at.saturating_add(NEW_FOR_MS))
        }
        false => {
            pod.is_terminating() && pod.blocks_replacement() && pod.role() == Role::Reschedulable
        }
    };
    let all = pods.iter().filter(is_arriving).filter(|pod| pod.has_devices() && !pod.is_daemon());
    let work = |pod: &Arc<Pod>| {
        Some(WaitingWork { id: pod.id(), spread: spread::groups(pod), ..like(pod, devices)? })
    };
    all.filter_map(work).collect()
}
