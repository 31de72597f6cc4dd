use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use navarch_proto::fleet;

use crate::{
    limits::{MAX_REQUEST_BYTES, MAX_REQUESTS, RETAIN_REQUESTS_MS},
    time::LogTime,
};

/// The key under which a call's outcome is stored. The request id sorts first because it varies
/// most.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestId {
    pub(crate) request_id: Arc<str>,
    pub(crate) method: Arc<str>,
    pub(crate) principal: Arc<str>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StoredOutcome {
    /// BLAKE3 of the call's body.
    pub(crate) payload_hash: [u8; 32],
    /// The time at which the call was applied.
    pub(crate) at: LogTime,
    /// The call's outcome, as an encoded [`fleet::Outcome`].
    pub(crate) outcome: Arc<[u8]>,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Lookup<'a> {
    /// The id is unknown or has expired.
    New,
    /// The same call was already applied, with this outcome.
    Answered(&'a StoredOutcome),
    /// A different call used the same id.
    Mismatch,
}

/// Outcomes of the last five minutes, which make retries with the same request id idempotent. A
/// full table rejects new calls instead of evicting outcomes early.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdempotencyTable {
    by_id: OrdMap<RequestId, Arc<StoredOutcome>>,
    by_time: OrdSet<(LogTime, RequestId)>,
    bytes: usize,
}

impl IdempotencyTable {
    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&RequestId, &StoredOutcome)> {
        self.by_id.iter().map(|(id, stored)| (id, &**stored))
    }

    /// Returns the expiry time of the oldest outcome.
    pub(crate) fn next_expiry(&self) -> Option<LogTime> {
        self.by_time.get_min().map(|(at, _)| at.plus_ms(RETAIN_REQUESTS_MS))
    }

    pub(crate) fn lookup(&self, id: &RequestId, payload_hash: &[u8], now: LogTime) -> Lookup<'_> {
        match self.by_id.get(id) {
            None => Lookup::New,
            Some(known) if known.at.plus_ms(RETAIN_REQUESTS_MS) <= now => Lookup::New,
            Some(known) if known.payload_hash == payload_hash => Lookup::Answered(known),
            Some(_) => Lookup::Mismatch,
        }
    }

    /// Returns whether the table has reached its count or byte limit.
    pub(crate) fn is_full(&self) -> bool {
        self.by_id.len() >= MAX_REQUESTS || self.bytes >= MAX_REQUEST_BYTES
    }

    pub(crate) fn insert(&mut self, id: RequestId, stored: StoredOutcome) {
        self.remove(&id);
        self.bytes = self.bytes.saturating_add(weight(&id, &stored));
        self.by_time.insert((stored.at, id.clone()));
        self.by_id.insert(id, Arc::new(stored));
    }

    /// Removes up to `limit` expired outcomes, oldest first, and returns how many were removed.
    pub(crate) fn drop_expired(&mut self, now: LogTime, limit: usize) -> usize {
        let mut dropped = 0;
        while dropped < limit {
            match self.by_time.get_min() {
                Some((at, id)) if at.plus_ms(RETAIN_REQUESTS_MS) <= now => {
                    let id = id.clone();
                    self.remove(&id);
                    dropped += 1;
                }
                _ => break,
            }
        }
        dropped
    }

    fn remove(&mut self, id: &RequestId) {
        if let Some(stored) = self.by_id.remove(id) {
            self.bytes = self.bytes.saturating_sub(weight(id, &stored));
            self.by_time.remove(&(stored.at, id.clone()));
        }
    }

    /// Returns whether the time index and byte count match a full scan.
    pub(crate) fn is_consistent(&self) -> bool {
        let mut rebuilt = Self::default();
        for (id, stored) in self.iter() {
            rebuilt.insert(id.clone(), stored.clone());
        }
        rebuilt.by_time == self.by_time && rebuilt.bytes == self.bytes
    }
}

impl StoredOutcome {
    /// Converts the outcome to its snapshot record.
    pub(crate) fn to_record(&self, id: &RequestId) -> fleet::RequestRecord {
        fleet::RequestRecord {
            key: Some(fleet::RequestKey {
                principal: id.principal.to_string(),
                method: id.method.to_string(),
                request_id: id.request_id.to_string(),
                payload_hash: self.payload_hash.to_vec().into(),
            }),
            at_ms: self.at.as_ms(),
            outcome: self.outcome.to_vec().into(),
        }
    }
}

/// Estimates an outcome's memory use in bytes. The estimate is the same on every replica.
fn weight(id: &RequestId, stored: &StoredOutcome) -> usize {
    const FIXED: usize = 256;
    FIXED + id.request_id.len() + id.principal.len() + stored.outcome.len()
}
