//! Writes the fleet's faults, drains, repairs and terminations to the leader's log.

use std::{collections::BTreeMap, time::Duration};

use navarch_fleet::EventKind;
use navarch_host::Instant;
use navarch_proto::api::FleetEvent;
use navarch_store::FleetStore;
use tokio_util::sync::CancellationToken;

/// The kinds of events that are logged.
const KINDS: [EventKind; 17] = [
    EventKind::NodeHealthChanged,
    EventKind::NodeLost,
    EventKind::NodeFound,
    EventKind::NodeDraining,
    EventKind::NodeDrained,
    EventKind::JobEvicted,
    EventKind::OperationCreated,
    EventKind::OperationStepStarted,
    EventKind::OperationStepFinished,
    EventKind::OperationBlocked,
    EventKind::OperationFinished,
    EventKind::InstanceFailed,
    EventKind::InstanceTerminating,
    EventKind::InstanceTerminated,
    EventKind::BreakerOpened,
    EventKind::BreakerClosed,
    EventKind::FleetSuperseded,
];
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How many events of one kind are logged in each [`WINDOW`]. The rest are counted.
const LINES_PER_KIND: u32 = 100;
const WINDOW: Duration = Duration::from_secs(60);

/// Logs the events that occur while this replica leads, until `stop` is canceled.
pub(super) async fn log_events(store: FleetStore, stop: CancellationToken) {
    let mut views = store.paced_views(POLL_INTERVAL);
    let mut last_index = views.newest().fleet.last_event_index();
    let mut limit = RateLimit::new(store.clock().now());
    while let Some(Some(view)) = stop.run_until_cancelled(views.next()).await {
        for (kind, count) in limit.end_window(store.clock().now()) {
            tracing::warn!(
                kind,
                count,
                "further events were not logged; `navarch events` lists them"
            );
        }
        if let Some(session) = store.leadership_state().session() {
            let events = view.fleet.events_since(last_index, usize::MAX);
            // A new leader may first catch up on events that the previous leader has logged.
            for event in events.filter(|event| event.log_index >= session) {
                let kind = KINDS.iter().map(|kind| kind.as_str()).find(|kind| *kind == event.kind);
                if kind.is_some_and(|kind| limit.admit(kind)) {
                    log(event);
                }
            }
        }
        last_index = view.fleet.last_event_index();
    }
}

fn log(FleetEvent { kind, subject, reason, actor, changes, .. }: &FleetEvent) {
    let changes: Vec<_> =
        changes.iter().map(|one| format!("{}={}", one.field, one.after)).collect();
    tracing::info!(subject, reason, changes = changes.join(" "), actor, "{kind}");
}

/// Counts the events of each kind in the current window.
struct RateLimit {
    started: Instant,
    counts: BTreeMap<&'static str, u32>,
}

impl RateLimit {
    fn new(started: Instant) -> Self {
        Self { started, counts: BTreeMap::new() }
    }

    fn admit(&mut self, kind: &'static str) -> bool {
        let count = self.counts.entry(kind).or_default();
        *count = count.saturating_add(1);
        *count <= LINES_PER_KIND
    }

    /// Starts a new window if that is due, and returns how many events the old one left out.
    fn end_window(&mut self, now: Instant) -> Vec<(&'static str, u32)> {
        if now.since(self.started) < WINDOW {
            return Vec::new();
        }
        let counts = std::mem::replace(self, Self::new(now)).counts.into_iter();
        counts
            .filter(|(_, count)| *count > LINES_PER_KIND)
            .map(|(kind, count)| (kind, count - LINES_PER_KIND))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::{Clock, FakeClock};

    use super::*;

    #[test]
    fn flood_of_one_kind_of_event_is_counted_and_hides_no_other_kind() {
        let start = Clock::fake(FakeClock::new(0)).now();
        let mut limit = RateLimit::new(start);
        assert_eq!((0..130).filter(|_| limit.admit("node-lost")).count(), 100);
        assert!(limit.admit("instance-terminated"));
        assert_eq!(limit.end_window(start + WINDOW / 2), []);
        assert_eq!(limit.end_window(start + WINDOW), [("node-lost", 30)]);
        assert!(limit.admit("node-lost"));
    }
}
