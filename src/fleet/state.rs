use std::{fmt, sync::Arc};

use imbl::OrdMap;
use navarch_proto::{
    api::{FleetEvent, Sweep},
    fleet::{
        Accepted, FleetSpec, Outcome, RecordBackup, RequestKey, Settings, SpecRevision, outcome,
    },
};
use prost::Message as _;

use crate::{
    audit::Audit,
    codec::{CheckedEnvelope, check_envelope},
    event::Context,
    feature::Feature,
    idempotency_table::{IdempotencyTable, Lookup, RequestId, StoredOutcome},
    ids::{CommandId, PoolName, SessionId},
    journal::Journal,
    lifecycle::{Operation, OperationId, Rollout, RolloutId},
    model::{
        Adoption, Alert, Backoff, Breaker, BreakerKey, Offering, Pool, PoolMetrics, Quarantine,
        RuleNotice, RuleNoticeKey, SpendingKey, Token,
    },
    outcome::{Applied, ApplyFault, Refusal},
    proposal,
    settings::default_settings,
    table::{CommandTable, GpuRecordTable, HistoryTable, InstanceTable, JobTable, NodeTable},
    text::SharedTexts,
    time::LogTime,
    wording::wording,
};

/// How many expired request outcomes each insert deletes, so that cleanup is incremental.
const EXPIRED_PER_INSERT: usize = 4;

/// A leader session: the period during which one replica acts as the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Session {
    /// The log index of the session's opening entry, or 0 if no session was ever opened.
    pub id: SessionId,
    /// The name of the leader replica.
    pub replica: Arc<str>,
    /// Distinguishes process starts of the same replica.
    pub boot_id: Arc<str>,
    /// The time at which the session was opened.
    pub opened_at: LogTime,
}

/// The replicated state. Clones share structure and are cheap, so readers and snapshots never block
/// writes.
#[derive(Clone)]
pub struct FleetState {
    pub(crate) log_time: LogTime,
    pub(crate) session: Session,
    /// The feature level, which selects the rules for applying entries.
    pub(crate) level: u32,
    /// The cluster ID that labels every machine of the fleet. Empty means the group ID.
    pub(crate) machine_tag: Arc<str>,
    /// Set while the fleet is in adopt mode, awaiting an operator's review.
    pub(crate) adoption: Option<Adoption>,
    /// The time of the last restore from a snapshot, by the restoring host's wall clock, or 0.
    pub(crate) restored_ms: u64,
    /// The restore time of another group that has taken over the machines, or 0 if there is none.
    pub(crate) superseded_ms: u64,
    pub(crate) spec: Option<Arc<FleetSpec>>,
    /// The specification's settings with defaults filled in.
    pub(crate) settings: Arc<Settings>,
    pub(crate) spec_revision: u64,
    /// The most recent configurations, by revision. Empty below feature level 2.
    pub(crate) spec_history: OrdMap<u64, Arc<SpecRevision>>,
    pub(crate) policy_revision: u64,
    pub(crate) nodes: NodeTable,
    pub(crate) instances: InstanceTable,
    pub(crate) pools: OrdMap<PoolName, Arc<Pool>>,
    /// Pushed metrics, for configured pools only.
    pub(crate) pool_metrics: OrdMap<PoolName, PoolMetrics>,
    pub(crate) commands: CommandTable,
    pub(crate) backoffs: OrdMap<Offering, Backoff>,
    /// Quarantined GPUs, by UUID.
    pub(crate) given_up_gpus: OrdMap<Arc<str>, Quarantine>,
    /// GPU incident history. Empty at feature level 0.
    pub(crate) gpu_records: GpuRecordTable,
    /// API tokens, by id (the public part of the token).
    pub(crate) tokens: OrdMap<Arc<str>, Arc<Token>>,
    /// Breakers that were opened or overridden.
    pub(crate) breakers: OrdMap<BreakerKey, Arc<Breaker>>,
    /// Health events of known nodes.
    pub(crate) histories: HistoryTable,
    /// Recently logged errors and dry-run matches of health rules, kept to suppress duplicates.
    pub(crate) rule_remarks: OrdMap<RuleNoticeKey, RuleNotice>,
    pub(crate) requests: IdempotencyTable,
    pub(crate) journal: Journal,
    /// The audit log. Empty at feature level 0.
    pub(crate) audit: Audit,
    /// The index of the last fleet event delivered to observers, or 0 if none was.
    pub(crate) observed_event_index: u64,
    /// The newest successful scheduled backup.
    pub(crate) last_backup: Option<Arc<RecordBackup>>,
    /// Costs of terminated instances, in nanodollars (USD). Empty at feature level 0.
    pub(crate) spending: OrdMap<SpendingKey, u64>,
    /// Firing alerts, by key. Empty at feature level 0.
    pub(crate) alerts: OrdMap<Arc<str>, Arc<Alert>>,
    /// The number of the last operation. Current operations are stored with their nodes.
    pub(crate) last_operation: u64,
    pub(crate) finished_operations: OrdMap<OperationId, Arc<Operation>>,
    /// The ID of the most recently created rollout.
    pub(crate) last_rollout: u64,
    pub(crate) rollouts: OrdMap<RolloutId, Arc<Rollout>>,
    /// The ID of the most recently created health check sweep.
    pub(crate) last_sweep: u64,
    pub(crate) sweeps: OrdMap<u64, Arc<Sweep>>,
    /// What happened to jobs. Empty below feature level 3.
    pub(crate) jobs: JobTable,
    pub(crate) texts: SharedTexts,
}

impl Default for FleetState {
    fn default() -> Self {
        Self {
            log_time: LogTime::default(),
            session: Session::default(),
            level: 0,
            machine_tag: Arc::default(),
            adoption: None,
            restored_ms: 0,
            superseded_ms: 0,
            spec: None,
            settings: Arc::new(default_settings()),
            spec_revision: 0,
            spec_history: OrdMap::new(),
            policy_revision: 0,
            nodes: NodeTable::default(),
            instances: InstanceTable::default(),
            pools: OrdMap::new(),
            pool_metrics: OrdMap::new(),
            commands: CommandTable::default(),
            backoffs: OrdMap::new(),
            given_up_gpus: OrdMap::new(),
            gpu_records: GpuRecordTable::default(),
            tokens: OrdMap::new(),
            breakers: OrdMap::new(),
            histories: HistoryTable::default(),
            rule_remarks: OrdMap::new(),
            requests: IdempotencyTable::default(),
            journal: Journal::default(),
            audit: Audit::default(),
            observed_event_index: 0,
            last_backup: None,
            spending: OrdMap::new(),
            alerts: OrdMap::new(),
            last_operation: 0,
            finished_operations: OrdMap::new(),
            last_rollout: 0,
            rollouts: OrdMap::new(),
            last_sweep: 0,
            sweeps: OrdMap::new(),
            jobs: JobTable::default(),
            texts: SharedTexts::default(),
        }
    }
}

impl fmt::Debug for FleetState {
    /// Prints a summary only, because the records are too large for a log line.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("FleetState")
            .field("log_time", &self.log_time)
            .field("session", &self.session)
            .field("spec_revision", &self.spec_revision)
            .field("nodes", &self.nodes.len())
            .field("instances", &self.instances.len())
            .field("next_event", &self.journal.next_index())
            .finish_non_exhaustive()
    }
}

impl FleetState {
    /// Applies the log entry at `index`, whose payload is an encoded `Envelope`.
    ///
    /// The same sequence of entries yields the same state and outcomes on every replica. A rejected
    /// proposal changes no record. It only advances the replicated clock, stores the request's
    /// outcome, and logs an event for an invalid instance transition.
    ///
    /// # Errors
    ///
    /// Fails if this build does not understand the entry. The replica must then stop.
    pub fn apply(&mut self, index: u64, payload: &[u8]) -> Result<Applied, ApplyFault> {
        let envelope = check_envelope(index, payload)?;
        // The timestamp of the entry that opens a leader session comes from the clocks of a
        // majority of replicas, not from the leader's clock alone.
        self.log_time = self.log_time.max(LogTime::from_ms(envelope.stamp_ms()));
        let request_id = envelope.request_id().to_owned();
        let (actor, token_id) = (envelope.actor.clone(), envelope.token_id.clone());
        let origin = envelope.origin.clone();
        let context = Context::new(index, self.log_time, &actor, &request_id);
        let mut context = context.admitted(&token_id, &origin);
        let outcome = match self.admit(envelope, &mut context) {
            Ok(outcome) => outcome,
            Err(refusal) => self.refuse(refusal, &mut context),
        };
        let events = context.take_events();
        Ok(Applied { outcome, events: self.log_events(events) })
    }

    /// Checks the entry's deadline, leader session, token and request ID, then applies it.
    fn admit(
        &mut self,
        envelope: CheckedEnvelope,
        context: &mut Context<'_>,
    ) -> Result<Outcome, Refusal> {
        self.check_deadline(envelope.not_after_ms)?;
        self.check_fence(envelope.session)?;
        self.check_token(&envelope.token_id)?;
        let Some(key) = envelope.request else {
            let accepted = proposal::apply(envelope.kind, self, context)?;
            return Ok(self.accept(accepted));
        };
        let (id, payload_hash) = self.checked_request(&key)?;
        match self.requests.lookup(&id, &payload_hash, self.log_time) {
            Lookup::New => {}
            Lookup::Answered(stored) => return Ok(decode_outcome(stored)),
            Lookup::Mismatch => {
                return Err(Refusal::request_mismatch(format!(
                    "request id {:?} was used for another {} call in the last 5 minutes; use a \
                     unique id for each call",
                    id.request_id, id.method
                )));
            }
        }
        self.requests.drop_expired(self.log_time, EXPIRED_PER_INSERT);
        if self.requests.is_full() {
            return Err(Refusal::exhausted(format!(
                "the limit of {} stored request outcomes in 5 minutes is reached; try again in a \
                 minute",
                self.requests.len()
            )));
        }
        let outcome = match proposal::apply(envelope.kind, self, context) {
            Ok(accepted) => self.accept(accepted),
            Err(refusal) if is_final(&refusal) => self.refuse(refusal, context),
            Err(refusal) => return Err(refusal),
        };
        let encoded: Arc<[u8]> = Arc::from(outcome.encode_to_vec());
        self.requests
            .insert(id, StoredOutcome { payload_hash, at: self.log_time, outcome: encoded });
        Ok(outcome)
    }

    fn check_deadline(&self, not_after_ms: u64) -> Result<(), Refusal> {
        match LogTime::optional(not_after_ms) {
            Some(not_after) if self.log_time > not_after => Err(Refusal::expired(format!(
                "the call's deadline was {not_after}, and the time is now {}; nothing was \
                 changed, so it is safe to retry",
                self.log_time
            ))),
            Some(_) | None => Ok(()),
        }
    }

    fn check_fence(&self, session: u64) -> Result<(), Refusal> {
        if session == 0 || SessionId(session) == self.session.id {
            return Ok(());
        }
        Err(Refusal::fenced(format!(
            "leader session {session} has ended; the current session is {}, on replica {:?}",
            self.session.id, self.session.replica
        )))
    }

    /// Rejects a revoked or expired token, which a lagging replica may have accepted.
    fn check_token(&self, id: &str) -> Result<(), Refusal> {
        let is_valid = |token: &Arc<Token>| !token.is_expired(self.log_time);
        if id.is_empty() || self.tokens.get(id).is_some_and(is_valid) {
            return Ok(());
        }
        Err(Refusal::revoked(format!(
            "token nvr_{id} was revoked or has expired; nothing was changed"
        )))
    }

    fn checked_request(&mut self, key: &RequestKey) -> Result<(RequestId, [u8; 32]), Refusal> {
        for (word, text) in [
            ("request id", &key.request_id),
            ("principal of the request", &key.principal),
            ("method of the request", &key.method),
        ] {
            crate::ids::check_text(word, text).map_err(Refusal::from)?;
        }
        if key.request_id.is_empty() {
            return Err(Refusal::invalid("request id is empty; set it or omit the request key"));
        }
        let payload_hash = <[u8; 32]>::try_from(&*key.payload_hash).map_err(|_| {
            Refusal::invalid(format!(
                "the request's payload hash is {} bytes long; a BLAKE3 hash has 32",
                key.payload_hash.len()
            ))
        })?;
        let id = RequestId {
            request_id: Arc::from(key.request_id.as_str()),
            method: self.texts.share(&key.method),
            principal: self.texts.share(&key.principal),
        };
        Ok((id, payload_hash))
    }

    fn accept(&self, accepted: Accepted) -> Outcome {
        let accepted = Accepted { log_time_ms: self.log_time.as_ms(), ..accepted };
        Outcome { result: Some(outcome::Result::Accepted(accepted)) }
    }

    /// Builds a rejection outcome and logs its event, unless that repeats the previous event.
    fn refuse(&self, refusal: Refusal, context: &mut Context<'_>) -> Outcome {
        debug_assert!(
            !context.has_events(),
            "a rejected proposal emitted events; validation must finish before the state is \
             changed"
        );
        if let Some(event) = refusal.event
            && !self.journal.last().is_some_and(|last| event.repeats(last))
        {
            context.emit(*event);
        }
        Outcome { result: Some(outcome::Result::Rejection(refusal.rejection)) }
    }

    fn log_events(&mut self, events: Vec<FleetEvent>) -> Vec<Arc<FleetEvent>> {
        events.into_iter().map(|event| self.log_event(event)).collect()
    }

    fn log_event(&mut self, mut event: FleetEvent) -> Arc<FleetEvent> {
        if !self.supports(Feature::AuditLog) {
            event.pool.clear();
            return self.journal.append(event);
        }
        if event.pool.is_empty() {
            event.pool = self.pool_of(&event.subject).unwrap_or_default().to_owned();
        }
        let event = self.journal.append(event);
        self.audit.add(&event);
        event
    }

    /// Validates a command id and checks that it is unused.
    pub(crate) fn unused_command_id(&self, id: &str) -> Result<CommandId, Refusal> {
        let id = CommandId::new(id).map_err(Refusal::from)?;
        if self.commands.get(id.as_str()).is_some() {
            return Err(Refusal::already_exists(wording!(self.level(), duplicate_command_id(&id))));
        }
        Ok(id)
    }
}

/// Returns whether a retry should get the same rejection. A proposal that was rejected as stale is
/// instead rebuilt and evaluated again under the same request ID.
fn is_final(refusal: &Refusal) -> bool {
    refusal.rejection.code() != navarch_proto::fleet::RejectionCode::Stale
}

fn decode_outcome(stored: &StoredOutcome) -> Outcome {
    // Decoding cannot fail: this crate encoded the bytes, and snapshot loading validates them.
    Outcome::decode(&*stored.outcome).unwrap_or_default()
}
