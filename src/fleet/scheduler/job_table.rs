use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use navarch_proto::api::JobRecord;

use crate::{
    access::scope::Scope,
    limits::{MAX_INCIDENT_JOBS, MAX_JOB_RECORDS},
};

/// The numbers of records, by one of their texts.
type Numbers = OrdSet<(String, u64)>;

/// The jobs of incidents, and the most recent other job records, such as those of a scale-down.
/// Their numbers only give their order, and are not stored.
#[derive(Clone, Default)]
pub(crate) struct JobTable {
    records: OrdMap<u64, Arc<JobRecord>>,
    by_job: Numbers,
    by_operation: Numbers,
    by_incident: Numbers,
    /// The numbers of the records without an incident, and of those with one.
    queues: [OrdSet<u64>; 2],
    /// The pools whose records are visible.
    scope: Scope,
}

impl JobTable {
    /// Adds a record, and deletes the oldest one of its kind if there are too many.
    pub(crate) fn push(&mut self, job: JobRecord) {
        let number = self.records.get_max().map_or(0, |(last, _)| last + 1);
        self.by_job.insert((job.id.clone(), number));
        self.by_operation.insert((job.operation_id.clone(), number));
        self.by_incident.insert((job.incident_id.clone(), number));
        let kind = usize::from(!job.incident_id.is_empty());
        self.queues[kind].insert(number);
        self.records.insert(number, Arc::new(job));
        if self.queues[kind].len() > [MAX_JOB_RECORDS, MAX_INCIDENT_JOBS][kind]
            && let Some(oldest) = self.queues[kind].get_min().copied()
        {
            self.remove(oldest);
        }
    }

    fn remove(&mut self, number: u64) {
        let Some(job) = self.records.remove(&number) else { return };
        self.by_job.remove(&(job.id.clone(), number));
        self.by_operation.remove(&(job.operation_id.clone(), number));
        self.by_incident.remove(&(job.incident_id.clone(), number));
        self.queues[usize::from(!job.incident_id.is_empty())].remove(&number);
    }

    pub(crate) fn remove_incident(&mut self, id: &str) {
        let found = self.by_incident.range((id.to_owned(), 0)..=(id.to_owned(), u64::MAX));
        for number in found.map(|(_, number)| *number).collect::<Vec<_>>() {
            self.remove(number);
        }
    }

    pub(crate) fn of_incident(&self, id: &str) -> impl Iterator<Item = &JobRecord> {
        self.find(&self.by_incident, id)
    }

    /// Returns a view of the records of `scope`'s pools.
    pub(crate) fn within(&self, scope: &Scope) -> Self {
        Self { scope: scope.clone(), ..self.clone() }
    }

    pub(crate) fn all(&self) -> impl DoubleEndedIterator<Item = &JobRecord> {
        self.records.values().map(|job| &**job).filter(|job| self.scope.has(&job.pool))
    }

    pub(crate) fn of_job(&self, id: &str) -> impl Iterator<Item = &JobRecord> {
        self.find(&self.by_job, id)
    }

    pub(crate) fn of_operation(&self, id: &str) -> impl Iterator<Item = &JobRecord> {
        self.find(&self.by_operation, id)
    }

    fn find<'a>(&'a self, index: &'a Numbers, key: &str) -> impl Iterator<Item = &'a JobRecord> {
        let found = index.range((key.to_owned(), 0)..=(key.to_owned(), u64::MAX));
        found
            .filter_map(|(_, number)| self.records.get(number))
            .map(|job| &**job)
            .filter(|job| self.scope.has(&job.pool))
    }
}
