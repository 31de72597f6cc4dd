use std::collections::HashMap;

use navarch_proto::api::HealthEvent;
use prost::Message as _;

use super::{
    OutboxBounds,
    record::{DcgmState, Position, Record, SavedCounters, Sealed},
};
use crate::{category::Category, fair_queue::FairQueue};

/// The unacknowledged health events, oldest first.
#[derive(Debug, Default)]
pub(super) struct Queue {
    bounds: OutboxBounds,
    events: FairQueue<HealthEvent>,
    bytes: usize,
    /// Each event's number in `events`, by its ID.
    numbers: HashMap<String, u64>,
    /// The batch in flight, from its first attempt until its acknowledgment. It always consists of
    /// the oldest events.
    sealed: Option<Sealed>,
    position: Option<Position>,
    counters: Option<SavedCounters>,
    dcgm: Option<DcgmState>,
    /// Number of events dropped because of overflow, a storage failure or rejection by the control
    /// plane.
    dropped: u64,
    /// Changes that have not been written to the file yet.
    unwritten: Record,
}

/// Events that are reported together, with the request ID by which the control plane deduplicates
/// retries.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Batch {
    pub(crate) request_id: String,
    pub(crate) events: Vec<HealthEvent>,
}

impl Queue {
    /// Rebuilds the queue by replaying the file's records.
    pub(super) fn of(bounds: OutboxBounds, records: Vec<Record>) -> Self {
        let mut queue = Self { bounds, ..Self::default() };
        for record in records {
            queue.remove(&record.removed);
            queue.dropped = queue.dropped.max(record.dropped);
            if let Some(event) = record.event {
                queue.push(Category::of_event(&event), event);
            }
            queue.update_progress(record.position, record.counters, record.dcgm);
            if let Some(sealed) = record.sealed {
                queue.sealed = Some(sealed).filter(|sealed| sealed.count > 0);
            }
        }
        queue.events.pin(queue.sealed_count());
        queue.make_room();
        queue
    }

    /// Returns a snapshot of the queue as records, for rewriting the file.
    pub(super) fn snapshot(&mut self) -> Vec<Record> {
        self.unwritten = Record::default();
        let head = Record {
            position: self.position.clone(),
            dropped: self.dropped,
            sealed: self.sealed.clone(),
            counters: self.counters.clone(),
            dcgm: self.dcgm.clone(),
            ..Record::default()
        };
        let events = self.events.iter().cloned().map(Record::of);
        std::iter::once(head).chain(events).collect()
    }

    /// Adds an event. Returns how many events were evicted to stay within the limits.
    pub(super) fn add(&mut self, category: Category, event: HealthEvent) -> u64 {
        self.push(category, event);
        self.make_room()
    }

    /// Updates the kernel log position, GPU counters and DCGM state. A `None` argument keeps the
    /// current value.
    pub(super) fn update_progress(
        &mut self,
        log: Option<Position>,
        counters: Option<SavedCounters>,
        dcgm: Option<DcgmState>,
    ) {
        self.position = log.or_else(|| self.position.take());
        self.counters = counters.or_else(|| self.counters.take());
        self.dcgm = dcgm.or_else(|| self.dcgm.take());
    }

    /// Returns up to `limit` of the oldest events. The same events and request ID are returned
    /// until they are acknowledged.
    pub(super) fn batch(&mut self, limit: usize) -> Option<Batch> {
        let count = match self.sealed_count() {
            0 => self.next_batch_size(limit),
            count => count,
        };
        let events: Vec<_> = self.events.iter().take(count).cloned().collect();
        if events.is_empty() {
            return None;
        }
        if self.sealed_count() == 0 {
            self.seal(&events);
        }
        let request_id = self.sealed.as_ref().map_or_else(String::new, |it| it.request_id.clone());
        Some(Batch { request_id, events })
    }

    /// Removes the events of an acknowledged batch.
    pub(super) fn acknowledged(&mut self, batch: &Batch) {
        let ids: Vec<_> = batch.events.iter().map(|event| event.event_id.clone()).collect();
        self.remove(&ids);
        self.unwritten.removed.extend(ids);
        self.unwritten.sealed = Some(Sealed::default());
        self.sealed = None;
        self.events.pin(0);
    }

    /// Halves a batch that the control plane rejected. If the batch has a single event, drops and
    /// returns that event.
    pub(super) fn refused(&mut self, batch: &Batch) -> Option<HealthEvent> {
        match batch.events.as_slice() {
            [event] => {
                self.acknowledged(batch);
                self.count_dropped(1);
                Some(event.clone())
            }
            events => {
                self.seal(&events[..events.len() / 2]);
                None
            }
        }
    }

    /// Takes the bookkeeping changes (removals, drop count, batch in flight) since the last call,
    /// or `None` if there are none.
    pub(super) fn take_unwritten(&mut self) -> Option<Record> {
        let record = std::mem::take(&mut self.unwritten);
        (record != Record::default()).then_some(record)
    }

    pub(super) fn len(&self) -> usize {
        self.events.len()
    }

    pub(super) fn dropped(&self) -> u64 {
        self.dropped
    }

    pub(super) fn position(&self) -> Option<Position> {
        self.position.clone()
    }

    pub(super) fn counters(&self) -> Option<SavedCounters> {
        self.counters.clone()
    }

    pub(super) fn dcgm_state(&self) -> Option<DcgmState> {
        self.dcgm.clone()
    }

    /// Adds an event unless its ID is already queued. Duplicates occur after a crash between
    /// writing an event and writing its log position.
    fn push(&mut self, category: Category, event: HealthEvent) {
        if !self.numbers.contains_key(&event.event_id) {
            self.bytes += event.encoded_len();
            self.numbers.insert(event.event_id.clone(), self.events.push(category, event));
        }
    }

    /// Returns the size of a new batch. It takes at most half of the queue's room, because it cannot
    /// be evicted, and would otherwise keep every later event out during an outage.
    fn next_batch_size(&self, limit: usize) -> usize {
        let mut bytes = 0;
        let oldest = self.events.iter().take(limit.min(self.bounds.events.div_ceil(2)));
        let fitting = oldest.take_while(|event| {
            bytes += event.encoded_len();
            bytes <= self.bounds.bytes / 2
        });
        fitting.count().max(1)
    }

    fn seal(&mut self, events: &[HealthEvent]) {
        let mut hasher = blake3::Hasher::new();
        for event in events {
            hasher.update(event.event_id.as_bytes()).update(b"\n");
        }
        let request_id = format!("health-{}", &hasher.finalize().to_hex()[..32]);
        let sealed = Sealed { request_id, count: events.len() as u64 };
        self.unwritten.sealed = Some(sealed.clone());
        self.sealed = Some(sealed);
        self.events.pin(events.len());
    }

    fn sealed_count(&self) -> usize {
        let count = self.sealed.as_ref().map_or(0, |sealed| sealed.count);
        usize::try_from(count).unwrap_or(usize::MAX).min(self.events.len())
    }

    fn remove(&mut self, ids: &[String]) {
        for id in ids {
            let event = self.numbers.remove(id).and_then(|number| self.events.remove(number));
            self.bytes -= event.map_or(0, |event| event.encoded_len());
        }
    }

    /// Evicts events until the queue is within its limits, and returns their number. The batch in
    /// flight is never evicted.
    fn make_room(&mut self) -> u64 {
        let mut evicted = 0;
        while (self.events.len() > self.bounds.events || self.bytes > self.bounds.bytes)
            && let Some(event) = self.events.evict()
        {
            self.bytes -= event.encoded_len();
            self.numbers.remove(&event.event_id);
            self.unwritten.removed.push(event.event_id);
            evicted += 1;
        }
        if evicted > 0 {
            self.count_dropped(evicted);
        }
        evicted
    }

    /// Adds to the count of events that will never be reported.
    pub(super) fn count_dropped(&mut self, count: u64) {
        self.dropped += count;
        self.unwritten.dropped = self.dropped;
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::HealthEventType;

    use super::*;

    fn event(id: &str, kind: HealthEventType) -> HealthEvent {
        HealthEvent { event_id: id.to_owned(), event_type: kind.into(), ..HealthEvent::default() }
    }

    fn xids(ids: &[&str]) -> Vec<HealthEvent> {
        ids.iter().map(|id| event(id, HealthEventType::Xid)).collect()
    }

    fn ids(queue: &Queue) -> Vec<&str> {
        queue.events.iter().map(|event| event.event_id.as_str()).collect()
    }

    fn add(queue: &mut Queue, events: Vec<HealthEvent>) {
        for event in events {
            queue.add(Category::of_event(&event), event);
        }
    }

    fn bounded(events: usize, bytes: usize) -> Queue {
        Queue::of(OutboxBounds { events, bytes }, Vec::new())
    }

    #[test]
    fn full_queue_evicts_the_most_frequent_events_and_then_the_least_severe() {
        use HealthEventType::{EccDbe, EccSbe, Thermal, Xid};
        let mut queue = bounded(3, 1 << 20);
        let kinds = [("x1", Xid), ("s1", EccSbe), ("t1", Thermal), ("s2", EccSbe), ("d1", EccDbe)];
        add(&mut queue, kinds.map(|(id, kind)| event(id, kind)).into());
        assert_eq!((ids(&queue), queue.dropped()), (vec!["x1", "t1", "d1"], 2));
        add(&mut queue, vec![event("s3", EccSbe)]);
        add(&mut queue, xids(&["x2", "x3"]));
        assert_eq!((ids(&queue), queue.dropped()), (vec!["t1", "d1", "x3"], 5));
        let record = queue.take_unwritten().unwrap();
        assert_eq!((record.removed.len(), record.dropped), (5, 5));
        assert_eq!(queue.take_unwritten(), None);
        let mut tight = bounded(100, event("1234", Xid).encoded_len() * 2);
        add(&mut tight, xids(&["1234", "2345", "3456"]));
        assert_eq!(ids(&tight), ["2345", "3456"]);
    }

    #[test]
    fn batch_in_flight_leaves_room_for_later_events() {
        let bytes = event("10", HealthEventType::Xid).encoded_len();
        for mut queue in [bounded(8, 1 << 20), bounded(100, 8 * bytes)] {
            add(&mut queue, xids(&["10", "11", "12", "13", "14", "15", "16", "17"]));
            assert_eq!(queue.batch(500).unwrap().events.len(), 4);
            add(&mut queue, vec![event("d1", HealthEventType::EccDbe)]);
            assert_eq!(ids(&queue), ["10", "11", "12", "13", "15", "16", "17", "d1"]);
        }
    }

    /// The control plane deduplicates by request ID, so events added to a retried batch would be
    /// lost.
    #[test]
    fn event_batch_being_sent_does_not_change_until_the_server_acknowledges_it() {
        let mut queue = bounded(3, 1 << 20);
        assert_eq!(queue.batch(2), None);
        add(&mut queue, xids(&["a", "b", "c"]));
        let first = queue.batch(2).unwrap();
        assert_eq!(first.events.len(), 2);
        add(&mut queue, xids(&["d", "e"]));
        assert_eq!(ids(&queue), ["a", "b", "e"], "the batch in flight must not be evicted");
        assert_eq!(queue.batch(2).as_ref(), Some(&first));
        // The unacknowledged batch also stays the same across an agent restart.
        let mut again = Queue::of(queue.bounds, queue.snapshot());
        assert_eq!(again.batch(500).as_ref(), Some(&first));
        assert_eq!(again.dropped(), 2);
        queue.acknowledged(&first);
        let second = queue.batch(2).unwrap();
        assert_eq!(second.events, xids(&["e"]));
        assert_ne!(second.request_id, first.request_id);
        queue.acknowledged(&second);
        assert_eq!((queue.batch(2), queue.len(), queue.bytes), (None, 0, 0));
    }

    #[test]
    fn event_batch_that_the_server_rejects_is_split_until_only_the_invalid_event_is_dropped() {
        let mut queue = bounded(10, 1 << 20);
        add(&mut queue, xids(&["a", "bad", "c"]));
        let mut refused = Vec::new();
        let mut reported = Vec::new();
        while let Some(batch) = queue.batch(10) {
            if batch.events.iter().any(|event| event.event_id == "bad") {
                refused.extend(queue.refused(&batch).map(|event| event.event_id));
            } else {
                reported.extend(batch.events.iter().map(|event| event.event_id.clone()));
                queue.acknowledged(&batch);
            }
        }
        assert_eq!((refused, reported), (vec!["bad".to_owned()], vec!["a".into(), "c".into()]));
        assert_eq!(queue.dropped(), 1);
    }
}
