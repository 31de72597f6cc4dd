use std::{collections::BTreeSet, sync::Arc};

use imbl::{OrdMap, OrdSet};
use navarch_proto::{
    api::{Incident, IncidentRepair},
    fleet::{IncidentCounter, IncidentPhase, IncidentRecord, SilentNode},
    timestamp::to_unix_ms,
};
use prost::Message as _;

use super::{
    ledger::{Account, Ledger},
    model::{IncidentClass, IncidentId, RepairOutcome, ms},
};
use crate::{
    access::scope::Scope,
    limits::{HISTORY_SLACK_MS, MAX_INCIDENT_BYTES, MAX_INCIDENT_RECORDS, RETAIN_OUTAGES_MS},
    text::SharedTexts,
    time::LogTime,
};

/// The number of series beyond which the metrics name no further pools and faults.
const MAX_COUNTERS: usize = 2_000;

/// The start of a name's BLAKE3 hash, which takes less memory than the name.
type NameHash = [u8; 16];

fn hash(name: &str) -> NameHash {
    let hash = blake3::hash(name.as_bytes());
    std::array::from_fn(|index| hash.as_bytes()[index])
}

/// A decoded record.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Record {
    pub(super) id: IncidentId,
    pub(super) incident: Incident,
    pub(super) phases: Vec<IncidentPhase>,
    pub(super) opened_ms: u64,
}

/// An encoded record, with the fields that filters and the report read.
pub struct Stored {
    pub(super) id: IncidentId,
    pub(super) node_id: Arc<str>,
    /// What the incident's time is booked to.
    pub account: Arc<Account>,
    pub(super) started_ms: u64,
    /// When the incident got its class.
    pub classified_ms: u64,
    /// When the incident ended, unless it is open.
    pub ended_ms: Option<u64>,
    /// The mean time that a failure kept the node out of service in each of the record's outages.
    pub repair_ms: u64,
    /// The action, end and outcome of each repair.
    pub repairs: Box<[(Arc<str>, u64, RepairOutcome)]>,
    pub(super) awaits_evidence: bool,
    encoded: Box<[u8]>,
}

impl Stored {
    pub(super) fn message(&self) -> IncidentRecord {
        // Decoding cannot fail, because the table encoded the bytes.
        IncidentRecord::decode(&*self.encoded).unwrap_or_default()
    }

    pub(super) fn decode(&self) -> Record {
        let IncidentRecord { incident, phases, opened_ms } = self.message();
        Record { id: self.id, incident: incident.unwrap_or_default(), phases, opened_ms }
    }

    /// Returns whether the incident lowers availability.
    pub fn is_failure(&self) -> bool {
        self.account.class.is_some_and(IncidentClass::is_failure)
    }
}

/// The incidents and their totals. Empty below feature level 3.
#[derive(Clone, Default)]
pub struct IncidentTable {
    records: OrdMap<IncidentId, Arc<Stored>>,
    /// The open incidents, by node ID.
    open: OrdMap<Arc<str>, IncidentId>,
    /// The incidents by each of their [`names`].
    by_name: OrdSet<(NameHash, IncidentId)>,
    /// The closed incidents by their end: first those that are no failures, and then the failures.
    closed: [OrdSet<(u64, IncidentId)>; 2],
    bytes: usize,
    pub(super) last: u64,
    /// The end of the control plane's last outage.
    pub(super) observed_since_ms: u64,
    /// When the newest deleted record of a failure ended.
    pub dropped_until_ms: u64,
    /// The totals, which outlive the records.
    pub ledger: Ledger,
    /// The nodes that are past their heartbeat timeout, by ID.
    pub(super) silences: OrdMap<String, SilentNode>,
    /// The counts for metrics, by pool, class and fault.
    pub(super) counters: OrdMap<[String; 3], Arc<IncidentCounter>>,
    /// The pools whose records and totals are visible.
    pub scope: Scope,
    pub(super) texts: SharedTexts,
}

impl IncidentTable {
    /// Returns a view of the incidents of `scope`'s pools.
    pub(crate) fn within(&self, scope: &Scope) -> Self {
        Self { scope: scope.clone(), ..self.clone() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub(super) fn get(&self, id: IncidentId) -> Option<&Stored> {
        self.records.get(&id).map(|one| &**one).filter(|one| self.scope.has(&one.account.pool))
    }

    /// Returns the incidents before `id`, oldest first.
    pub(super) fn before(&self, id: IncidentId) -> impl DoubleEndedIterator<Item = &Stored> {
        let records = self.records.range(..id).map(|(_, one)| &**one);
        records.filter(|one| self.scope.has(&one.account.pool))
    }

    /// Returns the records, sorted by ID.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = &Stored> {
        self.before(IncidentId(u64::MAX))
    }

    pub(super) fn open_of(&self, node_id: &str) -> Option<&Stored> {
        self.get(*self.open.get(node_id)?)
    }

    pub(super) fn open(&self) -> impl Iterator<Item = &Stored> {
        self.open.values().filter_map(|id| self.get(*id))
    }

    /// Returns the incidents that have `name` among their [`names`], oldest first.
    pub(super) fn named(&self, name: &str) -> Vec<&Stored> {
        if self.records.is_empty() {
            return Vec::new();
        }
        let name = hash(name);
        let found = self.by_name.range((name, IncidentId(0))..=(name, IncidentId(u64::MAX)));
        found.filter_map(|(_, id)| self.get(*id)).collect()
    }

    /// Returns a node's own incidents, oldest first.
    pub fn of_node(&self, node_id: &str) -> Vec<&Stored> {
        self.named(node_id).into_iter().filter(|one| *one.node_id == *node_id).collect()
    }

    /// Changes an incident, if it exists. The totals depend on its class, group and times, which
    /// `change` must leave alone.
    pub(crate) fn edit(&mut self, id: IncidentId, change: impl FnOnce(&mut Incident)) {
        let Some(mut record) = self.get(id).map(Stored::decode) else { return };
        change(&mut record.incident);
        self.put(record);
    }

    /// Returns the account under which an incident is counted.
    pub(super) fn account_of(&mut self, incident: &Incident) -> Account {
        Account {
            pool: self.texts.share(&incident.pool),
            provider: self.texts.share(&incident.provider),
            instance_type: self.texts.share(&incident.instance_type),
            class: Some(IncidentClass::of(incident)),
            fault: self.texts.share(&incident.fault),
        }
    }

    /// Adds a record, or replaces the one with its ID.
    pub(super) fn put(&mut self, Record { id, incident, phases, opened_ms }: Record) {
        self.remove(id);
        for name in names(&incident) {
            self.by_name.insert((name, id));
        }
        let account = self.account_of(&incident);
        let account = self.ledger.share(account);
        let repair = |one: &IncidentRepair| {
            (self.texts.share(&one.action), ms(one.finished_at), RepairOutcome::stored(one))
        };
        let stored = Stored {
            id,
            node_id: Arc::from(incident.node_id.as_str()),
            account,
            started_ms: ms(incident.started_at),
            classified_ms: ms(incident.classified_at),
            ended_ms: incident.ended_at.as_ref().map(to_unix_ms),
            repair_ms: incident.failure_ms / u64::from(incident.outages.max(1)),
            repairs: incident.repairs.iter().map(repair).collect(),
            awaits_evidence: incident.evidence.as_ref().is_some_and(|one| !one.finished),
            encoded: IncidentRecord { incident: Some(incident), phases, opened_ms }
                .encode_to_vec()
                .into(),
        };
        if let Some(ended_ms) = stored.ended_ms {
            self.closed[usize::from(stored.is_failure())].insert((ended_ms, id));
        } else {
            self.open.insert(Arc::clone(&stored.node_id), id);
        }
        self.bytes += stored.encoded.len();
        self.records.insert(id, Arc::new(stored));
    }

    pub(super) fn remove(&mut self, id: IncidentId) {
        let Some(stored) = self.records.remove(&id) else { return };
        for name in names(&stored.decode().incident) {
            self.by_name.remove(&(name, id));
        }
        if let Some(ended_ms) = stored.ended_ms {
            self.closed[usize::from(stored.is_failure())].remove(&(ended_ms, id));
        } else {
            self.open.remove(&stored.node_id);
        }
        self.bytes -= stored.encoded.len();
    }

    /// Returns whether every index matches a full scan.
    pub(crate) fn is_consistent(&self) -> bool {
        let mut new = Self::default();
        self.records.values().for_each(|one| new.put(one.decode()));
        (&new.open, &new.by_name, &new.closed, new.bytes)
            == (&self.open, &self.by_name, &self.closed, self.bytes)
    }

    /// Returns the next record to delete. A full table keeps the failures longest.
    pub(super) fn expired(&self, now: LogTime) -> Option<IncidentId> {
        let is_full = self.records.len() > MAX_INCIDENT_RECORDS || self.bytes > MAX_INCIDENT_BYTES;
        let before_ms = now.minus_ms(RETAIN_OUTAGES_MS).as_ms();
        let mut oldest = self.closed.iter().filter_map(OrdSet::get_min);
        oldest.find(|(ended_ms, _)| is_full || *ended_ms < before_ms).map(|(_, id)| *id)
    }

    /// Returns the time of the next cleanup. It is delayed so that expirations are batched.
    pub(crate) fn next_expiry(&self) -> Option<LogTime> {
        let (ended_ms, _) = self.closed.iter().filter_map(OrdSet::get_min).min()?;
        Some(LogTime::from_ms(*ended_ms).plus_ms(RETAIN_OUTAGES_MS + HISTORY_SLACK_MS))
    }

    pub(super) fn counter(&mut self, incident: &Incident) -> &mut IncidentCounter {
        let mut key = [&incident.pool, &incident.class, &incident.fault].map(String::clone);
        if self.counters.len() >= MAX_COUNTERS && !self.counters.contains_key(&key) {
            key = [String::new(), incident.class.clone(), "other".to_owned()];
        }
        let [pool, class, fault] = key.clone();
        let new = || Arc::new(IncidentCounter { pool, class, fault, ..IncidentCounter::default() });
        Arc::make_mut(self.counters.entry(key).or_insert_with(new))
    }
}

/// Returns the name under which the first failure of a domain's outage is found.
pub(super) fn cause_name(incident: &Incident) -> String {
    format!("\n{}\n{}", incident.domain, ms(incident.domain_failed_at))
}

/// Returns the names of an incident's node, replacement and GPUs.
fn names(incident: &Incident) -> BTreeSet<NameHash> {
    let gpus = incident.faults.iter().flat_map(|fault| &fault.gpu);
    let is_first = IncidentClass::of(incident).is_failure() && incident.same_cause_as.is_empty();
    let cause = (is_first && !incident.domain.is_empty()).then(|| cause_name(incident));
    [&incident.node_id, &incident.hostname, &incident.replacement_node_id]
        .into_iter()
        .chain(gpus.flat_map(|gpu| [&gpu.uuid, &gpu.serial_number]))
        .chain(incident.repairs.iter().flat_map(|repair| &repair.history_keys))
        .chain(&cause)
        .filter(|name| !name.is_empty())
        .map(|name| hash(name))
        .collect()
}
