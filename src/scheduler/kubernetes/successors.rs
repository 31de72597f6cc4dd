//! What the Pods need that will replace others, or that are about to ask for a node.

use std::sync::Arc;

use super::{
    devices::{DEVICES_OF, Devices},
    pod::{Pod, Role, milliseconds},
    spread,
    waiting::node_selector,
};
use crate::{WaitingWork, waiting::add};

/// How long a scheduler may take to look at a new Pod, in milliseconds.
const NEW_FOR_MS: u64 = 60_000;

/// Returns what a Pod like this one takes from a node, or `None` if its claims are unknown.
pub(super) fn like(pod: &Pod, devices: Option<&Devices<'_>>) -> Option<WaitingWork> {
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
        spread: spread::groups(pod),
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
    all.filter_map(|pod| Some(WaitingWork { id: pod.id(), ..like(pod, devices)? })).collect()
}
