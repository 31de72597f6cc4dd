use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use navarch_fleet::{FleetState, Mode};
use navarch_host::{Clock, Instant, PluginCallError, guarded};
use navarch_notify::{
    HealthTransition, InstanceFailure, InstanceObserver, NodeHealthObserver, NotifyError,
};

use super::{
    event_mapping::{instance_failure, is_stale, node_of},
    health_changes::HealthChanges,
};
use crate::retries::Retries;

/// Maximum number of queued changes per observer. Later ones stay in the event log until there is
/// room.
const WAITING: usize = 1_000;
/// Maximum number of concurrent calls to one webhook.
const WEBHOOK_CALLS: usize = 32;
/// Timeout for an observer callback. Webhooks have a separate timeout.
const LONGEST_CALL: Duration = Duration::from_secs(30);

/// An observer and its delivery mode.
#[derive(Clone)]
pub(crate) enum ObserverKind {
    /// A node health callback, called for one event at a time in event order.
    Health(Arc<dyn NodeHealthObserver>),
    /// An instance failure callback, called for one event at a time in event order.
    Instances(Arc<dyn InstanceObserver>),
    /// A webhook, called concurrently for different nodes and in event order for each node.
    Webhook(Arc<dyn NodeHealthObserver>),
}

/// A change to deliver to an observer.
#[derive(Debug)]
pub(crate) enum Change {
    Health(HealthTransition),
    Instance(InstanceFailure),
}

/// One observer's queue of undelivered changes from the event log.
pub(crate) struct ObserverQueue {
    pub(crate) observer: ObserverKind,
    /// The index of the last event read.
    read_to: u64,
    /// Undelivered changes, keyed by event index.
    waiting: BTreeMap<u64, Arc<Change>>,
    retries: Retries<u64>,
}

impl ObserverQueue {
    /// Creates a queue that starts after the event with index `delivered`.
    pub(crate) fn after(delivered: u64, observer: ObserverKind) -> Self {
        Self { observer, read_to: delivered, waiting: BTreeMap::new(), retries: Retries::new() }
    }

    /// Returns the event index up to which all changes have been delivered.
    pub(crate) fn delivered(&self) -> u64 {
        self.waiting.keys().next().map_or(self.read_to, |first| first.saturating_sub(1))
    }

    pub(crate) fn waits(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Queues changes from new events. Returns the number of events that were dropped from the
    /// event log unread.
    pub(crate) fn read(&mut self, fleet: &FleetState) -> u64 {
        let missed = fleet.first_event_index().saturating_sub(self.read_to.saturating_add(1));
        self.read_to = self.read_to.saturating_add(missed);
        let unread_after = self.read_to;
        let health = LazyCell::new(|| HealthChanges::since(fleet, unread_after));
        for event in fleet.events_since(unread_after, usize::MAX) {
            if self.waiting.len() >= WAITING {
                break;
            }
            self.read_to = event.index;
            let node = node_of(event).and_then(|id| fleet.node(id));
            let is_observed = node.is_some_and(|node| fleet.mode_of(node) == Mode::Observe);
            let change = match &self.observer {
                // The workload system may act on a node's health.
                ObserverKind::Webhook(_) if is_observed => None,
                ObserverKind::Health(_) | ObserverKind::Webhook(_) => {
                    health.of(event).map(Change::Health)
                }
                ObserverKind::Instances(_) => instance_failure(event, fleet).map(Change::Instance),
            };
            if let Some(change) = change {
                self.waiting.insert(event.index, Arc::new(change));
            }
        }
        missed
    }

    /// Returns the ordering key, event index and change of each delivery that can start now. `busy`
    /// contains the keys with a call in flight.
    pub(crate) fn due(
        &self,
        busy: &BTreeSet<&str>,
        now: Instant,
    ) -> Vec<(String, u64, Arc<Change>)> {
        let calls = match &self.observer {
            ObserverKind::Health(_) | ObserverKind::Instances(_) => 1,
            ObserverKind::Webhook(_) => WEBHOOK_CALLS,
        };
        let room = calls.saturating_sub(busy.len());
        let mut passed = BTreeSet::new();
        let mut due = Vec::new();
        for (index, change) in &self.waiting {
            if due.len() >= room {
                break;
            }
            let lane = self.lane(change);
            // To preserve order, a notification that awaits a retry blocks later notifications with
            // the same ordering key.
            let first = passed.insert(lane) && !busy.contains(lane);
            if first && self.retries.is_due(index, now) {
                due.push((lane.to_owned(), *index, Arc::clone(change)));
            }
        }
        due
    }

    /// Returns the ordering key of a change. Changes with the same key are delivered in order.
    fn lane<'a>(&self, change: &'a Change) -> &'a str {
        match (&self.observer, change) {
            (ObserverKind::Webhook(_), Change::Health(transition)) => &transition.node_id,
            (
                ObserverKind::Webhook(_) | ObserverKind::Health(_) | ObserverKind::Instances(_),
                _,
            ) => "",
        }
    }

    /// Records the result of delivering event `index`. A failure is returned as a message for the
    /// controller's report.
    pub(crate) fn conclude(
        &mut self,
        index: u64,
        result: Result<(), NotifyError>,
        now: Instant,
    ) -> Result<(), String> {
        if let Err(NotifyError::Failed(why)) = result {
            self.retries.failed(index, now);
            return Err(format!("delivery of event {index} to an observer will be retried: {why}"));
        }
        self.waiting.remove(&index);
        self.retries.forget(&index);
        result.map_err(|error| format!("event {index} was skipped for an observer: {error}"))
    }
}

impl ObserverKind {
    /// Delivers a change to the observer. A panic counts as a refusal, because a retry would panic
    /// again.
    pub(crate) async fn deliver(
        self,
        change: Arc<Change>,
        clock: Clock,
    ) -> Result<(), NotifyError> {
        if let (Self::Webhook(webhook), Change::Health(transition)) = (&self, &*change) {
            return webhook.on_health_transition(transition).await;
        }
        guarded(&clock, LONGEST_CALL, self.call(&change)).await.unwrap_or_else(|mishap| {
            let message = format!("the observer {mishap}");
            Err(match mishap {
                PluginCallError::Panicked(_) => NotifyError::Refused(message),
                PluginCallError::Hung(_) => NotifyError::Failed(message),
            })
        })
    }

    async fn call(&self, change: &Change) -> Result<(), NotifyError> {
        match (self, change) {
            (Self::Health(observer) | Self::Webhook(observer), Change::Health(transition)) => {
                observer.on_health_transition(transition).await
            }
            (Self::Instances(observer), Change::Instance(failure)) if is_stale(failure) => {
                observer.on_stale_instance(failure).await
            }
            (Self::Instances(observer), Change::Instance(failure)) => {
                observer.on_failed_instance(failure).await
            }
            // A queue never contains changes of a type that its observer does not handle.
            (Self::Health(_) | Self::Webhook(_), Change::Instance(_))
            | (Self::Instances(_), Change::Health(_)) => Ok(()),
        }
    }
}
