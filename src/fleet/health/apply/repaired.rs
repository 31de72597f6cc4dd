//! Ends the faults that a repair has covered. A boot is a repair too, whatever has caused it.

use std::collections::BTreeSet;

use navarch_proto::{api::GpuIncidentKind, timestamp::to_unix_ms};

use super::gpu_records;
use crate::{
    GPU_PARAMETER,
    check::apply::untested,
    event::Context,
    health::{
        condition::{Condition, ConditionClass, ConditionSource},
        ending::Evidence,
        model::GPU_DRIVER_CHECK,
    },
    node::model::Node,
    operation::{
        apply::lifecycle::edit,
        model::{Cause, Step},
        repair_action::RepairAction,
    },
    scheduler::occupancy::removal::JobRule,
    state::FleetState,
    time::LogTime,
};

/// The checks that show whether the GPUs respond.
const GPU_CHECKS: [&str; 3] = ["boot", "nvml", GPU_DRIVER_CHECK];

/// Returns the faults that the success of the node's current step ends. `at` is as in
/// [`Evidence::Repair`].
pub(crate) fn ended_by_step<'a>(
    state: &FleetState,
    node: &'a Node,
    at: Option<LogTime>,
) -> Vec<&'a Condition> {
    let Some(operation) = node.operation() else { return Vec::new() };
    let Some(action) = state.current_repair(node) else { return Vec::new() };
    let command = operation.command.as_ref().and_then(|id| state.command(id.as_str()));
    let only = command.and_then(|one| one.parameters.get(GPU_PARAMETER));
    let repair = Evidence::Repair { action, at, is_requested: operation.cause == Cause::Operator };
    let is_reached = |fault: &&Condition| {
        only.is_none_or(|uuid| *state.gpu_of(node, fault.event.as_deref()) == **uuid)
    };
    node.conditions().iter().filter(|one| one.is_ended_by(repair)).filter(is_reached).collect()
}

/// Follows the success of the node's current step.
pub(crate) fn after_step(
    state: &mut FleetState,
    context: &Context<'_>,
    node: &Node,
    at: Option<LogTime>,
) {
    let Some(operation) = node.operation() else { return };
    let (action, is_planned) = (state.current_repair(node), operation.cause == Cause::Planned);
    if !is_planned && (action.is_some() || operation.step() == Some(Step::AwaitOwner)) {
        untested::note_repair(state, node, action, &[]);
    }
    let Some(action) = action else { return };
    let ended = ended_by_step(state, node, at);
    // The repairs of all other causes are in the node's incident.
    end(state, context, node, &ended, (action, is_planned));
}

/// Follows a report of all checks, whose findings are `seen`. Only such a report shows that the GPUs
/// have come back from a boot.
pub(super) fn after_boot(
    state: &mut FleetState,
    context: &Context<'_>,
    node: &Node,
    seen: &[Condition],
) {
    let awaits_result = node.operation().is_some_and(|one| {
        one.command.is_some() && one.step().is_some_and(|step| step.repair().is_some())
    });
    let at = node.lifecycle().rebooted_at;
    if at.is_none()
        || awaits_result
        || node.is_unconfirmed()
        || seen.iter().any(|one| one.event.is_none() && GPU_CHECKS.contains(&&*one.rule))
        || !JobRule::Boot.is_enforced()
    {
        return;
    }
    let boot = Evidence::Repair { action: RepairAction::Reboot, at, is_requested: false };
    let is_back = |fault: &&Condition| {
        let gpu = state.gpu_of(node, fault.event.as_deref());
        node.inventory().missing.iter().all(|one| *one.uuid != *gpu)
    };
    let ended = node.conditions().iter().filter(|one| one.is_ended_by(boot)).filter(is_back);
    let ended: Vec<_> = ended.collect();
    end(state, context, node, &ended, (RepairAction::Reboot, true));
}

/// Removes faults. A repair that `is_unrecorded` enters their GPUs' histories, so that it is not taken for a
/// repair again if the fault returns.
fn end(
    state: &mut FleetState,
    context: &Context<'_>,
    node: &Node,
    ended: &[&Condition],
    (action, is_unrecorded): (RepairAction, bool),
) {
    let id = node.id.as_str();
    // The work on a machine can cause a fault, which then says nothing about the GPU.
    let own = ended.iter().filter(|fault| !fault.in_maintenance);
    let key =
        |fault: &&Condition| state.gpu_record_key(node, state.gpu_of(node, fault.event.as_deref()));
    let gpus: BTreeSet<_> = own.map(key).collect();
    for gpu in gpus.iter().filter(|_| is_unrecorded) {
        let kind = GpuIncidentKind::Repaired;
        gpu_records::record_incident(state, context, gpu, kind, id, action.name());
    }
    edit(state, id, |lifecycle| {
        lifecycle.conditions.retain(|one| !ended.iter().any(|fault| fault.is_same(one)));
    });
    if !ended.is_empty() {
        untested::note_repair(state, node, Some(action), ended);
    }
}

/// Notes that a boot has failed as a repair, if `seen` is a fault of the boot before.
pub(super) fn note_return(state: &mut FleetState, node: &Node, seen: &mut Condition) {
    let Some(booted_at) = node.lifecycle().rebooted_at else { return };
    // An agent can deliver an event of the previous boot after it has registered again.
    let happened_at = seen.event.as_ref().and_then(|event| event.timestamp);
    let is_new = happened_at.is_none_or(|at| booted_at.as_ms() <= to_unix_ms(&at));
    if !is_new || (seen.source, seen.class) != (ConditionSource::Event, ConditionClass::Fault) {
        return;
    }
    edit(state, node.id.as_str(), |lifecycle| {
        let known = lifecycle.conditions.iter_mut().find(|one| one.is_same(seen));
        if let Some(known) = known.filter(|one| one.is_fault() && one.last_seen < booted_at) {
            known.tried = known.tried.max(Some(RepairAction::Reboot));
            seen.tried = seen.tried.max(known.tried);
        }
    });
}
