use navarch_proto::api::HealthEventType;

use crate::{
    limits::{MAX_KIND_HISTORY, RETAIN_HISTORY_MS},
    time::LogTime,
};

/// A health event in a node's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RememberedEvent {
    /// The time (on the replicated clock) at which the event was first reported.
    pub at: LogTime,
    /// A deduplication key, equal for repeated reports of the same event.
    pub identity: u64,
    /// The type of health event.
    pub kind: HealthEventType,
    /// The XID number, or 0 if there is none.
    pub code: u32,
    /// The GPU's index, as the agent gave it.
    pub gpu_index: i32,
}

/// A node's recent health events, oldest first, for rules over a time window. Events are kept for
/// [`RETAIN_HISTORY_MS`], and at most [`MAX_KIND_HISTORY`] per kind so that a storm of one kind
/// cannot evict others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeHistory {
    /// The index of the last log entry that added an event, or 0 if none did.
    pub revision: u64,
    events: Vec<RememberedEvent>,
}

impl NodeHistory {
    /// Creates a history from events sorted oldest first.
    pub fn new(revision: u64, events: Vec<RememberedEvent>) -> Self {
        Self { revision, events }
    }

    /// Returns the events, oldest first.
    pub fn events(&self) -> &[RememberedEvent] {
        &self.events
    }

    /// Returns whether the history contains an event with this identity.
    pub fn knows(&self, identity: u64) -> bool {
        self.events.iter().any(|event| event.identity == identity)
    }

    /// Adds an event. Returns whether the oldest event of its kind was evicted.
    pub fn add(&mut self, event: RememberedEvent) -> bool {
        let of_kind = |one: &RememberedEvent| one.kind == event.kind;
        let full = self.events.iter().filter(|one| of_kind(one)).count() >= MAX_KIND_HISTORY;
        if full && let Some(oldest) = self.events.iter().position(of_kind) {
            self.events.remove(oldest);
        }
        self.events.push(event);
        full
    }

    pub(crate) fn drop_oldest(&mut self) {
        if !self.events.is_empty() {
            self.events.remove(0);
        }
    }

    /// Removes events that are older than the retention period.
    pub(crate) fn drop_expired(&mut self, now: LogTime) {
        let before = now.minus_ms(RETAIN_HISTORY_MS);
        self.events.retain(|event| event.at >= before);
    }
}
