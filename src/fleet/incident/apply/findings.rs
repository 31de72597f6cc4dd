//! Records in a node's incident which parts were exchanged, and how its tests ended.

use std::collections::BTreeMap;

use navarch_proto::api::{GpuInfo, IncidentPart, IncidentTest};
use navarch_util::truncated;

use crate::{
    GUIDS_LABEL,
    incident::model::TestResult,
    limits::{MAX_EVENT_MESSAGE_BYTES, MAX_ID_BYTES, MAX_INCIDENT_PARTS, MAX_INCIDENT_REPAIRS},
    node::{inventory, model::Node},
    state::FleetState,
};

pub(crate) fn record_test(state: &mut FleetState, id: &str, result: TestResult, message: &str) {
    let Some(incident) = state.open_incident_id(id) else { return };
    let test = IncidentTest {
        at: Some(state.log_time.to_timestamp()),
        result: result.to_string(),
        message: truncated(message, MAX_EVENT_MESSAGE_BYTES).to_owned(),
    };
    state.incidents.edit(incident, |one| append(&mut one.tests, [test], MAX_INCIDENT_REPAIRS));
}

/// Records the parts that differ between two registrations of a node.
pub(crate) fn record_parts(state: &mut FleetState, before: &Node, node: &Node) {
    let Some(incident) = state.open_incident_id(node.id.as_str()) else { return };
    let at = Some(state.log_time.to_timestamp());
    let part = |(slot, old, new): (String, String, String)| {
        let [slot, old, new] = [slot, old, new].map(|one| truncated(&one, MAX_ID_BYTES).to_owned());
        IncidentPart { at, slot, old, new }
    };
    let parts = gpus(before, node).into_iter().chain(cards(before, node)).map(part);
    let parts: Vec<_> = parts.collect();
    if !parts.is_empty() {
        state.incidents.edit(incident, |one| append(&mut one.parts, parts, MAX_INCIDENT_PARTS));
    }
}

/// Appends entries, and drops the oldest ones beyond `limit`.
fn append<T>(all: &mut Vec<T>, new: impl IntoIterator<Item = T>, limit: usize) {
    all.extend(new);
    all.drain(..all.len().saturating_sub(limit));
}

/// Returns the slot, and the old and the new identity, of each exchanged GPU.
fn gpus(before: &Node, node: &Node) -> Vec<(String, String, String)> {
    let (earlier, now) = (before.inventory(), node.inventory());
    let gone = inventory::exchanged(&earlier, &now);
    let identity = |gpu: &GpuInfo| match &*gpu.serial_number {
        "" => gpu.uuid.clone(),
        serial => serial.to_owned(),
    };
    let change = |old: &GpuInfo| {
        let new = now.gpus.iter().find(|new| match &*old.pci_bus_id {
            "" => new.index == old.index,
            address => new.pci_bus_id == address,
        });
        (format!("GPU {}", old.index), identity(old), new.map_or_default(identity))
    };
    let old = earlier.gpus.iter().chain(&earlier.missing);
    old.filter(|gpu| gone.contains(&gpu.uuid)).map(change).collect()
}

/// Like [`gpus`], for the fabric cards.
fn cards(before: &Node, node: &Node) -> Vec<(String, String, String)> {
    let [old, new] = [before, node].map(|one| one.label(GUIDS_LABEL).unwrap_or_default());
    let new: BTreeMap<_, _> = new.split(',').filter_map(|card| card.split_once('=')).collect();
    let changes = old.split(',').filter_map(|card| {
        let (slot, old) = card.split_once('=')?;
        let new = *new.get(slot).filter(|new| **new != old)?;
        Some((format!("card {slot}"), old.to_owned(), new.to_owned()))
    });
    changes.collect()
}
