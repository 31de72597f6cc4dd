//! Queries for the event log and the stored outcomes of requests.

use std::sync::Arc;

use navarch_proto::{api::FleetEvent, fleet::RequestKey};

use crate::{
    idempotency_table::{Lookup, RequestId},
    state::FleetState,
};

/// Queries for the event log.
impl FleetState {
    /// The fleet events after an index, oldest first, at most `limit`.
    pub fn events_since(&self, index: u64, limit: usize) -> impl Iterator<Item = &Arc<FleetEvent>> {
        self.journal.since(index, limit)
    }

    /// Returns the audit events after `index`, oldest first. They are retained longer than other
    /// events.
    pub fn audited_since(&self, index: u64) -> impl Iterator<Item = &Arc<FleetEvent>> {
        self.audit.since(index)
    }

    /// Returns the index of the newest event, or 0 if there is none.
    pub fn last_event_index(&self) -> u64 {
        self.journal.next_index().saturating_sub(1)
    }

    /// Returns the index of the oldest retained event, or the next index if none is retained.
    pub fn first_event_index(&self) -> u64 {
        self.journal.first_index()
    }

    /// Returns whether only a group from before a restore can have had an event with this index.
    #[doc(hidden)]
    pub fn is_lost_event_index(&self, index: u64) -> bool {
        self.journal.is_skipped(index)
    }

    /// Returns the index after which the newest `count` events follow.
    #[doc(hidden)]
    pub fn event_index_before_newest(&self, count: usize) -> u64 {
        self.journal.before_newest(count)
    }

    /// Returns the index of the last event delivered to all observers, or 0 if there never was an
    /// observer.
    pub fn observed_event_index(&self) -> u64 {
        self.observed_event_index
    }
}

/// Queries for the stored outcomes of API requests.
impl FleetState {
    /// Returns whether an outcome is stored under this request id, even for a different payload.
    pub fn remembers(&self, key: &RequestKey) -> bool {
        let id = RequestId {
            request_id: Arc::from(key.request_id.as_str()),
            method: Arc::from(key.method.as_str()),
            principal: Arc::from(key.principal.as_str()),
        };
        !matches!(self.requests.lookup(&id, &key.payload_hash, self.log_time), Lookup::New)
    }

    /// Returns the number of request outcomes that are stored for idempotent retries.
    pub fn remembered_requests(&self) -> usize {
        self.requests.len()
    }
}
