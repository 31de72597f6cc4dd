use std::collections::{BTreeMap, HashSet};

use navarch_host::Clock;
use navarch_provider::fake::{CloudOptions, MachineIds, SimulatedCloud};

use super::{
    audit_log::{AuditLogEntry, Change, Effect, Line},
    faults::Faults,
};

/// The request metadata that is recorded in the audit log.
#[derive(Clone, Debug, Default)]
pub(super) struct RequestInfo {
    pub(super) method: String,
    pub(super) session: Option<u64>,
    pub(super) key: Option<String>,
    pub(super) instance_id: Option<String>,
    pub(super) caller: String,
}

/// The mutable state behind the lock in `CloudState`.
pub(super) struct Inner {
    /// IDs of the machines that stay down even after a restart or repair.
    pub(super) broken: HashSet<String>,
    pub(super) cloud: SimulatedCloud,
    pub(super) faults: Faults,
    /// Sequence number of the last audit log entry.
    seq: u64,
    /// Time of the last audit log entry. Audit log times never decrease.
    pub(super) at_ms: u64,
    /// Delayed launches by idempotency key.
    pub(super) delayed: BTreeMap<String, Delayed>,
}

/// A launch request that was accepted and takes effect later.
#[derive(Clone)]
pub(super) struct Delayed {
    pub(super) body: String,
    pub(super) due_ms: u64,
}

/// The outcome of a request, as recorded in its audit log entry.
#[derive(Default)]
pub(super) struct Note {
    pub(super) key: Option<String>,
    pub(super) instance_id: Option<String>,
    pub(super) effect: Effect,
    pub(super) change: Option<Change>,
}

impl Inner {
    pub(super) fn new(options: CloudOptions, ids: MachineIds) -> Self {
        Self {
            broken: HashSet::new(),
            cloud: SimulatedCloud::new(options).with_ids(ids),
            faults: Faults::default(),
            seq: 0,
            at_ms: 0,
            delayed: BTreeMap::new(),
        }
    }

    /// Advances the state's time to the clock's time and returns it.
    pub(super) fn advance(&mut self, clock: &Clock) -> u64 {
        self.at_ms = self.at_ms.max(clock.wall_ms());
        self.at_ms
    }

    pub(super) fn line(&mut self, request_info: &RequestInfo, note: Note) -> Line {
        self.seq += 1;
        Line {
            entry: AuditLogEntry {
                seq: self.seq,
                at_ms: self.at_ms,
                method: request_info.method.clone(),
                session: request_info.session,
                idempotency_key: note.key.or_else(|| request_info.key.clone()),
                instance_id: note.instance_id.or_else(|| request_info.instance_id.clone()),
                effect: note.effect,
                live_by_pool: self.cloud.live_by_pool().clone(),
                caller: request_info.caller.clone(),
            },
            change: note.change,
        }
    }

    /// Reapplies the change recorded in an audit log line.
    pub(super) fn replay(&mut self, line: Line, silent: &mut HashSet<String>) {
        self.seq = line.entry.seq;
        self.at_ms = self.at_ms.max(line.entry.at_ms);
        match line.change {
            Some(Change::Bought { machine, body }) => {
                self.delayed.remove(&machine.idempotency_key);
                self.cloud.restore(*machine, body);
            }
            Some(Change::Ended { id, vanished }) => {
                if vanished {
                    self.cloud.vanish(&id, line.entry.at_ms);
                } else {
                    self.cloud.terminate(&id, line.entry.at_ms);
                }
            }
            Some(Change::Delayed { key, body, due_ms }) => {
                self.delayed.insert(key, Delayed { body, due_ms });
            }
            Some(Change::Dropped { key }) => {
                self.delayed.remove(&key);
            }
            Some(Change::Agent { id, on: true }) => {
                silent.remove(&id);
            }
            Some(Change::Agent { id, on: false }) => {
                silent.insert(id);
            }
            None => {}
        }
    }
}

/// Returns the audit log outcome for starting or stopping an agent. It records a change only if
/// `changed` is set.
pub(super) fn agent_note(id: &str, changed: bool, on: bool) -> Note {
    Note { change: changed.then(|| Change::Agent { id: id.to_owned(), on }), ..Note::default() }
}
