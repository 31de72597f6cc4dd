//! Reads incidents, and the histories of nodes and GPUs that they make up.

use std::{collections::BTreeSet, sync::Arc};

use navarch_proto::{
    api::{GpuIncidentKind, Incident, ListIncidentsRequest},
    fleet::{IncidentCounter, SilentNode},
};

use super::{
    model::{HOUR_MS, IncidentClass, IncidentId, RepairOutcome, ms},
    table::{IncidentTable, Stored},
};
use crate::{
    health::gpu_record::GpuIncident,
    node::model::Node,
    operation::{model::Step, repair_action::RepairAction},
    state::FleetState,
    time::LogTime,
};

impl FleetState {
    /// Returns the incidents and their totals.
    pub fn incidents(&self) -> &IncidentTable {
        &self.incidents
    }

    /// Returns an incident with its jobs, and its durations and cost up to `now`.
    pub fn incident(&self, id: IncidentId, now: LogTime) -> Option<Incident> {
        let stored = self.incidents.get(id)?;
        let mut record = stored.decode();
        record.end_phase(now.as_ms());
        let mut incident = record.incident;
        let hours = incident.downtime_ms as f64 / HOUR_MS;
        incident.lost_gpu_hours = hours * f64::from(incident.gpu_count);
        incident.estimated_dollars = incident.price_per_hour.map(|price| price * hours);
        incident.jobs = self.jobs.of_incident(&incident.id).cloned().collect();
        for repair in &mut incident.repairs {
            let outcome = RepairOutcome::stored(repair).at(stored.ended_ms, now.as_ms());
            repair.outcome = outcome.to_string();
        }
        // The first incident of a rack's outage may belong to a pool that the caller cannot see.
        if incident.same_cause_as.parse().is_ok_and(|first| self.incidents.get(first).is_none()) {
            incident.same_cause_as.clear();
        }
        Some(incident)
    }

    /// Returns the incident of a stored record, as [`Self::incident`] does.
    pub fn incident_of(&self, stored: &Stored, now: LogTime) -> Option<Incident> {
        self.incident(stored.id, now)
    }

    /// Returns the ID of a node's open incident.
    pub fn open_incident_id(&self, node_id: &str) -> Option<IncidentId> {
        self.incidents.open_of(node_id).map(|one| one.id)
    }

    pub(crate) fn pool_of_incident(&self, id: &str) -> Option<&str> {
        Some(&*self.incidents.get(id.parse().ok()?)?.account.pool)
    }

    /// Returns up to `limit` incidents that match `filter` and precede its page token, newest first.
    pub fn find_incidents(&self, filter: &ListIncidentsRequest, limit: usize) -> Vec<IncidentId> {
        let before = filter.page_token.parse().unwrap_or(IncidentId(u64::MAX));
        let equal = |wanted: &str, value: &str| wanted.is_empty() || wanted == value;
        let matches = |one: &&Stored| {
            one.id < before
                && equal(&filter.pool, &one.account.pool)
                && equal(&filter.provider, &one.account.provider)
                && equal(&filter.class, one.account.class.map_or("", IncidentClass::name))
                && equal(&filter.fault, &one.account.fault)
                && one.ended_ms.is_none_or(|end| !filter.only_open && end >= ms(filter.since))
                && (filter.until.is_none() || one.started_ms < ms(filter.until))
        };
        let subject = filter.subject.as_str();
        if subject.is_empty() {
            let found = self.incidents.before(before).rev().filter(matches);
            return found.take(limit).map(|one| one.id).collect();
        }
        let is_own = |one: &&Stored| one.decode().incident.replacement_node_id != subject;
        let found = self.incidents.named(subject).into_iter().rev().filter(matches).filter(is_own);
        found.take(limit).map(|one| one.id).collect()
    }

    /// Returns the recorded silence of a node that is past its heartbeat timeout.
    #[doc(hidden)]
    pub fn recorded_silence(&self, node_id: &str) -> Option<&SilentNode> {
        self.incidents.silences.get(node_id)
    }

    /// Returns whether the node is silent, and its scheduler or provider agrees that it is down.
    #[doc(hidden)]
    pub fn is_confirmed_down(&self, node: &Node) -> bool {
        self.recorded_silence(node.id.as_str()).is_some_and(|one| !one.confirmation.is_empty())
    }

    /// Returns the counts of faults and of outage durations, for metrics.
    #[doc(hidden)]
    pub fn incident_counters(&self) -> impl Iterator<Item = &IncidentCounter> {
        let all = self.incidents.counters.values().map(|one| &**one);
        all.filter(|one| self.incidents.scope.has(&one.pool))
    }

    /// Counts the operations in which Navarch has repaired a node on its own initiative.
    pub fn repairs_since(&self, node_id: &str, since: LogTime) -> u32 {
        let incidents = self.incidents.of_node(node_id).into_iter();
        let recent = incidents.filter(|one| one.repairs.iter().any(|one| one.1 >= since.as_ms()));
        let mut operations = BTreeSet::new();
        for repair in recent.flat_map(|one| one.decode().incident.repairs) {
            if Step::named(&repair.action).is_none() {
                // The earlier repairs were those of the machine that was replaced.
                operations.clear();
            } else if !repair.requested && ms(repair.finished_at) >= since.as_ms() {
                operations.insert(repair.operation_id);
            }
        }
        u32::try_from(operations.len()).unwrap_or(u32::MAX)
    }

    /// Returns the history of a GPU from `since` on, oldest first. Entries that name no GPU are
    /// found under their node's ID.
    ///
    /// Verdicts and repairs come from incidents. The GPU's own record adds what is no outage, such
    /// as a harmless XID or a quarantine, and everything from before feature level 3.
    pub fn gpu_history(&self, gpu: &str, since: LogTime) -> Vec<GpuIncident> {
        let own = self.gpu_record(gpu).map_or(&[][..], |record| record.incidents());
        let is_visible = |one: &&GpuIncident| {
            // A GPU stays quarantined after its node's record is deleted.
            self.incidents.scope.is_all()
                || self.node(&one.node_id).is_some_and(|node| one.at >= node.pool_since)
                || self.quarantined_gpu(gpu).is_some_and(|known| known.at == Some(one.at))
        };
        let mut history: Vec<_> = own.iter().filter(is_visible).cloned().collect();
        let is_new = |new: &GpuIncident| {
            !own.iter().any(|one| (one.kind, one.last_at) == (new.kind, new.at))
        };
        for stored in self.incidents.named(gpu) {
            if stored.ended_ms.is_none_or(|end| end >= since.as_ms()) {
                history.extend(entries(self, stored, gpu).into_iter().filter(is_new));
            }
        }
        history.retain(|one| one.last_at >= since);
        // Within one millisecond, a verdict follows its fault, and precedes a quarantine or a move.
        history.sort_by_key(|one| (one.at, one.kind));
        history
    }

    /// Returns the histories of a node and of the GPUs that it has or had, oldest first. Each entry
    /// comes with its GPU's UUID, which is empty if it names no GPU. Given a UUID instead of a
    /// node's ID, it returns that GPU's history.
    pub fn node_gpu_history(&self, node_id: &str) -> Vec<(String, GpuIncident)> {
        let gpus = self.node(node_id).map(|node| node.inventory().gpus).unwrap_or_default();
        let current: BTreeSet<String> = gpus.into_iter().map(|gpu| gpu.uuid).collect();
        let incidents = self.incidents.of_node(node_id).into_iter();
        let earlier = incidents.flat_map(|one| one.decode().incident.faults);
        let mut keys = current.clone();
        keys.extend(earlier.map(|fault| fault.history_key).chain([node_id.to_owned()]));
        let mut all = Vec::new();
        for key in keys.iter().filter(|key| !key.is_empty()) {
            let uuid = if key == node_id { "" } else { key.as_str() };
            let history = self.gpu_history(key, LogTime::default()).into_iter();
            let here = history
                .filter(|one| key == node_id || current.contains(key) || *one.node_id == *node_id);
            all.extend(here.map(|one| (uuid.to_owned(), one)));
        }
        all.sort_by_key(|(_, one)| one.at);
        all
    }
}

/// Returns an incident's verdicts and repairs that concern a GPU.
fn entries(state: &FleetState, stored: &Stored, gpu: &str) -> Vec<GpuIncident> {
    let incident = stored.decode().incident;
    let entry = |kind, at, text: &str| {
        let (at, node_id) = (LogTime::from_ms(ms(at)), Arc::clone(&stored.node_id));
        GpuIncident { kind, at, last_at: at, count: 1, node_id, text: Arc::from(text) }
    };
    let faults = incident.faults.iter().filter(|one| one.history_key == gpu);
    let mut entries: Vec<_> =
        faults.map(|one| entry(GpuIncidentKind::Unhealthy, one.at, &one.message)).collect();
    for repair in
        incident.repairs.iter().filter(|one| one.history_keys.iter().any(|key| key == gpu))
    {
        let kind = match repair.succeeded {
            true => GpuIncidentKind::Repaired,
            false => GpuIncidentKind::RepairFailed,
        };
        let action = Step::named(&repair.action).and_then(|step| match step {
            Step::Restart if state.tracks_parts() => Some(RepairAction::Restart),
            _ => step.repair(),
        });
        entries.extend(action.map(|action| entry(kind, repair.finished_at, action.name())));
    }
    entries
}
