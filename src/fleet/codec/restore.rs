use std::{io::Read, sync::Arc};

use navarch_proto::{
    api::{FleetEvent, Sweep},
    fleet::{
        FleetSpec, Header, OperationRecord, Outcome, PoolState, RequestRecord, RolloutRecord,
        snapshot_item::Item,
    },
};
use prost::Message as _;

use super::{
    item_reader::ItemReader,
    record::{RecordError, SnapshotError},
    snapshot::SNAPSHOT_FORMAT,
};
use crate::{
    access, breaker,
    config::settings::effective,
    group::adoption::Adoption,
    health,
    idempotency_table::{RequestId, StoredOutcome},
    ids::SessionId,
    instance,
    level::{HIGHEST_LEVEL, LOWEST_LEVEL},
    node::{self, command_codec},
    operation, pool, provider,
    replay::feature::Feature,
    rollout,
    state::{FleetState, Session},
    time::LogTime,
};

/// The largest valid counter in a snapshot. A larger value indicates corruption and could overflow.
const MAX_COUNT: u64 = u64::MAX >> 1;

impl FleetState {
    /// Reads the output of [`FleetState::write_snapshot`], through its trailer. The reads are
    /// small, so pass a buffered reader.
    ///
    /// # Errors
    ///
    /// Fails on an I/O error, or if the data is not a snapshot that this build understands.
    pub fn read_snapshot(reader: &mut dyn Read) -> Result<Self, SnapshotError> {
        let mut items = ItemReader::new(reader);
        let (mut state, next_event_index) = match items.next()? {
            Item::Header(header) => (with_header(&header)?, header.next_event_index),
            _ => return Err(items.misplaced("the first item must be the header")),
        };
        let mut rank = 1;
        loop {
            let item = items.next()?;
            let kind = rank_of(&item);
            if kind < rank {
                return Err(items.misplaced("items of this kind must come earlier"));
            }
            rank = kind;
            if let Item::Trailer(trailer) = &item {
                if trailer.items != items.position() {
                    return Err(items.misplaced("the item count differs from the trailer's count"));
                }
                if state.journal.next_index() != next_event_index {
                    return Err(items.misplaced("the event count differs from the header's count"));
                }
                return Ok(state);
            }
            state.restore(item).map_err(|error| items.invalid(&error))?;
        }
    }

    fn restore(&mut self, item: Item) -> Result<(), RecordError> {
        match item {
            Item::Header(_) | Item::Trailer(_) => {
                return Err(RecordError::Other("duplicate header or trailer".to_owned()));
            }
            Item::Spec(spec) => self.restore_spec(spec),
            Item::Node(record) => self.restore_node(&record)?,
            Item::LastSeen(record) => {
                let (number, seen) = node::codec::from_last_seen(record);
                self.nodes.record_heartbeat(number, seen, self.level);
            }
            Item::Instance(record) => {
                let record = instance::codec::from_record(record, &mut self.texts)?;
                check_unique(&record.id, self.instances.get(record.id.as_str()).is_none())?;
                self.instances.insert(record);
            }
            Item::Pool(record) => self.restore_pool(&record)?,
            Item::PoolMetrics(record) => {
                let (name, metrics) = pool::codec::from_metrics(&record)?;
                check_unique(&name, !self.pool_metrics.contains_key(name.as_str()))?;
                self.pool_metrics.insert(name, metrics);
            }
            Item::Command(record) => {
                let record = command_codec::from_record(record, &mut self.texts)?;
                check_unique(&record.id, self.commands.get(record.id.as_str()).is_none())?;
                self.commands.insert(record);
            }
            Item::Backoff(record) => {
                let (key, backoff) = provider::codec::from_backoff(&record, &mut self.texts)?;
                self.backoffs.insert(key, backoff);
            }
            Item::GivenUpGpu(record) => self.restore_quarantine(&record)?,
            Item::NodeHistory(record) => self.restore_history(&record)?,
            Item::RuleRemark(record) => {
                let (key, notice) =
                    health::codec::from_rule_notice_record(&record, &mut self.texts)?;
                self.rule_notices.insert(key, notice);
            }
            Item::Token(record) => self.restore_token(&record)?,
            Item::GpuRecord(record) => self.restore_gpu_record(&record)?,
            Item::Breaker(record) => {
                let (key, record) = breaker::codec::from_record(record)?;
                check_unique(&key, !self.breakers.contains_key(&key))?;
                self.breakers.insert(key, Arc::new(record));
            }
            Item::Spending(record) => self.restore_spending(&record)?,
            Item::Alert(record) => self.restore_alert(&record),
            Item::Problem(record) => self.store_problem(record),
            Item::Acknowledgment(record) => self.store_acknowledgment(record),
            Item::Operation(record) => self.restore_operation(&record)?,
            Item::Rollout(record) => self.restore_rollout(record)?,
            Item::Sweep(sweep) => self.restore_sweep(sweep)?,
            Item::Incident(item) => self.incidents.restore(item)?,
            Item::Job(job) => self.jobs.push(job),
            Item::Claim(claim) => self.claims.put(claim),
            Item::SpecRevision(one) => self.restore_revision(one),
            Item::Request(record) => self.restore_request(record)?,
            Item::Audited(event) => self.restore_audited(event)?,
            Item::Event(event) => self.restore_event(event)?,
        }
        Ok(())
    }

    fn restore_pool(&mut self, record: &PoolState) -> Result<(), RecordError> {
        let pool = pool::codec::from_record(record)?;
        check_unique(&pool.name, !self.pools.contains_key(pool.name.as_str()))?;
        self.pools.insert(pool.name.clone(), Arc::new(pool));
        Ok(())
    }

    fn restore_spec(&mut self, spec: FleetSpec) {
        if let Some(settings) = &spec.settings {
            self.settings = Arc::new(effective(settings));
        }
        self.spec = Some(Arc::new(spec));
    }

    fn restore_revision(&mut self, one: navarch_proto::fleet::SpecRevision) {
        self.spec_history.insert(one.info.as_ref().map_or(0, |info| info.revision), Arc::new(one));
    }

    fn restore_operation(&mut self, record: &OperationRecord) -> Result<(), RecordError> {
        let operation = operation::codec::from_operation(record)?;
        check_unique(&operation.id, !self.finished_operations.contains_key(&operation.id))?;
        self.finished_operations.insert(operation.id, Arc::new(operation));
        Ok(())
    }

    fn restore_rollout(&mut self, record: RolloutRecord) -> Result<(), RecordError> {
        let rollout = rollout::codec::from_record(record)?;
        check_unique(&rollout.id, !self.rollouts.contains_key(&rollout.id))?;
        self.rollouts.insert(rollout.id, Arc::new(rollout));
        Ok(())
    }

    fn restore_sweep(&mut self, sweep: Sweep) -> Result<(), RecordError> {
        if sweep.id > self.last_sweep || sweep.revision > MAX_COUNT {
            return Err(RecordError::Other(format!("check sweep {} is out of range", sweep.id)));
        }
        check_unique(&sweep.id, !self.sweeps.contains_key(&sweep.id))?;
        self.sweeps.insert(sweep.id, Arc::new(sweep));
        Ok(())
    }

    fn restore_quarantine(
        &mut self,
        record: &navarch_proto::fleet::GivenUpGpu,
    ) -> Result<(), RecordError> {
        let (uuid, quarantine) = health::codec::from_quarantine_record(record, &mut self.texts)?;
        self.quarantined_gpus.insert(uuid, quarantine);
        Ok(())
    }

    fn restore_node(
        &mut self,
        record: &navarch_proto::fleet::NodeRecord,
    ) -> Result<(), RecordError> {
        let node = node::codec::from_record(record, &mut self.texts)?;
        check_unique(&node.id, self.nodes.get(node.id.as_str()).is_none())?;
        check_unique(&node.number, self.nodes.by_number(node.number).is_none())?;
        let next = self.nodes.next_number();
        if node.number.0 >= next {
            // A new node could later be assigned this node's number. Heartbeats are recorded by
            // node number, so one node's heartbeats would then count for both.
            return Err(RecordError::Other(format!(
                "node {} has number {}, but the next node number in the header is {next}",
                node.id, node.number
            )));
        }
        self.nodes.insert(node);
        Ok(())
    }

    /// Restores a node's health history. The node must already be restored.
    fn restore_history(
        &mut self,
        record: &navarch_proto::fleet::NodeHistory,
    ) -> Result<(), RecordError> {
        let (node, history) = health::codec::from_history(record)?;
        if self.nodes.get(node.as_str()).is_none() {
            return Err(RecordError::Other(format!("health events of unknown node {node}")));
        }
        check_unique(&node, self.histories.get(node.as_str()).is_none())?;
        self.histories.put(node, history);
        Ok(())
    }

    fn restore_token(
        &mut self,
        record: &navarch_proto::fleet::TokenRecord,
    ) -> Result<(), RecordError> {
        let token = access::codec::from_record(record, &mut self.texts)?;
        check_unique(&token.name, !self.tokens.contains_key(&token.id))?;
        self.tokens.insert(Arc::clone(&token.id), Arc::new(token));
        Ok(())
    }

    fn restore_gpu_record(
        &mut self,
        record: &navarch_proto::fleet::GpuRecord,
    ) -> Result<(), RecordError> {
        let (gpu, record) = health::codec::from_gpu_record(record)?;
        check_unique(&gpu, self.gpu_records.get(&gpu).is_none())?;
        self.gpu_records.put(gpu, record);
        Ok(())
    }

    fn restore_request(&mut self, record: RequestRecord) -> Result<(), RecordError> {
        let key = record
            .key
            .ok_or_else(|| RecordError::Other("a stored API request has no ID".to_owned()))?;
        let payload_hash = <[u8; 32]>::try_from(&*key.payload_hash)
            .map_err(|_| RecordError::Other("an API request's hash is not 32 bytes".to_owned()))?;
        Outcome::decode(&*record.outcome)
            .map_err(|error| RecordError::Other(format!("cannot decode the outcome: {error}")))?;
        let id = RequestId {
            request_id: Arc::from(key.request_id),
            method: self.texts.share(&key.method),
            principal: self.texts.share(&key.principal),
        };
        let at = LogTime::from_ms(record.at_ms);
        let outcome = Arc::from(&*record.outcome);
        self.requests.insert(id, StoredOutcome { payload_hash, at, outcome });
        Ok(())
    }

    /// Restores an event. Events come last in a snapshot, with consecutive indexes except at a restore.
    fn restore_event(&mut self, event: FleetEvent) -> Result<(), RecordError> {
        if event.index > MAX_COUNT {
            let index = event.index;
            return Err(RecordError::Other(format!("event index {index} is out of range")));
        }
        let is_first = self.journal.last().is_none();
        let end = self.journal.next_index();
        let is_after_restore =
            self.supports(Feature::Effects) && self.journal.may_skip_to(event.index);
        if is_first || is_after_restore {
            self.journal.set_next_index(event.index);
        } else if event.index != end {
            return Err(RecordError::Other(format!(
                "event {} is out of sequence after event {}",
                event.index,
                end - 1
            )));
        }
        let event = self.journal.append(event);
        if self.supports(Feature::AuditLog) {
            self.audit.add(&event);
        }
        Ok(())
    }

    /// Restores an audit event older than the event log. Newer audit events are rebuilt from the
    /// event log.
    fn restore_audited(&mut self, event: FleetEvent) -> Result<(), RecordError> {
        let index = event.index;
        if self.audit.last_index().is_some_and(|last| last >= index) || index > MAX_COUNT {
            return Err(RecordError::Other(format!("audit event {index} is out of order")));
        }
        self.audit.add(&Arc::new(event));
        Ok(())
    }
}

fn with_header(header: &Header) -> Result<FleetState, SnapshotError> {
    if !(1..=SNAPSHOT_FORMAT).contains(&header.format) {
        return Err(SnapshotError::UnknownFormat { format: header.format, known: SNAPSHOT_FORMAT });
    }
    if !(LOWEST_LEVEL..=HIGHEST_LEVEL).contains(&header.level) {
        let message = format!(
            "the replica group is at feature level {}, but this build supports levels \
             {LOWEST_LEVEL} to {HIGHEST_LEVEL}; run a release that supports that level",
            header.level
        );
        return Err(SnapshotError::Invalid { item: 0, message });
    }
    for (word, count) in [
        ("the configuration revision", header.spec_revision),
        ("the policy revision", header.policy_revision),
        ("the ID of the last operation", header.last_operation),
        ("the ID of the last rollout", header.last_rollout),
        ("the ID of the last health check sweep", header.last_sweep),
        ("the next event index", header.next_event_index),
        ("the number of evicted health events", header.events_displaced),
    ] {
        if count > MAX_COUNT {
            let message = format!("{word} is {count}, which is out of range");
            return Err(SnapshotError::Invalid { item: 0, message });
        }
    }
    let mut state = FleetState {
        log_time: LogTime::from_ms(header.log_time_ms),
        session: Session {
            id: SessionId(header.session),
            replica: Arc::from(header.session_replica.as_str()),
            boot_id: Arc::from(header.session_boot_id.as_str()),
            opened_at: LogTime::from_ms(header.session_opened_ms),
        },
        level: header.level,
        machine_tag: Arc::from(header.machine_tag.as_str()),
        adoption: header.adoption.as_ref().map(|adoption| Adoption {
            snapshot_index: adoption.snapshot_index,
            snapshot_at: LogTime::from_ms(adoption.snapshot_ms),
            restored_ms: adoption.restored_ms,
            adopted: adoption.adopted,
        }),
        restored_ms: header.restored_ms,
        pause: header.pause.clone().map(Arc::new),
        superseded_ms: header.superseded_ms,
        last_operation: header.last_operation,
        last_rollout: header.last_rollout,
        last_sweep: header.last_sweep,
        spec_revision: header.spec_revision,
        policy_revision: header.policy_revision,
        observed_event_index: header.observed_event_index,
        last_backup: header.last_backup.clone().map(Arc::new),
        ..FleetState::default()
    };
    state.nodes.set_next_number(header.next_node_number);
    state.histories.set_displaced(header.events_displaced);
    state.journal.set_next_index(header.next_event_index);
    Ok(state)
}

/// Returns a duplicate-record error unless `is_absent` is true.
fn check_unique(id: &impl std::fmt::Display, is_absent: bool) -> Result<(), RecordError> {
    if is_absent { Ok(()) } else { Err(RecordError::Other(format!("{id} occurs twice"))) }
}

/// Returns the position of an item's kind in the snapshot's sort order.
fn rank_of(item: &Item) -> u8 {
    match item {
        Item::Header(_) => 0,
        Item::Spec(_) => 1,
        Item::Node(_) => 2,
        Item::LastSeen(_) => 3,
        Item::Instance(_) => 4,
        Item::Pool(_) => 5,
        Item::PoolMetrics(_) => 6,
        Item::Command(_) => 7,
        Item::Backoff(_) => 8,
        Item::GivenUpGpu(_) => 9,
        Item::Breaker(_) => 10,
        Item::NodeHistory(_) => 11,
        Item::RuleRemark(_) => 12,
        Item::GpuRecord(_) => 13,
        Item::Token(_) => 14,
        Item::Spending(_) => 15,
        Item::Alert(_) | Item::Problem(_) | Item::Acknowledgment(_) => 16,
        Item::Operation(_) => 17,
        Item::Rollout(_) => 18,
        Item::Sweep(_) | Item::Incident(_) | Item::Job(_) | Item::SpecRevision(_) => 19,
        Item::Claim(_) => 19,
        Item::Request(_) => 20,
        Item::Audited(_) => 21,
        Item::Event(_) => 22,
        Item::Trailer(_) => 23,
    }
}
