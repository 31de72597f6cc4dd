use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use navarch_analysis::ProblemKind;
use navarch_fleet::{EventKind, FleetState, PoolName, SchedulingState};
use navarch_host::Instant;
use navarch_notify::{Notice, Notifier, NotifyError};
use navarch_proto::api::FleetEvent;
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::undelivered_notices::UndeliveredNotices;
use crate::{
    alert::sources::last_known,
    keyed_calls::{BusyKeys, KeyedCalls},
    notify::{
        event_mapping::{after, node_of, time_ms},
        notifiers::{Notifiers, Workloads},
    },
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    retries::Retries,
};

const NAME: &str = "announcer";
/// Maximum number of concurrent calls to the workload system.
const MAX_IN_FLIGHT: usize = 64;
/// Number of failed attempts after which a notification is a problem. They take about a minute.
const ATTEMPTS: u32 = 7;
/// How many milliseconds before the start of its session a new leader looks for events that the
/// previous leader may not have delivered. An older one is found by its problem.
const LOOK_BACK_MS: u64 = 120_000;
/// How long one run of the controller waits for the workload system to respond. The next run
/// handles responses that arrive later.
const PASS_TIMEOUT: Duration = Duration::from_secs(1);

/// The controller that notifies the workload system of cordons and uncordons. Only the latest
/// change per node is sent. It is retried until it is accepted or refused, but nothing waits for it.
pub(crate) struct CordonNotifier {
    notifiers: Arc<Notifiers>,
    /// The index of the last event read, or `None` before the controller's first run in this leader
    /// session.
    read_to: Option<u64>,
    /// The pending notification for each node.
    waiting: BTreeMap<String, Arc<Announcement>>,
    calls: KeyedCalls<String, (Arc<Announcement>, Result<(), NotifyError>)>,
    retries: Retries<String>,
    pub(crate) undelivered: UndeliveredNotices,
}

/// A pending cordon or uncordon notification for one node.
#[derive(Debug, PartialEq, Eq)]
struct Announcement {
    event_index: u64,
    kind: AnnouncementKind,
    /// The node's pool at the time of the event.
    pool: String,
    notice: Notice,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AnnouncementKind {
    Cordon,
    Uncordon,
}

impl AnnouncementKind {
    fn name(self) -> &'static str {
        match self {
            Self::Cordon => "cordon",
            Self::Uncordon => "uncordon",
        }
    }
}

impl CordonNotifier {
    pub(crate) fn new(notifiers: Arc<Notifiers>, busy_keys: BusyKeys<String>) -> Self {
        Self {
            notifiers,
            read_to: None,
            waiting: BTreeMap::new(),
            calls: KeyedCalls::new(busy_keys),
            retries: Retries::new(),
            undelivered: UndeliveredNotices::default(),
        }
    }

    /// Queues notifications for the events added since the last call.
    fn read(&mut self, fleet: &FleetState) {
        let newest = fleet.last_event_index();
        let fresh = self.read_to.is_none();
        let since_ms = if fresh { undelivered_since_ms(fleet) } else { 0 };
        let problems = last_known(fleet, ProblemKind::NotDelivered).take_while(|_| fresh);
        let undelivered: BTreeSet<_> = problems.flat_map(|one| one.nodes).collect();
        for event in fleet.events_since(self.read_to.unwrap_or(0), usize::MAX) {
            // A node that a restored snapshot shows as uncordoned may have failed since.
            if event.kind == EventKind::AdoptionBegun.as_str() {
                self.waiting.retain(|_, one| one.kind == AnnouncementKind::Cordon);
            }
            let Some(node_id) = node_of(event).filter(|_| supersedes_pending(&event.kind)) else {
                continue;
            };
            if time_ms(event) < since_ms && !undelivered.contains(node_id) {
                continue;
            }
            // The machine of a forgotten node can return, so its uncordon is still delivered.
            if event.kind == EventKind::NodeForgotten.as_str()
                && self
                    .waiting
                    .get(node_id)
                    .is_some_and(|one| one.kind == AnnouncementKind::Uncordon)
            {
                continue;
            }
            self.retries.forget(&node_id.to_owned());
            match announcement(fleet, event, node_id) {
                Some(one) => self.waiting.insert(node_id.to_owned(), Arc::new(one)),
                None => self.waiting.remove(node_id),
            };
        }
        self.waiting.retain(|id, one| {
            Workloads::of(fleet, pool_of(fleet, id, &one.pool)) == Workloads::Notified
        });
        self.read_to = Some(newest);
    }

    fn begin(&mut self, leader: &LeaderSession, fleet: &FleetState, now: Instant) {
        let due = self.waiting.iter().filter(|(node_id, one)| {
            // In adopt mode, an operator can still repeat the cordons that the snapshot lacks.
            let is_held = one.kind == AnnouncementKind::Uncordon && fleet.adoption().is_some();
            !is_held && !self.calls.is_busy(node_id) && self.retries.is_due(node_id, now)
        });
        let room = MAX_IN_FLIGHT.saturating_sub(self.calls.count());
        let due: Vec<_> = due.take(room).map(|(_, one)| Arc::clone(one)).collect();
        for announcement in due {
            let lane = announcement.notice.node_id.clone();
            let notifier =
                self.notifiers.notifier(fleet, pool_of(fleet, &lane, &announcement.pool));
            let leader = leader.clone();
            self.calls.begin(lane, async move {
                let result = send(&leader, notifier, &announcement).await;
                (announcement, result)
            });
        }
    }

    fn conclude(
        &mut self,
        leader: &LeaderSession,
        announcement: &Announcement,
        result: Result<(), NotifyError>,
        report: &mut Report,
    ) {
        let (node_id, store) = (&announcement.notice.node_id, leader.store());
        let is_temporary = matches!(result, Err(NotifyError::Failed(_)));
        let error = result.err().map(|error| error.to_string());
        // A newer notification for the node may have been queued in the meantime, and must be kept.
        let event_index = announcement.event_index;
        let is_last = self.waiting.get(node_id).is_some_and(|one| one.event_index == event_index);
        if let Some(error) = &error {
            let next = if is_last && is_temporary { "will be retried" } else { "was dropped" };
            let what = announcement.kind.name();
            report.fail(format!("the {what} notification for node {node_id} {next}: {error}"));
        } else {
            report.steps += 1;
        }
        if !is_last {
            return;
        }
        if !is_temporary {
            self.waiting.remove(node_id);
            self.retries.forget(node_id);
        } else if self.retries.failed(node_id.clone(), store.clock().now()) < ATTEMPTS {
            return;
        }
        if let Some(node) = leader.view().fleet.node(node_id) {
            self.undelivered.record(node, error.as_deref(), store.log_time());
        }
    }
}

/// Returns the time from which an earlier leader may have left notifications undelivered. That
/// includes all of a current or recent adopt mode, in which uncordons are held back.
fn undelivered_since_ms(fleet: &FleetState) -> u64 {
    let (mut begun_ms, mut ended_ms) = (0, 0);
    for event in fleet.events_since(0, usize::MAX) {
        if event.kind == EventKind::AdoptionBegun.as_str() {
            begun_ms = time_ms(event);
        } else if event.kind == EventKind::AdoptionEnded.as_str() {
            ended_ms = time_ms(event);
        }
    }
    let since_ms = fleet.session().opened_at.as_ms().saturating_sub(LOOK_BACK_MS);
    let was_adopting = fleet.adoption().is_some() || ended_ms > since_ms;
    if was_adopting { since_ms.min(begun_ms) } else { since_ms }
}

/// Returns a node's pool, or the pool named `former` if its record is gone.
fn pool_of<'a>(fleet: &'a FleetState, node_id: &str, former: &str) -> Option<&'a PoolName> {
    match fleet.node(node_id) {
        Some(node) => node.pool.as_ref(),
        None => fleet.pool(former).map(|pool| &pool.name),
    }
}

/// Returns whether an event of this kind makes a node's pending notification obsolete.
fn supersedes_pending(kind: &str) -> bool {
    [
        EventKind::NodeCordoned,
        EventKind::NodeUncordoned,
        EventKind::NodeDraining,
        EventKind::NodeDrainRefused,
        EventKind::NodeTerminated,
        EventKind::NodeForgotten,
    ]
    .iter()
    .any(|one| one.as_str() == kind)
}

/// Returns the cordon or uncordon notification for an event, if any. `Drainer` sends drain
/// notifications, and the workload system is not notified of a drain that it refused itself.
fn announcement(fleet: &FleetState, event: &FleetEvent, node_id: &str) -> Option<Announcement> {
    let refused_by_it = event.actor == "controller:drainer";
    let kind = match event.kind.as_str() {
        kind if kind == EventKind::NodeCordoned.as_str() => AnnouncementKind::Cordon,
        kind if kind == EventKind::NodeUncordoned.as_str() => {
            // The node may be cordoned again by the time of the announcement.
            match fleet.node(node_id).map(|node| node.scheduling_state) {
                Some(SchedulingState::Cordoned) => AnnouncementKind::Cordon,
                Some(_) | None => AnnouncementKind::Uncordon,
            }
        }
        kind if kind == EventKind::NodeDrainRefused.as_str() && !refused_by_it => {
            match after(event, "administrative") {
                Some("cordoned") => AnnouncementKind::Cordon,
                Some(_) | None => AnnouncementKind::Uncordon,
            }
        }
        _ => return None,
    };
    let notice =
        Notice { node_id: node_id.to_owned(), reason: event.reason.clone(), at_ms: time_ms(event) };
    Some(Announcement { event_index: event.index, kind, pool: event.pool.clone(), notice })
}

async fn send(
    leader: &LeaderSession,
    notifier: Result<Arc<dyn Notifier>, NotifyError>,
    announcement: &Announcement,
) -> Result<(), NotifyError> {
    let notifier = notifier?;
    leader.check_lease().map_err(|error| NotifyError::Failed(error.to_string()))?;
    match announcement.kind {
        AnnouncementKind::Cordon => notifier.cordon(&announcement.notice).await,
        AnnouncementKind::Uncordon => notifier.uncordon(&announcement.notice).await,
    }
}

#[async_trait]
impl Controller for CordonNotifier {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        if self.waiting.is_empty() { IDLE_PERIOD } else { BUSY_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::NodeCordoned, EventKind::NodeUncordoned, EventKind::NodeDrainRefused]
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PASS_TIMEOUT;
        self.read(&fleet);
        self.begin(leader, &fleet, clock.now());
        while let Some((_, (announcement, result))) = self.calls.next(&clock, until).await {
            self.conclude(leader, &announcement, result, &mut report);
            self.begin(leader, &fleet, clock.now());
        }
        report
    }
}

#[cfg(test)]
#[path = "cordon_notifier_test.rs"]
mod tests;
