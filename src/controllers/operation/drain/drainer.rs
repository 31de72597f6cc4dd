use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{
    EventKind, FleetState, LogTime, Node, Occupancy, SchedulerStatus, SchedulingState, Testimony,
};
use navarch_host::Instant;
use navarch_notify::{DrainStatus, Notice, Notifier, NotifyError};
use navarch_proto::{
    api::JobRecord,
    fleet::{RecordSchedulerNodes, RefuseDrain, SchedulerNodeRecord, proposal::Kind},
};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use super::drains::{accept, conclude};
use crate::{
    keyed_calls::{BusyKeys, KeyedCalls},
    notify::notifiers::{Notifiers, Workloads},
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    retries::Retries,
};

const NAME: &str = "drainer";
/// Maximum number of concurrent calls to the workload system.
const MAX_IN_FLIGHT: usize = 64;
/// Interval between status queries for a draining node.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How long one run of the controller waits for the workload system to respond. The next run
/// handles responses that arrive later, and also picks up new drains.
const PASS_TIMEOUT: Duration = Duration::from_secs(1);

/// The controller that follows the drains of nodes without a scheduler integration (see
/// `scheduler`). It notifies the workload system, if there is one, and polls it for as long as the
/// node is draining or drained, because work can start on a drained node.
pub(crate) struct Drainer {
    notifiers: Arc<Notifiers>,
    liveness: Arc<Liveness>,
    calls: KeyedCalls<String, Call>,
    /// When the workload system is next called about each unfinished drain. A new leader starts
    /// without this state and calls immediately, which is safe because notifications may be repeated.
    retries: Retries<String>,
    /// The same for finished drains. A drain that is reopened is therefore polled at once.
    rechecks: Retries<String>,
}

/// A call to the workload system that has ended.
struct Call {
    /// The node when the call began.
    node: Arc<Node>,
    asked_at: LogTime,
    answer: Result<Answer, NotifyError>,
}

/// The workload system's response to a drain notification or status query.
#[derive(Debug)]
enum Answer {
    Accepted,
    Status(DrainStatus),
}

impl Drainer {
    pub(crate) fn new(
        notifiers: Arc<Notifiers>,
        liveness: Arc<Liveness>,
        busy_keys: BusyKeys<String>,
    ) -> Self {
        let (retries, rechecks) = (Retries::new(), Retries::new());
        Self { notifiers, liveness, calls: KeyedCalls::new(busy_keys), retries, rechecks }
    }

    /// Returns the nodes that are due for a notification or a status query.
    fn due(&self, fleet: &FleetState, now: Instant) -> VecDeque<Arc<Node>> {
        let nodes = fleet.inactive_nodes().filter(|node| {
            let id = node.id.as_str().to_owned();
            let timers = if is_finished(node) { &self.rechecks } else { &self.retries };
            is_followed(node)
                && Workloads::of(fleet, node.pool.as_ref()) == Workloads::Notified
                && !self.calls.is_busy(&id)
                && timers.is_due(&id, now)
        });
        nodes.cloned().collect()
    }

    fn begin(&mut self, leader: &LeaderSession, fleet: &FleetState, due: &mut VecDeque<Arc<Node>>) {
        while self.calls.count() < MAX_IN_FLIGHT
            && let Some(node) = due.pop_front()
        {
            let notifier = self.notifiers.notifier(fleet, node.pool.as_ref());
            let leader = leader.clone();
            self.calls.begin(node.id.as_str().to_owned(), async move {
                let asked_at = LogTime::from_ms(leader.now_ms());
                let answer = call(&leader, notifier, &node).await;
                Call { node, asked_at, answer }
            });
        }
    }

    async fn conclude(&mut self, leader: &LeaderSession, call: Call, report: &mut Report) {
        let Call { node, asked_at, answer } = call;
        let (id, now) = (node.id.as_str().to_owned(), leader.store().clock().now());
        let (fleet, answered_at) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        let record = |occupancy| {
            let answer = Testimony { asked_at, ..Testimony::new(occupancy, answered_at) };
            self.liveness.witnesses().record_webhook(node.number, answer);
        };
        let timers = if is_finished(&node) { &mut self.rechecks } else { &mut self.retries };
        let step = match answer {
            Ok(Answer::Accepted) => Some(accept(&node)),
            Ok(Answer::Status(DrainStatus { drained, message })) => {
                record(if drained { Occupancy::Free } else { busy(&message) });
                let seen = self.liveness.observe(&fleet, &node, answered_at);
                let why = match fleet.has_system_witness(&node) {
                    true => &format!("the workload system reported the node as drained: {message}"),
                    false => why_free(&fleet, &self.liveness, &node),
                };
                conclude(&fleet, &node, &seen, why.trim_end_matches([':', ' ']))
            }
            Err(NotifyError::Refused(words)) if !is_accepted(&node) => Some(refuse(&node, &words)),
            Err(error) => {
                let what = if is_accepted(&node) { "drain status" } else { "drain" };
                report.fail(format!("{what} request for node {id} will be retried: {error}"));
                let unknown = Occupancy::Unknown(format!("the {what} request failed: {error}"));
                record(unknown.clone());
                timers.failed(id, now);
                // No notification is pending now, whose answer this would make stale.
                let step = fleet.node(node.id.as_str()).and_then(|node| waits_for(node, &unknown));
                let _ = leader.apply_steps(step.filter(|_| !is_accepted(&node)), report).await;
                return;
            }
        };
        let Some(step) = step else { return timers.rest(id, now + POLL_INTERVAL) };
        timers.forget(&id);
        let (failed, finishes) = (report.failed, matches!(step, Kind::FinishDrain(_)));
        let _ = leader.apply_steps([step], report).await;
        // A failed proposal triggers backoff, so that the workload system is not called in a tight
        // loop.
        if report.failed > failed {
            timers.failed(id, now);
        } else if finishes {
            self.rechecks.rest(id, now + POLL_INTERVAL);
        }
    }

    /// Returns the proposal for a drain that needs no further answer from the workload system.
    fn step(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Option<Kind> {
        let workloads = Workloads::of(fleet, node.pool.as_ref());
        if workloads == Workloads::Scheduler || !is_followed(node) {
            return None;
        }
        let seen = self.liveness.observe(fleet, node, now);
        let why = why_free(fleet, &self.liveness, node);
        // Only a new answer from the workload system finishes a drain.
        let awaits_answer = workloads == Workloads::Notified && seen.occupancy == Occupancy::Free;
        match awaits_answer {
            true => None,
            false => conclude(fleet, node, &seen, why).or_else(|| {
                // Any change of the node's record would make the answer to a pending notification stale.
                let may_record = is_accepted(node) || !fleet.has_workload_system(node);
                waits_for(node, &seen.occupancy).filter(|_| may_record)
            }),
        }
    }

    /// Proposes the result of [`Self::step`] for all nodes.
    async fn follow(&mut self, leader: &LeaderSession, report: &mut Report) {
        let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        let steps: Vec<_> =
            fleet.inactive_nodes().filter_map(|one| self.step(&fleet, one, now)).collect();
        let _ = leader.apply_steps(steps, report).await;
    }
}

/// Returns whether the node has a drain. An operation may still depend on a finished one.
fn is_followed(node: &Node) -> bool {
    matches!(node.scheduling_state, SchedulingState::Draining(_))
}

/// Says why a node is free, if no workload system reports its work.
fn why_free(fleet: &FleetState, liveness: &Liveness, node: &Node) -> &'static str {
    if fleet.has_agent_witness(node) {
        "no GPU process counts as work"
    } else if fleet.is_judged_by_utilization(node) && liveness.gpu_use(fleet, node).is_some() {
        "the GPUs are idle"
    } else if fleet.has_workload_system(node) {
        "the webhook has no drain_status_url, so the drain has nothing to wait for"
    } else {
        "no workload system is configured, so the drain has nothing to wait for"
    }
}

fn is_finished(node: &Node) -> bool {
    node.scheduling_state.unfinished_drain().is_none()
}

/// Returns the work that the workload system describes with `message`.
fn busy(message: &str) -> Occupancy {
    let id = if message.is_empty() { "a job of the workload system" } else { message }.to_owned();
    Occupancy::Busy(vec![JobRecord { id, ..JobRecord::default() }])
}

fn is_accepted(node: &Node) -> bool {
    node.scheduling_state.unfinished_drain().is_none_or(|drain| drain.accepted)
}

/// Returns a proposal that records what a node's drain is waiting for, if that has changed.
fn waits_for(node: &Node, occupancy: &Occupancy) -> Option<Kind> {
    let node_id = node.id.as_str().to_owned();
    let record = SchedulerNodeRecord { node_id, waits_for: occupancy.work(), ..Default::default() };
    let is_news = node.scheduling_state.unfinished_drain().is_some()
        && node.scheduler != SchedulerStatus::of_record(&record);
    is_news.then(|| {
        Kind::RecordSchedulerNodes(RecordSchedulerNodes { nodes: vec![record], joined: Vec::new() })
    })
}

fn refuse(node: &Node, words: &str) -> Kind {
    Kind::RefuseDrain(RefuseDrain {
        node_id: node.id.as_str().to_owned(),
        reason: format!("the workload system refused the drain: {words}"),
        node_revision: node.revision.0,
    })
}

/// Notifies the workload system of a drain, or queries the drain's status if it was already
/// accepted.
async fn call(
    leader: &LeaderSession,
    notifier: Result<Arc<dyn Notifier>, NotifyError>,
    node: &Node,
) -> Result<Answer, NotifyError> {
    let notifier = notifier?;
    leader.check_lease().map_err(|error| NotifyError::Failed(error.to_string()))?;
    if is_accepted(node) {
        return notifier.drain_status(node.id.as_str()).await.map(Answer::Status);
    }
    let notice = Notice {
        node_id: node.id.as_str().to_owned(),
        reason: node.scheduling_reason.to_string(),
        at_ms: leader.now_ms(),
    };
    notifier.drain(&notice).await.map(|()| Answer::Accepted)
}

#[async_trait]
impl Controller for Drainer {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        let waits = fleet.inactive_nodes().any(|node| is_followed(node));
        if waits { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::NodeDraining]
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PASS_TIMEOUT;
        let mut due = self.due(&fleet, clock.now());
        self.begin(leader, &fleet, &mut due);
        while let Some((_, call)) = self.calls.next(&clock, until).await {
            self.conclude(leader, call, &mut report).await;
            self.begin(leader, &fleet, &mut due);
        }
        self.follow(leader, &mut report).await;
        let fleet = leader.view().fleet;
        let is_kept = |node: Option<&Arc<Node>>| node.is_some_and(|node| is_followed(node));
        self.retries.retain(|id| fleet.node(id).is_some_and(|node| !is_finished(node)));
        self.rechecks.retain(|id| is_kept(fleet.node(id)));
        self.liveness.witnesses().retain_webhooks(|number| {
            is_kept(fleet.node_by_number(number).and_then(|id| fleet.node(id.as_str())))
        });
        report
    }
}

#[cfg(test)]
#[path = "drainer_test.rs"]
mod tests;
