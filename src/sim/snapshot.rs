use std::collections::BTreeMap;

use navarch_proto::api::FleetEvent;
use prost::Message as _;

use super::{losses::Losses, world::work::WorkTotals};

/// The observed state of a fleet at one point in time.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot {
    /// The state of each pool, by pool name.
    pub(super) pools: BTreeMap<String, PoolSnapshot>,
    /// Number of live machines by provider and pool.
    pub(super) machines: BTreeMap<(String, String), u32>,
    /// Number of machines launched so far.
    pub(super) launched: u32,
    /// Total cost so far, in dollars, as recorded by the simulated clouds.
    pub(super) spending: f64,
    /// Total cost so far according to the replica group's accounting. `None` in live mode.
    pub(super) accounted: Option<f64>,
    /// The jobs' losses from failures so far. `None` if the scenario has no jobs.
    pub(super) losses: Option<Losses>,
    /// What each pool that has had work has paid and served.
    pub(super) work: BTreeMap<String, WorkTotals>,
    /// Launch requests that produced more than one machine.
    pub(super) duplicate_launches: Vec<String>,
}

/// The observed state of a pool.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct PoolSnapshot {
    pub(super) target: u32,
    pub(super) size: u32,
    pub(super) healthy: u32,
    /// Mean GPU utilization in percent, if any node reports it.
    pub(super) utilization: Option<f64>,
    /// Peak number of machines in the pool so far.
    pub(super) peak: u32,
}

/// All fleet events of a run so far.
#[derive(Debug, Default)]
pub(super) struct EventLog {
    pub(super) events: Vec<FleetEvent>,
    /// Number of launch requests that replace another instance.
    pub(super) replacements: u32,
    /// Number of alerts that are not warnings.
    pub(super) pages: u32,
    hasher: blake3::Hasher,
}

impl EventLog {
    /// Appends newly read events.
    pub(super) fn extend(&mut self, events: Vec<FleetEvent>) {
        for event in &events {
            let replaces = |change: &navarch_proto::api::FieldChange| change.field == "replaces";
            if event.kind == "instance-requested" && event.changes.iter().any(replaces) {
                self.replacements += 1;
            }
            let is_warning = event.changes.iter().any(|change| change.after == "warning");
            self.pages += u32::from(event.kind == "alert-firing" && !is_warning);
            self.hasher.update(&event.encode_length_delimited_to_vec());
        }
        self.events.extend(events);
    }

    /// Returns the index of the newest event, or 0 if there are no events.
    pub(super) fn last_index(&self) -> u64 {
        self.events.last().map_or(0, |event| event.index)
    }

    /// Counts the events of one kind, optionally filtered by subject.
    pub(super) fn count(&self, kind: &str, subject: Option<&str>) -> u32 {
        let these = self.events.iter().filter(|event| {
            event.kind == kind && subject.is_none_or(|subject| subject == event.subject)
        });
        u32::try_from(these.count()).unwrap_or(u32::MAX)
    }

    /// Returns the BLAKE3 hash of all events, in hexadecimal.
    pub(super) fn hash(&self) -> String {
        self.hasher.finalize().to_hex().to_string()
    }
}
