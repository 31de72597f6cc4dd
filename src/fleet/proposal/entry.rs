//! Applies a log entry: its checks, its proposal, its stored outcome and its events.

use std::sync::Arc;

use navarch_proto::{
    api::FleetEvent,
    fleet::{Accepted, Outcome, RequestKey, outcome, proposal::Kind},
};
use prost::Message as _;

use super::dispatch;
use crate::{
    access::model::Token,
    codec::envelope::{CheckedEnvelope, check_envelope},
    event::Context,
    idempotency_table::{Lookup, RequestId, StoredOutcome},
    ids::{SessionId, check_text},
    incident::apply::follow,
    outcome::{Applied, ApplyFault, Refusal},
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
};

/// How many expired request outcomes each insert deletes, so that cleanup is incremental.
const EXPIRED_PER_INSERT: usize = 4;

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
        let (previous, is_new_leader) =
            (self.log_time, matches!(envelope.kind, Kind::OpenSession(_)));
        // The timestamp of the entry that opens a leader session comes from the clocks of a
        // majority of replicas, not from the leader's clock alone.
        self.log_time = self.log_time.max(LogTime::from_ms(envelope.stamp_ms()));
        let request_id = envelope.request_id().to_owned();
        let (actor, token_id) = (envelope.actor.clone(), envelope.token_id.clone());
        let origin = envelope.origin.clone();
        let context = Context::new(index, self.log_time, &actor, &request_id);
        let mut context = context.admitted(&token_id, &origin);
        if self.supports(Feature::Incidents) {
            self.nodes.watch_changes();
        }
        let outcome = match self.admit(envelope, &mut context) {
            Ok(outcome) => outcome,
            Err(refusal) => self.refuse(refusal, &mut context),
        };
        if is_new_leader && self.session.id == SessionId(index) {
            follow::skip_gap(self, previous);
        }
        follow::changed_nodes(self);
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
            let accepted = dispatch::apply(envelope.kind, self, context)?;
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
        let outcome = match dispatch::apply(envelope.kind, self, context) {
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
            check_text(word, text).map_err(Refusal::from)?;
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
