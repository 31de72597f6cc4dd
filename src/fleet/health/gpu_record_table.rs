use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use super::gpu_record::{GpuIncident, GpuRecord};
use crate::{
    limits::{HISTORY_SLACK_MS, MAX_INCIDENTS, RETAIN_INCIDENTS_MS},
    time::LogTime,
};

/// GPU incident histories by UUID. Incidents that name no GPU are stored under the node id.
#[derive(Clone, Debug, Default)]
pub(crate) struct GpuRecordTable {
    by_gpu: OrdMap<Arc<str>, Arc<GpuRecord>>,
    /// GPUs by the time of their latest incident.
    by_last: OrdSet<(LogTime, Arc<str>)>,
    incidents: usize,
}

impl GpuRecordTable {
    pub(crate) fn get(&self, gpu: &str) -> Option<&Arc<GpuRecord>> {
        self.by_gpu.get(gpu)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<GpuRecord>)> {
        self.by_gpu.iter()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_gpu.is_empty()
    }

    /// Adds an incident. A full table evicts the least recently affected GPU.
    pub(crate) fn add(&mut self, gpu: &str, incident: GpuIncident) {
        let mut record = self.take(gpu).unwrap_or_default();
        record.add(incident);
        while self.incidents + record.incidents().len() > MAX_INCIDENTS {
            let Some((_, oldest)) = self.by_last.get_min().cloned() else { break };
            self.take(&oldest);
        }
        self.put(Arc::from(gpu), record);
    }

    /// Inserts a GPU's whole history, for example from a snapshot.
    pub(crate) fn put(&mut self, gpu: Arc<str>, record: GpuRecord) {
        let Some(last_at) = record.last_at() else { return };
        self.incidents += record.incidents().len();
        self.by_last.insert((last_at, Arc::clone(&gpu)));
        self.by_gpu.insert(gpu, Arc::new(record));
    }

    /// Returns the time of the next cleanup. It is delayed by an hour so that expirations are
    /// batched.
    pub(crate) fn next_expiry(&self) -> Option<LogTime> {
        let (last_at, _) = self.by_last.get_min()?;
        Some(last_at.plus_ms(RETAIN_INCIDENTS_MS + HISTORY_SLACK_MS))
    }

    /// Removes up to `limit` GPUs without recent incidents, and returns how many were removed.
    pub(crate) fn drop_expired(&mut self, now: LogTime, limit: usize) -> usize {
        if self.next_expiry().is_none_or(|at| at > now) {
            return 0;
        }
        let before = now.minus_ms(RETAIN_INCIDENTS_MS);
        let due = self.by_last.iter().take_while(|(last_at, _)| *last_at < before).take(limit);
        let due: Vec<Arc<str>> = due.map(|(_, gpu)| Arc::clone(gpu)).collect();
        for gpu in &due {
            self.take(gpu);
        }
        due.len()
    }

    fn take(&mut self, gpu: &str) -> Option<GpuRecord> {
        let (gpu, record) = self.by_gpu.get_key_value(gpu)?;
        let (gpu, record) = (Arc::clone(gpu), Arc::clone(record));
        self.by_gpu.remove(&gpu);
        self.incidents -= record.incidents().len();
        if let Some(last_at) = record.last_at() {
            self.by_last.remove(&(last_at, gpu));
        }
        Some(Arc::unwrap_or_clone(record))
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::GpuIncidentKind;

    use super::*;

    fn fault(at_ms: u64) -> GpuIncident {
        let at = LogTime::from_ms(at_ms);
        let (node_id, text) = (Arc::default(), Arc::from("xid 79"));
        GpuIncident { kind: GpuIncidentKind::Fault, at, last_at: at, count: 1, node_id, text }
    }

    #[test]
    fn full_gpu_incident_table_evicts_the_gpu_that_has_gone_longest_without_an_incident() {
        let mut table = GpuRecordTable::default();
        for number in 0..MAX_INCIDENTS as u64 {
            table.add(&format!("GPU-{number}"), fault(number));
        }
        table.add("GPU-0", fault(MAX_INCIDENTS as u64));
        table.add("GPU-new", fault(MAX_INCIDENTS as u64));
        assert!(table.get("GPU-0").is_some() && table.get("GPU-1").is_none());
        assert_eq!(table.incidents, MAX_INCIDENTS);

        let end = table.next_expiry().unwrap();
        assert_eq!(table.drop_expired(end.minus_ms(1), usize::MAX), 0);
        let dropped = table.drop_expired(end.plus_ms(2 * MAX_INCIDENTS as u64), usize::MAX);
        assert_eq!((dropped, table.is_empty(), table.incidents), (MAX_INCIDENTS, true, 0));
    }
}
