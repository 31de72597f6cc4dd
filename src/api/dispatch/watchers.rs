use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use navarch_fleet::FleetState;
use navarch_host::{Instant, Mutex};
use navarch_proto::frame;
use tonic::Status;

/// The number of encoded chunks of the event log that are cached. Watchers that keep up need only
/// the latest few.
const CACHED_CHUNKS: usize = 16;
/// The maximum number of events in a chunk.
pub(crate) const MAX_CHUNK_EVENTS: usize = 1_000;
const CHUNK_BYTES: usize = 256 * 1024;
/// The minimum interval between a watcher's polls of the event log. The interval grows with the
/// number of watchers: a few get events almost immediately, and a thousand poll ten times per
/// second, which leaves CPU for writes.
pub(crate) const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const INTERVAL_PER_WATCHER: Duration = Duration::from_micros(100);
/// The total send rate for all watchers of this replica, about 130,000 events per second. Above it,
/// watchers lag, up to the event log's retention. Without a limit, a thousand watchers of a busy
/// event log would use more CPU than the writes.
const BYTES_PER_SECOND: u64 = 32 << 20;
/// The longest time that the rate limit delays a watcher.
const LONGEST_WAIT: Duration = Duration::from_secs(10);
/// The burst that the event watchers' rate limit allows after an idle period, expressed as time at
/// the full rate.
const BURST: Duration = Duration::from_secs(1);

/// The chunk cache and rate limit shared by all event log watchers on this replica.
#[derive(Default)]
pub(crate) struct Watchers {
    open: AtomicUsize,
    chunks: Mutex<VecDeque<EventChunk>>,
    /// The time at which everything sent so far would have finished sending at the allowed rate.
    busy_until: Mutex<Option<Instant>>,
}

/// Consecutive events, encoded once for all watchers.
#[derive(Clone)]
struct EventChunk {
    /// The index of the event that precedes the chunk.
    after: u64,
    last: u64,
    frames: Bytes,
}

/// Counts as one open watcher until dropped.
pub(crate) struct WatcherGuard(Arc<Watchers>);

impl Watchers {
    /// Registers a watcher until the returned guard is dropped.
    pub(crate) fn enter(self: &Arc<Self>) -> WatcherGuard {
        self.open.fetch_add(1, Ordering::Relaxed);
        WatcherGuard(Arc::clone(self))
    }

    /// Returns the interval between a watcher's polls of the event log.
    pub(crate) fn rest(&self) -> Duration {
        let open = u32::try_from(self.open.load(Ordering::Relaxed)).unwrap_or(u32::MAX);
        MIN_POLL_INTERVAL.max(INTERVAL_PER_WATCHER.saturating_mul(open))
    }

    /// Charges `bytes` against the shared rate limit and returns the earliest time for the
    /// watcher's next send.
    pub(crate) fn charge(&self, bytes: usize, now: Instant) -> Instant {
        let cost = Duration::from_nanos(bytes as u64 * 1_000_000_000 / BYTES_PER_SECOND);
        let mut busy_until = self.busy_until.lock();
        let until = busy_until.map_or(now, |until| until.max(now)) + cost;
        // The accumulated rate limit delay is capped, so that data sent to watchers that have since
        // disconnected does not delay the remaining watchers for long.
        let until = until.min(now + LONGEST_WAIT);
        *busy_until = Some(until);
        now.max(until - BURST)
    }

    /// Returns the next chunk of events after `seen` as its last index and its gRPC frames, or
    /// `None` if there are no new events. Watchers at the same position share one encoding.
    ///
    /// # Errors
    ///
    /// Fails if an event exceeds the maximum message size.
    pub(crate) fn frames_after(
        &self,
        fleet: &FleetState,
        seen: u64,
    ) -> Result<Option<(u64, Bytes)>, Status> {
        let mut chunks = self.chunks.lock();
        if let Some(chunk) = chunks.iter().rev().find(|chunk| chunk.after == seen) {
            return Ok(Some((chunk.last, chunk.frames.clone())));
        }
        let Some((last, frames)) = framed(fleet, seen, |_| true)? else { return Ok(None) };
        if chunks.len() == CACHED_CHUNKS {
            chunks.pop_front();
        }
        chunks.push_back(EventChunk { after: seen, last, frames: frames.clone() });
        Ok(Some((last, frames)))
    }
}

impl Drop for WatcherGuard {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Encodes the events after `seen` that match `wanted`. Returns the index of the last event
/// examined and the gRPC frames, or `None` if there are no new events.
///
/// # Errors
///
/// Fails if an event exceeds the maximum message size.
pub(crate) fn framed(
    fleet: &FleetState,
    seen: u64,
    wanted: impl Fn(&navarch_proto::api::FleetEvent) -> bool,
) -> Result<Option<(u64, Bytes)>, Status> {
    let (mut last, mut frames) = (None, Vec::new());
    for event in fleet.events_since(seen, MAX_CHUNK_EVENTS) {
        last = Some(event.index);
        if wanted(event) {
            frames.extend(frame::encode(&**event).map_err(|bytes| {
                Status::internal(format!(
                    "event {} is too large to send: {bytes} bytes",
                    event.index
                ))
            })?);
        }
        if frames.len() >= CHUNK_BYTES {
            break;
        }
    }
    Ok(last.map(|last| (last, frames.into())))
}

#[cfg(test)]
mod tests {
    use navarch_proto::{api::FleetEvent, fleet::proposal::Kind};
    use navarch_store::{
        Author,
        testing::{TestGroup, propose},
    };
    use prost::Message as _;

    use super::*;

    fn indices(mut frames: Bytes) -> Vec<u64> {
        let mut indices = Vec::new();
        while !frames.is_empty() {
            let length = u32::from_be_bytes(frames[1..5].try_into().unwrap()) as usize;
            let event = FleetEvent::decode(frames.slice(5..5 + length)).unwrap();
            indices.push(event.index);
            frames = frames.slice(5 + length..);
        }
        indices
    }

    #[test]
    fn event_watchers_at_the_same_log_position_share_one_encoded_batch_of_events() {
        let group = TestGroup::new();
        let (store, _) = group.leading(1);
        let watchers = Watchers::default();
        let add = |id: &str| {
            let request = navarch_proto::api::RegisterNodeRequest {
                node_id: id.to_owned(),
                provider: "p".to_owned(),
                ..Default::default()
            };
            let register =
                navarch_proto::fleet::RegisterNode { request: Some(request), ..Default::default() };
            propose(&store, Kind::RegisterNode(register), &Author::caller("agent")).unwrap();
        };
        let start = store.view().fleet.last_event_index();
        add("a");
        add("b");
        let after = |seen| watchers.frames_after(&store.view().fleet, seen).unwrap();
        let (last, frames) = after(start).unwrap();
        assert_eq!((last, indices(frames.clone())), (start + 2, vec![start + 1, start + 2]));
        assert!(after(last).is_none());
        add("c");
        let (again, shared) = after(start).unwrap();
        assert_eq!(
            (again, shared.as_ptr()),
            (last, frames.as_ptr()),
            "the chunk must be encoded only once"
        );
        let (end, rest) = after(again).unwrap();
        assert_eq!((end, indices(rest)), (start + 3, vec![start + 3]));
        let fleet = store.view().fleet;
        let (last_examined, of_b) =
            framed(&fleet, start, |event| event.subject == "node/b").unwrap().unwrap();
        assert_eq!((last_examined, indices(of_b)), (start + 3, vec![start + 2]));
    }

    #[test]
    fn combined_bytes_per_second_sent_to_all_event_watchers_is_limited() {
        let watchers = Watchers::default();
        let clock = navarch_host::Clock::fake(navarch_host::FakeClock::new(0));
        let now = clock.now();
        let second = usize::try_from(BYTES_PER_SECOND).unwrap();
        let due = |bytes| watchers.charge(bytes, now).since(now);
        assert_eq!(
            [due(second), due(second), due(second / 2)],
            [0, 1_000, 1_500].map(Duration::from_millis)
        );
        let later = now + Duration::from_secs(60);
        assert_eq!(watchers.charge(second, later), later);
    }

    #[test]
    fn event_log_poll_interval_grows_with_the_number_of_watchers() {
        let watchers = Arc::<Watchers>::default();
        let one = watchers.enter();
        assert_eq!(watchers.rest(), MIN_POLL_INTERVAL);
        let many: Vec<_> = (1..1_000).map(|_| watchers.enter()).collect();
        assert_eq!(watchers.rest(), Duration::from_millis(100));
        drop((one, many));
        assert_eq!(watchers.rest(), MIN_POLL_INTERVAL);
    }
}
