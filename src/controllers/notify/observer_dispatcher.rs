use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState};
use navarch_host::Instant;
use navarch_notify::{NotifyError, Observers};
use navarch_proto::fleet::{RecordObserved, proposal::Kind};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    notifiers::Notifiers,
    observer_queue::{Change, ObserverKind, ObserverQueue},
};
use crate::{
    keyed_calls::{BusyKeys, KeyedCalls},
    periods::{BUSY_PERIOD, IDLE_PERIOD},
};

const NAME: &str = "observation";
/// How long one run of the controller waits for observers to respond. The next run handles
/// responses that arrive later.
const PASS_TIMEOUT: Duration = Duration::from_secs(1);
/// Number of irrelevant events after which the delivery cursor is saved anyway, so that they are
/// not scanned again.
const RECORD_EVERY: u64 = 1_000;

/// The controller that delivers fleet events to observers. It saves the delivery cursor in the log
/// so that the next leader can resume from there. Without observers it writes nothing.
pub(crate) struct ObserverDispatcher {
    observers: Observers,
    notifiers: Arc<Notifiers>,
    /// One queue per observer, followed by the webhook's queue.
    queues: Vec<ObserverQueue>,
    /// In-flight calls, keyed by queue index and ordering key.
    calls: KeyedCalls<(usize, String), (u64, Result<(), NotifyError>)>,
    /// The queue index and ordering key of each in-flight call.
    busy: Vec<(usize, String)>,
}

impl ObserverDispatcher {
    pub(crate) fn new(observers: Observers, notifiers: Arc<Notifiers>) -> Self {
        let calls = KeyedCalls::new(BusyKeys::default());
        Self { observers, notifiers, queues: Vec::new(), calls, busy: Vec::new() }
    }

    /// Creates or removes queues to match the configured observers.
    fn open(&mut self, fleet: &FleetState, report: &mut Report) {
        let Observers { health, instances } = &self.observers;
        let callback_count = health.len() + instances.len();
        if self.queues.is_empty() && callback_count > 0 {
            let delivered = beginning(fleet);
            let health = health.iter().cloned().map(ObserverKind::Health);
            let all = health.chain(instances.iter().cloned().map(ObserverKind::Instances));
            self.queues = all.map(|observer| ObserverQueue::after(delivered, observer)).collect();
        }
        match self.notifiers.health(fleet) {
            Ok(None) => self.queues.truncate(callback_count),
            Ok(Some(webhook)) => match self.queues.get_mut(callback_count) {
                Some(queue) => queue.observer = ObserverKind::Webhook(webhook),
                None => {
                    let queue =
                        ObserverQueue::after(beginning(fleet), ObserverKind::Webhook(webhook));
                    self.queues.push(queue);
                }
            },
            Err(error) => report.fail(format!("cannot build the node health webhook: {error}")),
        }
    }

    fn read(&mut self, fleet: &FleetState, report: &mut Report) {
        for queue in &mut self.queues {
            let missed = queue.read(fleet);
            if missed > 0 {
                report.fail(format!(
                    "{missed} events were dropped from the event log before delivery to an \
                     observer"
                ));
            }
        }
    }

    fn begin(&mut self, leader: &LeaderSession) {
        let clock = leader.store().clock();
        for (number, queue) in self.queues.iter().enumerate() {
            let busy = self.busy.iter().filter(|(queue, _)| *queue == number);
            let busy = busy.map(|(_, lane)| lane.as_str()).collect();
            let due = queue.due(&busy, clock.now());
            for (lane, index, change) in due {
                let call = deliver(leader.clone(), queue.observer.clone(), change);
                let lane = (number, lane);
                if self.calls.begin(lane.clone(), async move { (index, call.await) }) {
                    self.busy.push(lane);
                }
            }
        }
    }

    fn conclude(
        &mut self,
        lane: &(usize, String),
        index: u64,
        result: Result<(), NotifyError>,
        now: Instant,
        report: &mut Report,
    ) {
        self.busy.retain(|other| other != lane);
        // The queue no longer exists if its webhook was removed from the configuration.
        let Some(queue) = self.queues.get_mut(lane.0) else { return };
        match queue.conclude(index, result, now) {
            Ok(()) => report.steps += 1,
            Err(problem) => report.fail(problem),
        }
    }

    /// Saves the index up to which all observers have been notified. The initial position is saved
    /// immediately, because the next leader could not derive it.
    async fn record(&mut self, leader: &LeaderSession, any_delivered: bool, report: &mut Report) {
        let fleet = leader.view().fleet;
        let observed = fleet.observed_event_index();
        let Some(delivered) = self.queues.iter().map(ObserverQueue::delivered).min() else {
            return;
        };
        let far = delivered >= observed.saturating_add(RECORD_EVERY);
        if delivered > observed && (any_delivered || observed == 0 || far) {
            let record = RecordObserved { event_index: delivered };
            let _ = leader.apply_steps([Kind::RecordObserved(record)], report).await;
        }
    }
}

/// Returns the event index after which delivery starts: the saved cursor, or else the latest
/// session or configuration event.
fn beginning(fleet: &FleetState) -> u64 {
    let observed = fleet.observed_event_index();
    if observed > 0 {
        return observed;
    }
    let starts = [EventKind::SessionOpened.as_str(), EventKind::FleetSpecApplied.as_str()];
    let all = fleet.events_since(0, usize::MAX);
    let last = all.filter(|event| starts.contains(&event.kind.as_str())).last();
    last.map_or(0, |event| event.index)
}

async fn deliver(
    leader: LeaderSession,
    observer: ObserverKind,
    change: Arc<Change>,
) -> Result<(), NotifyError> {
    leader.check_lease().map_err(|error| NotifyError::Failed(error.to_string()))?;
    observer.deliver(change, leader.store().clock().clone()).await
}

#[async_trait]
impl Controller for ObserverDispatcher {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        if self.queues.iter().any(ObserverQueue::waits) { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[
            EventKind::NodeHealthChanged,
            EventKind::NodeUncordoned,
            EventKind::InstanceFailed,
            EventKind::FleetSpecApplied,
        ]
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PASS_TIMEOUT;
        self.open(&fleet, &mut report);
        if fleet.observed_event_index() == 0 {
            self.record(leader, false, &mut report).await;
        }
        self.read(&fleet, &mut report);
        self.begin(leader);
        let mut any_delivered = false;
        while let Some((lane, (index, result))) = self.calls.next(&clock, until).await {
            any_delivered = true;
            self.conclude(&lane, index, result, clock.now(), &mut report);
            self.begin(leader);
        }
        self.record(leader, any_delivered, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "observer_dispatcher_test.rs"]
mod tests;
