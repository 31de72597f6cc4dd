use std::collections::BTreeSet;

use navarch_host::{Instant, Mutex, MutexGuard};
use rand::{RngExt as _, seq::IteratorRandom as _};
use serde::Serialize;

use crate::history::Recorder;

/// Maximum number of violation messages and failure messages to store. Further ones are only
/// counted.
const MAX_MESSAGES: usize = 20;

/// The calls, responses and violations of a run, shared by all of its clients.
#[derive(Debug, Default)]
pub struct History {
    record: Mutex<Record>,
    recorder: Recorder,
}

/// Counts of the calls that a workload made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Acknowledged writes, excluding deliberate repeats.
    pub writes: u64,
    /// Writes that were rejected or have an unknown outcome.
    pub failed_writes: u64,
    /// Acknowledged calls that repeated a write with the same request ID.
    pub repeats: u64,
    /// Successful linearizable reads.
    pub reads: u64,
    /// Reads that failed because there was no leader or the replica was down.
    pub failed_reads: u64,
}

#[derive(Debug, Default)]
struct Record {
    counts: Counts,
    /// Nodes whose registration was acknowledged, in order of acknowledgment.
    nodes: Vec<String>,
    /// The keys of the linearizability test's registers that were written at least once.
    registers: BTreeSet<String>,
    orders: Vec<CommandRequest>,
    /// The start time of the most recent acknowledged write.
    newest_write: Option<Instant>,
    violations: Vec<String>,
    further_violations: u64,
    failures: Vec<String>,
}

/// A request to issue a node command, which was sent several times with the same request ID to test
/// deduplication.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CommandRequest {
    /// The target node, which receives no other command.
    pub(super) node_id: String,
    pub(super) request_id: String,
    /// The command IDs in the responses. There should be exactly one.
    pub(super) command_ids: BTreeSet<String>,
}

impl History {
    /// Returns the recorder that stores every call.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Returns the current call counts.
    pub fn counts(&self) -> Counts {
        self.lock().counts
    }

    /// Returns the start time of the most recent acknowledged write.
    pub fn latest_write(&self) -> Option<Instant> {
        self.lock().newest_write
    }

    /// Returns the violation messages.
    pub fn violations(&self) -> Vec<String> {
        let record = self.lock();
        let mut violations = record.violations.clone();
        if record.further_violations > 0 {
            violations.push(format!("and {} more", record.further_violations));
        }
        violations
    }

    /// Returns the error messages of failed writes.
    pub fn failures(&self) -> Vec<String> {
        self.lock().failures.clone()
    }

    /// Records a violation.
    pub(super) fn violated(&self, what: String) {
        let mut record = self.lock();
        if record.violations.len() < MAX_MESSAGES {
            record.violations.push(what);
        } else {
            record.further_violations += 1;
        }
    }

    /// Records an acknowledged node registration.
    pub(super) fn has_node(&self, node_id: String, begun: Instant) {
        let mut record = self.lock();
        record.wrote(begun);
        record.nodes.push(node_id);
    }

    /// Records an acknowledged write to a register of the linearizability test.
    pub(super) fn has_register(&self, register: &str, begun: Instant) {
        let mut record = self.lock();
        record.wrote(begun);
        if !record.registers.contains(register) {
            record.registers.insert(register.to_owned());
        }
    }

    /// Records a request to issue a node command, and how many of its repeated attempts were
    /// acknowledged.
    pub(super) fn ordered(&self, order: CommandRequest, acknowledged: u64, begun: Instant) {
        let mut record = self.lock();
        if acknowledged > 0 {
            record.wrote(begun);
            record.counts.repeats += acknowledged - 1;
        }
        record.orders.push(order);
    }

    /// Records a failed write.
    pub(super) fn failed_write(&self, why: String) {
        let mut record = self.lock();
        record.counts.failed_writes += 1;
        if record.failures.len() < MAX_MESSAGES {
            record.failures.push(why);
        }
    }

    /// Records a read and whether it succeeded.
    pub(super) fn read(&self, answered: bool) {
        let counts = &mut self.lock().counts;
        if answered {
            counts.reads += 1;
        } else {
            counts.failed_reads += 1;
        }
    }

    /// Returns the ID of a successfully registered node: the newest if `newest` is set, or else a
    /// random one.
    pub(super) fn some_node(&self, newest: bool) -> Option<String> {
        let record = self.lock();
        let any = match record.nodes.len() {
            0 => return None,
            count if newest => count - 1,
            count => rand::rng().random_range(0..count),
        };
        record.nodes.get(any).cloned()
    }

    /// Returns the key of a random register of the linearizability test that was written at least
    /// once.
    pub(super) fn some_register(&self) -> Option<String> {
        self.lock().registers.iter().choose(&mut rand::rng()).cloned()
    }

    /// Returns all recorded requests to issue a node command.
    pub(super) fn orders(&self) -> Vec<CommandRequest> {
        self.lock().orders.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Record> {
        self.record.lock()
    }
}

impl Record {
    fn wrote(&mut self, begun: Instant) {
        self.counts.writes += 1;
        self.newest_write = self.newest_write.max(Some(begun));
    }
}
