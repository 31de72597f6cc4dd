//! GPU quarantine. For a week, a new machine is rejected if it has a GPU from a machine that failed
//! as unhealthy. A faulty GPU that leaves its machine in another way is remembered for longer.

use std::sync::Arc;

use navarch_proto::{
    api::{DecidingEvent, GpuIncidentKind},
    fleet::FailureKind,
};

use super::{gpu_records, missing_gpus};
use crate::{
    event::Context,
    health::{
        condition::Condition,
        quarantined_gpu::{Quarantine, QuarantinedGpu},
    },
    ids::{NodeId, PoolName},
    instance::{
        apply::fail_instance,
        model::Instance,
        state::{InstanceState, InstanceStep},
    },
    limits::{MAX_QUARANTINED_GPUS, MAX_REASON_BYTES, RETAIN_QUARANTINED_GPUS_MS},
    node::model::Node,
    operation::repair_action::RepairAction,
    replay::feature::Feature,
    state::FleetState,
    text::stored,
    time::{DAY_MS, LogTime},
    wording::wording,
};

/// The name of the condition for a GPU that has been faulty in another machine.
pub(super) const QUARANTINE_RULE: &str = "quarantined-gpu";
/// How long a faulty GPU is remembered after it has left its machine, as for a shelf of spare parts.
const REMOVED_MS: u64 = 90 * DAY_MS;

/// Quarantines the GPUs that leave a node with a fault that no boot ends.
pub(crate) fn keep_faults(
    state: &mut FleetState,
    context: &Context<'_>,
    node: &Node,
    leaves: impl Fn(&str) -> bool,
) {
    for fault in node.faults().filter(|fault| fault.outlasts_boots()) {
        let uuid = state.gpu_of(node, fault.event.as_deref());
        if *uuid != *node.id.as_str() && leaves(&uuid) {
            let gpu = QuarantinedGpu {
                instance_id: node.instance_id.as_ref().map_or("", |id| id.as_str()).into(),
                reason: stored(&describe(node, fault), MAX_REASON_BYTES),
                at: Some(context.now),
                until: context.now.plus_ms(REMOVED_MS),
            };
            let reason = Arc::clone(&gpu.reason);
            add(state, context, (&uuid, &node.id), &reason, (gpu, node.pool.clone()));
        }
    }
}

/// Describes a GPU's fault for a reader who has met the GPU in another machine.
pub(super) fn describe(node: &Node, fault: &Condition) -> String {
    format!("on node {}: {}", node.id, fault.description())
}

fn add(
    state: &mut FleetState,
    context: &Context<'_>,
    (uuid, node): (&str, &NodeId),
    reason: &str,
    (gpu, pool): (QuarantinedGpu, Option<PoolName>),
) {
    let kind = GpuIncidentKind::Quarantined;
    gpu_records::record_incident(state, context, uuid, kind, node.as_str(), reason);
    if state.quarantined_gpus.len() < MAX_QUARANTINED_GPUS {
        state.quarantined_gpus.insert(Arc::from(uuid), Quarantine { gpu, pool });
    }
}

/// Quarantines the GPUs of an instance's node, except those that another live node also reports.
pub(crate) fn remember(
    state: &mut FleetState,
    context: &Context<'_>,
    instance: &Instance,
    reason: &str,
) {
    let node = instance.node_id.as_ref().and_then(|id| state.nodes.get(id.as_str()));
    // A GPU driver failure is no evidence of a hardware fault.
    let node = node.filter(|node| {
        !state.supports(Feature::GpuDriverFault) || !node.health.is_only_gpu_driver()
    });
    let uuids = node.map(|node| uuids(node)).unwrap_or_default();
    quarantine(state, context, instance, uuids, reason);
}

/// Quarantines the given GPUs of an instance's node, unless another live node reports them.
pub(crate) fn quarantine(
    state: &mut FleetState,
    context: &Context<'_>,
    instance: &Instance,
    uuids: Vec<String>,
    reason: &str,
) {
    let gpu = QuarantinedGpu {
        instance_id: Arc::from(instance.id.as_str()),
        reason: stored(reason, MAX_REASON_BYTES),
        at: Some(context.now),
        until: context.now.plus_ms(RETAIN_QUARANTINED_GPUS_MS),
    };
    let pool = state.supports(Feature::GpuRecords).then(|| instance.pool.clone());
    let Some(node_id) = &instance.node_id else { return };
    for uuid in uuids {
        if !is_shared(state, node_id, &uuid) {
            add(state, context, (&uuid, node_id), reason, (gpu.clone(), pool.clone()));
        }
    }
}

/// Fails a newly running instance whose node has a quarantined GPU. This also starts a backoff, so
/// that the same machine is not launched repeatedly.
pub(crate) fn refuse(state: &mut FleetState, context: &mut Context<'_>, id: &str) {
    // No instance is marked as failed while a restored fleet awaits review (adopt mode).
    if state.quarantined_gpus.is_empty() || state.adoption.is_some() {
        return;
    }
    // An adopted machine may be running jobs, and failing its instance would kill them without a
    // drain.
    let is_new = |one: &&Arc<Instance>| one.state == InstanceState::Running && !one.adopted;
    let Some(instance) = state.instances.get(id).filter(is_new) else { return };
    let instance = Arc::clone(instance);
    let Some(node) = instance.node_id.as_ref().and_then(|id| state.nodes.get(id.as_str())) else {
        return;
    };
    let Some(uuid) = quarantined(state, node, context.now) else { return };
    if state.repairs_host_of(node) {
        // A relaunch in reserved capacity would get the same faulty host, so request a host repair.
        let node = Arc::clone(node);
        let reason = wording!(state.level(), faulty_host_returned(&uuid));
        let action = RepairAction::RepairHost.name().to_owned();
        let event =
            DecidingEvent { gpu_index: -1, gpu_uuid: uuid, action, ..DecidingEvent::default() };
        return missing_gpus::latch(state, context, &node, QUARANTINE_RULE, &reason, Some(&event));
    }
    if state.supports(Feature::ObserveMode) && state.is_observed(&instance) {
        return;
    }
    let kind = FailureKind::BadGpu;
    let Ok(after) = instance.next(InstanceStep::Fail(kind)) else { return };
    let reason = wording!(state.level(), gpu_is_quarantined(uuid));
    fail_instance::fail(state, context, &instance, kind, after, &reason);
    fail_instance::open_backoff(state, context, &instance, kind);
}

/// Returns the UUID of a GPU of `node` that is in quarantine.
pub(crate) fn quarantined(state: &FleetState, node: &Node, now: LogTime) -> Option<String> {
    let remembered = |uuid: &String| {
        let known = state.quarantined_gpus.get(uuid.as_str());
        known.is_some_and(|known| known.gpu.until > now)
    };
    uuids(node).into_iter().find(remembered).filter(|uuid| !is_shared(state, &node.id, uuid))
}

/// Returns whether another live node reports the same GPU UUID, which makes the UUID unreliable:
/// agents may make up UUIDs or report another machine's. Always false at level 0.
fn is_shared(state: &FleetState, node: &NodeId, uuid: &str) -> bool {
    state.supports(Feature::GpuRecords) && state.nodes.is_gpu_shared(node, uuid)
}

/// Removes expired quarantines and returns how many were removed.
pub(crate) fn drop_expired(state: &mut FleetState, context: &Context<'_>, limit: usize) -> usize {
    let due: Vec<Arc<str>> = state
        .quarantined_gpus
        .iter()
        .filter(|(_, known)| known.gpu.until <= context.now)
        .take(limit)
        .map(|(uuid, _)| Arc::clone(uuid))
        .collect();
    for uuid in &due {
        state.quarantined_gpus.remove(uuid);
    }
    due.len()
}

pub(crate) fn uuids(node: &Node) -> Vec<String> {
    let gpus = node.inventory().gpus;
    gpus.into_iter().map(|gpu| gpu.uuid).filter(|uuid| !uuid.is_empty()).collect()
}
