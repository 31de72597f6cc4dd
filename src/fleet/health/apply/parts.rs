//! Follows the parts of a machine from one registration to the next. A fault leaves with its GPU, and
//! comes with that GPU to another machine.

use std::sync::Arc;

use navarch_agent_protocol::{machine_checks::is_latched, pci_address::PciAddress};
use navarch_proto::api::{DecidingEvent, GpuInfo};

use super::{
    findings::CHECK_RULE,
    quarantined_gpus::{self, QUARANTINE_RULE},
    reports::{follow_conditions, record_at_registration},
};
use crate::{
    GUIDS_LABEL,
    check::apply::untested,
    event::Context,
    health::{
        condition::{Condition, ConditionSource},
        ending::{Evidence, Exchanged},
    },
    incident::apply::findings,
    node::{inventory, model::Node},
    operation::{apply::lifecycle::edit, repair_action::RepairAction},
    state::FleetState,
};

/// Follows a node's new registration. `before` is its previous record.
pub(crate) fn follow(state: &mut FleetState, context: &mut Context<'_>, before: &Node) {
    let id = before.id.as_str();
    let node = state.nodes.get(id).filter(|node| node.inventory != before.inventory).cloned();
    let Some(node) = node.filter(|_| state.tracks_parts()) else { return };
    if [before.boot_id(), node.boot_id()].iter().all(|boot| !boot.is_empty())
        && before.boot_id() != node.boot_id()
    {
        keep_over_boot(state, before);
    }
    end_exchanged(state, context, before, &node);
    findings::record_parts(state, before, &node);
    if state.nodes.get(id).is_some_and(|one| one.lifecycle != node.lifecycle) {
        follow_conditions(state, context, &node);
    }
    let earlier = before.inventory();
    recognize(state, context, id, &[earlier.gpus, earlier.missing].concat());
}

/// Keeps the faults for which the new boot ID is no evidence.
fn keep_over_boot(state: &mut FleetState, before: &Node) {
    let now = state.log_time;
    let command = before.operation().and_then(|one| state.command(one.command.as_ref()?.as_str()));
    // The boot that ends a host repair or a power cycle is later than its faults.
    let is_awaited = command
        .is_some_and(|one| one.is_under_way() && (one.is_host_repair() || one.is_power_cycle()));
    let is_late = |one: &&Condition| !is_awaited && is_after_restore(state, before, one);
    let late: Vec<_> = before.faults().filter(is_late).collect();
    edit(state, before.id.as_str(), |lifecycle| {
        for fault in lifecycle.conditions.iter_mut().filter(|one| one.is_fault()) {
            // The boot that a restored record lacks can be older than a fault.
            if late.iter().any(|one| one.is_same(fault)) {
                fault.last_seen = now;
            }
            // A boot resets the counters, so their silence is no passing reading.
            if fault.source == ConditionSource::Check && is_latched(&fault.rule) {
                fault.source = ConditionSource::Event;
            }
        }
    });
}

/// Returns whether a restore lies between the registration in `before` and the fault.
fn is_after_restore(state: &FleetState, before: &Node, fault: &Condition) -> bool {
    (before.registered_at.as_ms() + 1..=fault.last_seen.as_ms()).contains(&state.restored_ms)
}

/// Returns whether the fault names no part, and only the node's test can show whether it is still there.
fn is_left_to_test(state: &FleetState, node: &Node, fault: &Condition) -> bool {
    (fault.needs_proof() || *fault.rule == *CHECK_RULE)
        && fault.event.as_ref().is_some_and(|event| event.gpu_uuid.is_empty())
        && state.tests_of(node).next().is_some()
}

/// Ends the faults of the parts that have been exchanged.
fn end_exchanged(state: &mut FleetState, context: &mut Context<'_>, before: &Node, node: &Node) {
    let earlier = before.inventory();
    let gone = inventory::exchanged(&earlier, &node.inventory());
    if gone.is_empty() {
        return;
    }
    let cards = |node: &Node| node.label(GUIDS_LABEL).unwrap_or_default();
    let (old_cards, new_cards) = (cards(before), cards(node));
    let has_new_cards = !old_cards.is_empty()
        && !new_cards.is_empty()
        && old_cards.split(',').all(|card| !new_cards.contains(card));
    let whole = (gone.len() == earlier.gpus.len() + earlier.missing.len())
        .then_some(if has_new_cards { Exchanged::Host } else { Exchanged::Board });
    let is_gone = |uuid: &str| gone.iter().any(|one| one == uuid);
    // The exchange that a restored record lacks can be older than a fault.
    let is_older = |fault: &Condition| {
        !is_after_restore(state, before, fault)
            || fault.event.as_ref().is_some_and(|event| is_gone(&event.gpu_uuid))
    };
    let is_ended = |fault: &&Condition| {
        // A check names its GPU by the UUID or by the PCI address.
        let address = fault.component.parse::<PciAddress>().ok();
        let is_at = |gpu: &&GpuInfo| address.is_some() && gpu.pci_bus_id.parse().ok() == address;
        let checked = earlier.gpus.iter().chain(&earlier.missing).find(is_at);
        let is_own = is_gone(&state.gpu_of(before, fault.event.as_deref()))
            || is_gone(checked.map_or(&fault.component, |gpu| &gpu.uuid));
        let new = (is_own || is_left_to_test(state, before, fault))
            .then_some(Exchanged::Part)
            .or(whole)
            .filter(|_| is_older(fault));
        new.is_some_and(|new| fault.is_ended_by(Evidence::Exchange(new)))
    };
    let current = state.nodes.get(node.id.as_str()).map_or(&[][..], |one| one.conditions());
    let left: Vec<_> = current.iter().filter(|one| !is_ended(one)).cloned().collect();
    let mut earlier_node = before.clone();
    let mut lifecycle = before.lifecycle().clone();
    lifecycle.conditions.retain(is_older);
    earlier_node.set_lifecycle(lifecycle);
    quarantined_gpus::keep_faults(state, context, &earlier_node, is_gone);
    edit(state, node.id.as_str(), |lifecycle| lifecycle.conditions = left);
    let has_stayed = |uuid: &str| {
        let was_there = earlier.gpus.iter().chain(&earlier.missing).any(|one| one.uuid == uuid);
        uuid == node.id.as_str() || (was_there && !is_gone(uuid))
    };
    untested::note_exchange(state, node.id.as_str(), |gpu| whole.is_some() || !has_stayed(gpu));
    follow_faults(state, context, before);
}

/// Passes a node's faults on to the new machines that have its GPUs, once it has gone silent or has given them up.
/// A machine that is older than the fault is left alone, because the node's agent may have made up the UUID.
pub(crate) fn follow_faults(state: &mut FleetState, context: &mut Context<'_>, node: &Node) {
    for fault in node.faults().filter(|fault| fault.outlasts_boots()) {
        let uuid = state.gpu_of(node, fault.event.as_deref());
        let is_new = |other: &&Arc<Node>| {
            let first_at =
                if other.incarnation <= 1 { other.registered_at } else { other.pool_since };
            fault.first_seen < first_at && other.faults().all(|one| *one.rule != *QUARANTINE_RULE)
        };
        let holders: Vec<_> =
            state.nodes.other_holders(&node.id, &uuid).filter(is_new).cloned().collect();
        for holder in holders {
            let mut others = holder.inventory().gpus;
            others.retain(|gpu| *gpu.uuid != *uuid);
            recognize(state, context, holder.id.as_str(), &others);
        }
    }
}

/// Gives a node the faults that its new GPUs have had elsewhere. `known` are the GPUs that it had.
pub(crate) fn recognize(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    known: &[GpuInfo],
) {
    let Some(node) = state.nodes.get(id).filter(|_| state.tracks_parts()) else { return };
    let is_new = |gpu: &GpuInfo| known.iter().all(|one| one.uuid != gpu.uuid);
    for gpu in node.inventory().gpus.into_iter().filter(is_new) {
        let Some(node) = state.nodes.get(id).cloned() else { return };
        let Some(fault) = known_fault(state, &node, &gpu.uuid, !known.is_empty()) else { continue };
        let reason = format!("GPU {} ({}) is known to be faulty: {fault}", gpu.index, gpu.uuid);
        let event = DecidingEvent {
            gpu_index: gpu.index,
            gpu_uuid: gpu.uuid,
            action: RepairAction::RepairHost.name().to_owned(),
            ..DecidingEvent::default()
        };
        let found = Some((&*reason, Some(&event)));
        record_at_registration(state, context, &node, QUARANTINE_RULE, found);
    }
}

/// Describes the unrepaired fault of a GPU that is new to `node`. Agents can make up UUIDs, so one that
/// a running node lists too counts only if it `has_come` to a known machine.
fn known_fault(state: &FleetState, node: &Node, uuid: &str, has_come: bool) -> Option<String> {
    if !has_come && state.nodes.is_gpu_shared(&node.id, uuid) {
        return None;
    }
    let quarantine = state.quarantined_gpu(uuid).filter(|one| one.until > state.log_time);
    quarantine.map(|one| one.reason.to_string()).or_else(|| {
        state.nodes.other_holders(&node.id, uuid).find_map(|other| {
            let mut faults = other.faults().filter(|fault| fault.outlasts_boots());
            let fault = faults.find(|one| *state.gpu_of(other, one.event.as_deref()) == *uuid)?;
            Some(quarantined_gpus::describe(other, fault))
        })
    })
}
