//! Below feature level 2, a scale-down drains and terminates machines without an operation.

use std::sync::Arc;

use navarch_fleet::{Drain, FleetState, Instance, InstanceState, Node, SchedulingState};
use navarch_proto::fleet::{DrainNode, PoolSpec, RefuseDrain, UncordonNode, proposal::Kind};

use super::{
    drains::{DRAIN_DEADLINE_MS, is_scale_down},
    replacement::candidate::candidate,
};
use crate::{
    pool::removals::{self, Kept},
    scheduler::{occupation::Occupation, view::SchedulerView},
};

/// Returns the next steps for removing `instances`.
pub(crate) fn remove(
    fleet: &FleetState,
    spec: &PoolSpec,
    view: Option<&SchedulerView>,
    instances: &[&Instance],
    now_ms: u64,
) -> Option<Vec<Kind>> {
    let next = |instance: &&Instance| {
        let is_busy = view.is_some_and(|view| view.occupation(fleet, instance) == Occupation::Busy);
        let step = step(fleet, instance, deadline_ms(spec, now_ms));
        // A busy machine is not terminated, because work may have started on it after its drain
        // finished.
        let cuts_off = is_busy && matches!(step, Some(Kind::TerminateInstance(_)));
        step.filter(|_| !cuts_off && !fleet.is_observed(instance))
    };
    (!fleet.has_operations()).then(|| instances.iter().filter_map(next).collect())
}

/// Returns whether a pool's drains continue although other machines would be chosen now.
pub(crate) fn keeps_earlier_choice(fleet: &FleetState, view: Option<&SchedulerView>) -> bool {
    !fleet.has_operations() && view.is_none()
}

/// Returns the deadline for a scale-down drain, or 0 for none. Work may run for weeks, so a
/// deadline applies only if it is configured or an operator has forced the pool's removal.
fn deadline_ms(spec: &PoolSpec, now_ms: u64) -> u64 {
    match spec.workload.as_ref().map_or(0, |workload| workload.drain_deadline_ms) {
        0 if spec.retiring => now_ms.saturating_add(DRAIN_DEADLINE_MS),
        0 => 0,
        limit_ms => now_ms.saturating_add(limit_ms),
    }
}

/// Returns the next step for removing an instance, or `None` while its node is being checked or
/// drained.
fn step(fleet: &FleetState, instance: &Instance, deadline_ms: u64) -> Option<Kind> {
    let reason = removals::reason(fleet, instance);
    let terminate = |reason| removals::terminate(instance, reason);
    let Some(node) = fleet.node_of_instance(instance.id.as_str()) else {
        return Some(terminate(reason));
    };
    match node.administrative {
        SchedulingState::Draining(Drain { drained: true, .. }) | SchedulingState::Terminated => {
            Some(terminate(reason))
        }
        SchedulingState::Draining(Drain { drained: false, .. }) => None,
        // A drain ends the wait for the check, so canceling it would leave the node cordoned for good.
        SchedulingState::Cordoned if node.awaits_preflight => None,
        SchedulingState::Active | SchedulingState::Cordoned => Some(Kind::DrainNode(DrainNode {
            node_id: node.id.as_str().to_owned(),
            reason,
            deadline_ms,
            ..DrainNode::default()
        })),
    }
}

/// Cancels scale-down drains of instances that are needed again, because the target rose, another
/// instance is gone, or an idle instance is removed instead. Drains of instances that are due for
/// replacement continue.
pub(crate) fn cancel_needless(
    fleet: &FleetState,
    kept: &Kept<'_>,
    now_ms: u64,
) -> Option<Vec<Kind>> {
    let spared = |node: &Arc<Node>| {
        let SchedulingState::Draining(drain) = node.administrative else { return None };
        let instance = fleet.instance_of(node)?;
        let stays =
            instance.state == InstanceState::Running && candidate(fleet, node, now_ms).is_none();
        let reason = removals::why_needless(fleet, instance, kept)?;
        if is_scale_down(node) && stays { spare(node, drain, reason) } else { None }
    };
    (!fleet.has_operations()).then(|| fleet.inactive_nodes().filter_map(spared).collect())
}

/// Returns the proposal that cancels a scale-down drain. An earlier cordon is restored, or the node
/// stays drained if its drain has finished. An unhealthy verdict is kept, because only an operator
/// may clear it.
fn spare(node: &Node, drain: Drain, reason: String) -> Option<Kind> {
    let node_id = node.id.as_str().to_owned();
    let node_revision = node.revision.0;
    match drain {
        Drain { drained: false, .. } => {
            Some(Kind::RefuseDrain(RefuseDrain { node_id, reason, node_revision }))
        }
        Drain { cordoned_before: false, .. } => {
            let keep_verdict = true;
            let uncordon =
                UncordonNode { node_id, reason, keep_verdict, ..UncordonNode::default() };
            Some(Kind::UncordonNode(uncordon))
        }
        Drain { .. } => None,
    }
}
