use std::{collections::HashMap, sync::Arc, time::Duration};

use navarch_cluster::Replica;
use navarch_host::{Clock, Mutex, MutexGuard};
use navarch_store::{FleetStore, View};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The maximum number of new events that are scanned to find which agents' long polls to wake. If
/// there are more, all polls are woken.
const EVENTS_PER_CHECK: usize = 10_000;
/// The minimum interval between checks for new events. It bounds the extra latency of a command
/// during a burst of changes.
const CHECK_INTERVAL: Duration = Duration::from_millis(2);
const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The long polls that are waiting for commands, indexed by node so that a command wakes only its
/// node's polls.
#[derive(Default)]
pub(crate) struct Waiters {
    polls: Mutex<HashMap<String, Waiting>>,
}

struct Waiting {
    notify: Arc<Notify>,
    count: usize,
}

/// A registered long poll, which is unregistered on drop.
pub(crate) struct Waiter {
    waiters: Arc<Waiters>,
    node_id: String,
    notify: Arc<Notify>,
}

impl Waiters {
    /// Registers an agent's long poll. Call this before checking for commands, so that no command
    /// is missed.
    pub(crate) fn enter(self: &Arc<Self>, node_id: &str) -> Waiter {
        let mut polls = self.lock();
        let waiting = polls
            .entry(node_id.to_owned())
            .or_insert_with(|| Waiting { notify: Arc::default(), count: 0 });
        waiting.count += 1;
        let notify = Arc::clone(&waiting.notify);
        Waiter { waiters: Arc::clone(self), node_id: node_id.to_owned(), notify }
    }

    /// Wakes the long polls of nodes that have a new entry in the event log, until `stop` is
    /// canceled.
    pub(crate) async fn run(self: Arc<Self>, store: FleetStore, stop: CancellationToken) {
        let mut views = store.paced_views(CHECK_INTERVAL);
        let mut seen = views.newest().fleet.last_event_index();
        while let Some(Some(View { fleet, .. })) = stop.run_until_cancelled(views.next()).await {
            let newest = fleet.last_event_index();
            if newest.saturating_sub(seen) > EVENTS_PER_CHECK as u64 {
                self.wake_all();
            } else {
                for event in fleet.events_since(seen, EVENTS_PER_CHECK) {
                    if let Some(node_id) = event.subject.strip_prefix("node/") {
                        self.wake(node_id);
                    }
                }
            }
            seen = newest;
        }
    }

    /// Wakes all long polls while this replica is partitioned from its group, because the replica
    /// would not learn of new commands. Never returns.
    pub(crate) async fn watch_leader(&self, replica: &Replica, clock: &Clock) {
        loop {
            clock.sleep(LEADER_CHECK_INTERVAL).await;
            if replica.is_cut_off() {
                self.wake_all();
            }
        }
    }

    fn wake_all(&self) {
        self.lock().values().for_each(|waiting| waiting.notify.notify_waiters());
    }

    fn wake(&self, node_id: &str) {
        if let Some(waiting) = self.lock().get(node_id) {
            waiting.notify.notify_waiters();
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Waiting>> {
        self.polls.lock()
    }
}

impl Waiter {
    /// Returns a future that resolves when a command may have been queued for the node since this
    /// call.
    pub(crate) fn woken(&self) -> tokio::sync::futures::Notified<'_> {
        self.notify.notified()
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let mut polls = self.waiters.lock();
        if let Some(waiting) = polls.get_mut(&self.node_id) {
            waiting.count -= 1;
            if waiting.count == 0 {
                polls.remove(&self.node_id);
            }
        }
    }
}
