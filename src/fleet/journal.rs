use std::sync::Arc;

use imbl::Vector;
use navarch_proto::api::FleetEvent;

use crate::limits::{MAX_EVENT_BYTES, MAX_EVENTS};

/// How many event indexes a restore skips for each millisecond since its snapshot. No group sustains
/// that, so a second restore of the same snapshot also skips the indexes of the first.
const SKIPPED_PER_MS: u64 = 10;
/// A restore skips at least this many indexes.
const LEAST_SKIPPED: u64 = 1_000_000;
/// A restore continues after a multiple of this.
const SKIPPED_UNIT: u64 = 1_000;

/// The event log: recent fleet events, in order. The oldest are evicted first. Their indexes are
/// consecutive, except that a restore skips those that the lost group may have used.
#[derive(Clone, Debug)]
pub(crate) struct Journal {
    events: Vector<Arc<FleetEvent>>,
    next_index: u64,
    bytes: usize,
}

impl Default for Journal {
    fn default() -> Self {
        Self { events: Vector::new(), next_index: 1, bytes: 0 }
    }
}

impl Journal {
    pub(crate) fn next_index(&self) -> u64 {
        self.next_index
    }

    pub(crate) fn set_next_index(&mut self, next_index: u64) {
        self.next_index = next_index;
    }

    /// Returns the index of the oldest retained event, or the next index if the log is empty.
    pub(crate) fn first_index(&self) -> u64 {
        self.events.front().map_or(self.next_index, |event| event.index)
    }

    /// Skips the indexes that a lost group may have used in `ms`, so that none is used twice.
    pub(crate) fn skip_lost_indexes(&mut self, ms: u64) {
        let used = self.next_index + ms.min(1 << 42) * SKIPPED_PER_MS;
        self.next_index = (used + LEAST_SKIPPED).next_multiple_of(SKIPPED_UNIT) + 1;
    }

    /// Returns whether a restore can make `index` the next one.
    pub(crate) fn may_skip_to(&self, index: u64) -> bool {
        index > self.next_index && index % SKIPPED_UNIT == 1
    }

    /// Returns the position of the first event after `index`.
    fn position_after(&self, index: u64) -> usize {
        let later = self.next_index.saturating_sub(index.saturating_add(1));
        let start = self.events.len().saturating_sub(usize::try_from(later).unwrap_or(usize::MAX));
        // Counting back is exact unless it crosses a restore.
        if self.events.get(start).is_none_or(|event| event.index > index) {
            return start;
        }
        let found = self.events.binary_search_by(|event| event.index.cmp(&index));
        found.map_or_else(|position| position, |position| position + 1)
    }

    /// Returns whether a restore has skipped `index`.
    pub(crate) fn is_skipped(&self, index: u64) -> bool {
        let position = self.position_after(index);
        let before = position.checked_sub(1).and_then(|position| self.events.get(position));
        position < self.events.len() && before.is_some_and(|event| event.index != index)
    }

    /// Returns the index after which the newest `count` events follow.
    pub(crate) fn before_newest(&self, count: usize) -> u64 {
        let position = self.events.len().checked_sub(count.saturating_add(1));
        position.and_then(|position| self.events.get(position)).map_or(0, |event| event.index)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<FleetEvent>> {
        self.events.iter()
    }

    pub(crate) fn last(&self) -> Option<&Arc<FleetEvent>> {
        self.events.last()
    }

    /// Returns up to `limit` retained events after `index`.
    pub(crate) fn since(&self, index: u64, limit: usize) -> impl Iterator<Item = &Arc<FleetEvent>> {
        let start = self.position_after(index);
        let end = start.saturating_add(limit).min(self.events.len());
        self.events.focus().narrow(start..end).into_iter()
    }

    /// Assigns the next index to an event and stores it.
    pub(crate) fn append(&mut self, mut event: FleetEvent) -> Arc<FleetEvent> {
        event.index = self.next_index;
        self.next_index += 1;
        // A `Vec` allocates at least four slots, which would waste 20 MB over 100,000 events.
        event.changes.shrink_to_fit();
        let event = Arc::new(event);
        self.bytes = self.bytes.saturating_add(weight(&event));
        self.events.push_back(event.clone());
        while self.events.len() > MAX_EVENTS
            || (self.bytes > MAX_EVENT_BYTES && self.events.len() > 1)
        {
            let Some(oldest) = self.events.pop_front() else {
                break;
            };
            self.bytes = self.bytes.saturating_sub(weight(&oldest));
        }
        event
    }
}

/// Estimates an event's memory use in bytes. The estimate is the same on every replica.
pub(crate) fn weight(event: &FleetEvent) -> usize {
    const FIXED: usize = 320;
    const CHANGE: usize = 120;
    let texts = [&event.actor, &event.request_id, &event.subject, &event.kind, &event.reason];
    let added = [&event.pool, &event.token_id, &event.origin];
    let changes = event
        .changes
        .iter()
        .map(|change| CHANGE + change.field.len() + change.before.len() + change.after.len());
    FIXED
        + texts.iter().chain(&added).map(|text| text.len()).sum::<usize>()
        + changes.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(reason: usize) -> FleetEvent {
        FleetEvent { reason: "x".repeat(reason), ..FleetEvent::default() }
    }

    fn indexes<'a>(events: impl Iterator<Item = &'a Arc<FleetEvent>>) -> Vec<u64> {
        events.map(|event| event.index).collect()
    }

    #[test]
    fn event_log_returns_exactly_the_events_after_a_given_index() {
        let mut journal = Journal::default();
        assert_eq!(indexes(journal.since(0, 9)), [0; 0]);
        for _ in 0..5 {
            journal.append(event(0));
        }
        assert_eq!(indexes(journal.since(0, 9)), [1, 2, 3, 4, 5]);
        assert_eq!(indexes(journal.since(3, 9)), [4, 5]);
        assert_eq!(indexes(journal.since(1, 2)), [2, 3]);
        assert_eq!(indexes(journal.since(5, 9)), [0; 0]);
        assert_eq!(indexes(journal.since(u64::MAX, 9)), [0; 0]);
    }

    #[test]
    fn restore_uses_no_index_of_the_lost_group() {
        let mut journal = Journal::default();
        (0..3).for_each(|_| drop(journal.append(event(0))));
        journal.skip_lost_indexes(3_699_999);
        (0..2).for_each(|_| drop(journal.append(event(0))));
        let new = [38_000_001, 38_000_002];
        assert_eq!(indexes(journal.since(2, 2)), [3, new[0]]);
        for index in [3, 4, 38_000_000] {
            assert_eq!(indexes(journal.since(index, 9)), new);
        }
        let asked = [0, 3, 4, 38_000_000, new[0], new[1], u64::MAX];
        let skipped: Vec<_> = asked.into_iter().filter(|one| journal.is_skipped(*one)).collect();
        assert_eq!(skipped, [4, 38_000_000]);
        assert_eq!((journal.first_index(), journal.before_newest(3)), (1, 2));
    }

    #[test]
    fn event_log_is_bounded_by_count_and_bytes() {
        let mut journal = Journal::default();
        for _ in 0..MAX_EVENTS + 10 {
            journal.append(event(0));
        }
        assert_eq!((journal.first_index(), journal.events.len()), (11, MAX_EVENTS));
        let mut journal = Journal::default();
        for _ in 0..70 {
            journal.append(event(1024 * 1024));
        }
        assert_eq!(journal.events.len(), 63);
        assert_eq!(journal.bytes, journal.iter().map(|event| weight(event)).sum::<usize>());
        assert_eq!(indexes(journal.since(0, 1)), [8]);
    }
}
