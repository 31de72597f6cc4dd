use std::sync::Arc;

use navarch_proto::api::GpuIncidentKind;

use crate::{
    limits::{JOIN_INCIDENTS_MS, MAX_GPU_INCIDENTS},
    time::LogTime,
};

/// An incident of a GPU. Repeats in quick succession are merged into one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GpuIncident {
    /// The kind of incident.
    pub kind: GpuIncidentKind,
    /// The time of the first occurrence.
    pub at: LogTime,
    /// The time of the last occurrence.
    pub last_at: LogTime,
    /// The number of occurrences.
    pub count: u32,
    /// The node that the GPU was in, or empty if unknown.
    pub node_id: Arc<str>,
    /// Describes the incident: the name of the fault or repair, or a reason.
    pub text: Arc<str>,
}

/// A GPU's incident history, oldest first, with at most [`MAX_GPU_INCIDENTS`] entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GpuRecord {
    incidents: Vec<GpuIncident>,
}

impl GpuRecord {
    /// Creates a history from incidents sorted oldest first.
    pub(crate) fn new(incidents: Vec<GpuIncident>) -> Self {
        Self { incidents }
    }

    /// Returns the incidents, oldest first.
    pub fn incidents(&self) -> &[GpuIncident] {
        &self.incidents
    }

    /// Returns the time of the GPU's latest incident.
    pub(crate) fn last_at(&self) -> Option<LogTime> {
        self.incidents.iter().map(|incident| incident.last_at).max()
    }

    /// Adds an incident. Repeats of a fault are merged so that they do not evict other incidents.
    pub(crate) fn add(&mut self, incident: GpuIncident) {
        let same = |one: &&mut GpuIncident| {
            let joins = match one.kind {
                GpuIncidentKind::Fault | GpuIncidentKind::Unhealthy => true,
                GpuIncidentKind::Unknown
                | GpuIncidentKind::Repaired
                | GpuIncidentKind::RepairFailed
                | GpuIncidentKind::Quarantined
                | GpuIncidentKind::Released
                | GpuIncidentKind::Moved => false,
            };
            joins
                && (one.kind, &one.node_id, &one.text)
                    == (incident.kind, &incident.node_id, &incident.text)
                && one.last_at.plus_ms(JOIN_INCIDENTS_MS) > incident.at
        };
        if let Some(known) = self.incidents.iter_mut().find(same) {
            known.last_at = incident.last_at;
            known.count = known.count.saturating_add(incident.count);
            return;
        }
        if self.incidents.len() >= MAX_GPU_INCIDENTS {
            self.incidents.remove(0);
        }
        self.incidents.push(incident);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn incident(kind: GpuIncidentKind, at_ms: u64, text: &str) -> GpuIncident {
        let at = LogTime::from_ms(at_ms);
        let (node_id, text) = (Arc::from("n"), Arc::from(text));
        GpuIncident { kind, at, last_at: at, count: 1, node_id, text }
    }

    #[test]
    fn gpu_history_merges_repeated_faults_but_not_repeated_repairs() {
        let mut record = GpuRecord::default();
        for at_ms in 0..1_000 {
            record.add(incident(GpuIncidentKind::Fault, at_ms, "xid 13"));
        }
        record.add(incident(GpuIncidentKind::Repaired, 1_000, "reboot"));
        record.add(incident(GpuIncidentKind::Repaired, 1_001, "reboot"));
        record.add(incident(GpuIncidentKind::Fault, 999 + JOIN_INCIDENTS_MS, "xid 13"));
        let lines: Vec<_> = record.incidents().iter().map(|one| (&*one.text, one.count)).collect();
        assert_eq!(lines, [("xid 13", 1_000), ("reboot", 1), ("reboot", 1), ("xid 13", 1)]);
    }
}
