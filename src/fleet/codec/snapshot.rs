use std::io::{self, Write};

use navarch_proto::fleet::{self, Header, SnapshotItem, Trailer, snapshot_item::Item};
use prost::Message as _;

use crate::{
    access, alert, breaker, cost, health, instance,
    node::{self, command_codec},
    operation, pool, provider, rollout,
    state::FleetState,
};

/// The newest snapshot format that this build reads and writes, used from feature level 1 on.
pub const SNAPSHOT_FORMAT: u32 = 3;
/// The format of a restored fleet at feature level 0, which adds the cluster ID and adopt mode.
const RESTORED_FORMAT: u32 = 2;
/// The format of a never-restored fleet at level 0. Older readers would drop newer fields, so each
/// state uses the oldest format that can represent it.
const PLAIN_FORMAT: u32 = 1;

impl FleetState {
    /// Writes the whole state as length-delimited `SnapshotItem`s, sorted by kind and key, so equal
    /// states produce equal bytes. The writes are small, so pass a buffered writer.
    ///
    /// # Errors
    ///
    /// Returns the writer's I/O error.
    pub fn write_snapshot(&self, writer: &mut dyn Write) -> io::Result<()> {
        let mut items = ItemWriter { writer, buffer: Vec::new(), items: 0 };
        items.write(Item::Header(self.header()))?;
        if let Some(spec) = &self.spec {
            items.write(Item::Spec((**spec).clone()))?;
        }
        for record in self.nodes.iter() {
            items.write(Item::Node(node::codec::to_record(record)))?;
        }
        for (number, seen) in self.nodes.all_last_seen() {
            items.write(Item::LastSeen(node::codec::to_last_seen(number, seen)))?;
        }
        for record in self.instances.iter() {
            items.write(Item::Instance(instance::codec::to_record(record)))?;
        }
        for record in self.pools.values() {
            items.write(Item::Pool(pool::codec::to_record(record)))?;
        }
        for (name, metrics) in &self.pool_metrics {
            items.write(Item::PoolMetrics(pool::codec::to_metrics(name, metrics)))?;
        }
        for record in self.commands.iter() {
            items.write(Item::Command(command_codec::to_record(record)))?;
        }
        for (key, backoff) in &self.backoffs {
            items.write(Item::Backoff(provider::codec::to_backoff(key, *backoff)))?;
        }
        for (uuid, quarantine) in &self.quarantined_gpus {
            items.write(Item::GivenUpGpu(health::codec::to_quarantine_record(uuid, quarantine)))?;
        }
        for (key, record) in &self.breakers {
            items.write(Item::Breaker(breaker::codec::to_record(key, record)))?;
        }
        for (node, history) in self.histories.iter() {
            items.write(Item::NodeHistory(health::codec::to_history(node, history)))?;
        }
        for (key, notice) in &self.rule_notices {
            items.write(Item::RuleRemark(health::codec::to_rule_notice_record(key, notice)))?;
        }
        for (gpu, record) in self.gpu_records.iter() {
            items.write(Item::GpuRecord(health::codec::to_gpu_record(gpu, record)))?;
        }
        for record in self.tokens.values() {
            items.write(Item::Token(access::codec::to_record(record)))?;
        }
        self.write_spending_alerts_and_operations(&mut items)?;
        for (id, stored) in self.requests.iter() {
            items.write(Item::Request(stored.to_record(id)))?;
        }
        for event in self.audit.before(self.journal.first_index()) {
            items.write(Item::Audited((**event).clone()))?;
        }
        for event in self.journal.iter() {
            items.write(Item::Event((**event).clone()))?;
        }
        let trailer = Trailer { items: items.items };
        items.write(Item::Trailer(trailer))
    }

    fn write_spending_alerts_and_operations(&self, items: &mut ItemWriter<'_>) -> io::Result<()> {
        for (key, nano_dollars) in &self.spending {
            items.write(Item::Spending(cost::codec::to_spending(key, *nano_dollars)))?;
        }
        for alert in self.alerts.values() {
            items.write(Item::Alert(alert::codec::to_alert(alert)))?;
        }
        for record in self.problem_records() {
            items.write(Item::Problem(record.clone()))?;
        }
        for record in self.acknowledgments() {
            items.write(Item::Acknowledgment(record.clone()))?;
        }
        for operation in self.finished_operations.values() {
            items.write(Item::Operation(operation::codec::to_operation(operation)))?;
        }
        for record in self.rollouts() {
            items.write(Item::Rollout(rollout::codec::to_record(record)))?;
        }
        for sweep in self.sweeps() {
            items.write(Item::Sweep((**sweep).clone()))?;
        }
        for item in self.incidents.items() {
            items.write(Item::Incident(item))?;
        }
        for job in self.jobs.all() {
            items.write(Item::Job(job.clone()))?;
        }
        for claim in self.job_claims() {
            items.write(Item::Claim(claim.clone()))?;
        }
        for (_, revision) in self.spec_history() {
            items.write(Item::SpecRevision(revision.clone()))?;
        }
        Ok(())
    }

    /// Returns the BLAKE3 hash of the snapshot, which is equal on replicas that applied the same
    /// entries. This scans the whole state.
    pub fn hash(&self) -> [u8; 32] {
        let mut hasher = HashWriter(blake3::Hasher::new());
        // Writing to a hasher cannot fail.
        let written = self.write_snapshot(&mut hasher);
        debug_assert!(written.is_ok());
        *hasher.0.finalize().as_bytes()
    }

    fn header(&self) -> Header {
        let restored = !self.machine_tag.is_empty() || self.adoption.is_some();
        Header {
            format: match (self.level, restored) {
                (1.., _) => SNAPSHOT_FORMAT,
                (0, true) => RESTORED_FORMAT,
                (0, false) => PLAIN_FORMAT,
            },
            level: self.level,
            log_time_ms: self.log_time.as_ms(),
            session: self.session.id.0,
            session_replica: self.session.replica.to_string(),
            session_opened_ms: self.session.opened_at.as_ms(),
            spec_revision: self.spec_revision,
            policy_revision: self.policy_revision,
            next_node_number: self.nodes.next_number(),
            next_event_index: self.journal.next_index(),
            session_boot_id: self.session.boot_id.to_string(),
            observed_event_index: self.observed_event_index,
            last_backup: self.last_backup.as_deref().cloned(),
            last_operation: self.last_operation,
            last_rollout: self.last_rollout,
            last_sweep: self.last_sweep,
            restored_ms: self.restored_ms,
            pause: self.pause.as_deref().cloned(),
            superseded_ms: self.superseded_ms,
            machine_tag: self.machine_tag.to_string(),
            events_displaced: self.histories.displaced(),
            adoption: self.adoption.map(|adoption| fleet::Adoption {
                snapshot_index: adoption.snapshot_index,
                snapshot_ms: adoption.snapshot_at.as_ms(),
                restored_ms: adoption.restored_ms,
                adopted: adoption.adopted,
            }),
        }
    }
}

struct ItemWriter<'a> {
    writer: &'a mut dyn Write,
    buffer: Vec<u8>,
    items: u64,
}

impl ItemWriter<'_> {
    fn write(&mut self, item: Item) -> io::Result<()> {
        self.buffer.clear();
        SnapshotItem { item: Some(item) }
            .encode_length_delimited(&mut self.buffer)
            .map_err(io::Error::other)?;
        self.items += 1;
        self.writer.write_all(&self.buffer)
    }
}

struct HashWriter(blake3::Hasher);

impl Write for HashWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
