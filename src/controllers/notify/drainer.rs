use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, Feature, FleetState, LogTime, Node, SchedulerStatus};
use navarch_host::Instant;
use navarch_notify::{DrainStatus, Notice, Notifier, NotifyError};
use navarch_proto::fleet::{
    AcceptDrain, FinishDrain, RecordSchedulerNodes, RefuseDrain, SchedulerNodeRecord,
    proposal::Kind,
};
use navarch_store::leader::{Controller, LeaderSession, Report};

use crate::{
    Notifiers,
    notify::{
        keyed_calls::{BusyKeys, KeyedCalls},
        notifiers::Workloads,
    },
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    retries::Retries,
};

const NAME: &str = "drainer";
/// Maximum number of concurrent calls to the workload system.
const MAX_IN_FLIGHT: usize = 64;
/// Interval between status queries for a node that is still draining.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How long one run of the controller waits for the workload system to respond. The next run
/// handles responses that arrive later, and also picks up new drains.
const PASS_TIMEOUT: Duration = Duration::from_secs(1);

/// The controller that completes the drains of nodes without a scheduler integration (see
/// `scheduling`). It notifies the workload system and polls it until the node is drained or the
/// deadline passes. Without a workload system, a drain finishes immediately.
pub(crate) struct Drainer {
    notifiers: Arc<Notifiers>,
    calls: KeyedCalls<String, (Arc<Node>, Result<Answer, NotifyError>)>,
    /// When the workload system is next called about each node. A new leader starts without this
    /// state and calls immediately, which is safe because notifications may be repeated.
    retries: Retries<String>,
}

/// The workload system's response to a drain notification or status query.
#[derive(Debug)]
enum Answer {
    Accepted,
    Status(DrainStatus),
}

impl Drainer {
    pub(crate) fn new(notifiers: Arc<Notifiers>, busy_keys: BusyKeys<String>) -> Self {
        Self { notifiers, calls: KeyedCalls::new(busy_keys), retries: Retries::new() }
    }

    /// Returns the draining nodes that are due for a notification or a status query.
    fn due(&self, fleet: &FleetState, now: Instant) -> VecDeque<Arc<Node>> {
        let nodes = fleet.inactive_nodes().filter(|node| {
            let id = node.id.as_str().to_owned();
            node.administrative.unfinished_drain().is_some()
                && !is_presumed_dead(node)
                && Workloads::of(fleet, node.pool.as_ref()) == Workloads::Notified
                && !self.calls.is_busy(&id)
                && self.retries.is_due(&id, now)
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
                let answer = call(&leader, notifier, &node).await;
                (node, answer)
            });
        }
    }

    async fn conclude(
        &mut self,
        leader: &LeaderSession,
        node: &Node,
        answer: Result<Answer, NotifyError>,
        report: &mut Report,
    ) {
        let id = node.id.as_str().to_owned();
        let now = leader.store().clock().now();
        let accepted_before = is_accepted(node);
        let step = match answer {
            Ok(Answer::Accepted) => accept(node),
            Ok(Answer::Status(DrainStatus { drained: true, message })) => finish(
                node,
                format!("the workload system reported the node as drained: {message}")
                    .trim_end_matches([':', ' ']),
            ),
            Ok(Answer::Status(DrainStatus { drained: false, message })) => {
                self.retries.rest(id, now + POLL_INTERVAL);
                let _ = leader.apply_steps(waits_for(leader, node, message), report).await;
                return;
            }
            Err(NotifyError::Refused(words)) if !accepted_before => refuse(node, &words),
            Err(error) => {
                let what = if accepted_before { "drain status" } else { "drain" };
                report.fail(format!("{what} request for node {id} will be retried: {error}"));
                self.retries.failed(id, now);
                return;
            }
        };
        self.retries.forget(&id);
        let failed = report.failed;
        let _ = leader.apply_steps([step], report).await;
        // A failed proposal triggers backoff, so that the workload system is not called in a tight
        // loop.
        if report.failed > failed {
            self.retries.failed(id, now);
        }
    }
}

/// Returns whether a lost node's drain has nothing to wait for. From feature level 2 on, every drain
/// belongs to an operator or an operation, and waits for the workload system: jobs may outlive the
/// agent.
fn is_presumed_dead(node: &Node) -> bool {
    node.is_lost() && node.operator_hold().is_none() && node.operation().is_none()
}

fn is_accepted(node: &Node) -> bool {
    node.administrative.unfinished_drain().is_some_and(|drain| drain.accepted)
}

/// Returns proposals that finish the drains that no longer wait for the workload system.
fn plan(fleet: &FleetState, now_ms: u64) -> Vec<Kind> {
    let ended = |node: &Arc<Node>| {
        let workloads = Workloads::of(fleet, node.pool.as_ref());
        finished(node, workloads, now_ms).map(|why| finish(node, why))
    };
    fleet.inactive_nodes().filter_map(ended).collect()
}

fn finished(node: &Node, workloads: Workloads, now_ms: u64) -> Option<&'static str> {
    let drain =
        node.administrative.unfinished_drain().filter(|_| workloads != Workloads::Scheduler)?;
    if is_presumed_dead(node) {
        return Some("the node is lost, so the drain has nothing to wait for");
    }
    if workloads == Workloads::Unconfigured {
        return Some("no workload system is configured, so the drain has nothing to wait for");
    }
    let passed = drain.deadline.map(LogTime::as_ms).is_some_and(|deadline| deadline <= now_ms);
    let why = if drain.accepted {
        "the drain's deadline passed"
    } else {
        "the drain's deadline passed before the workload system accepted the drain"
    };
    passed.then_some(why)
}

/// Returns a proposal that records what a node's drain is waiting for, if that has changed. Feature
/// level 0 cannot store it.
fn waits_for(leader: &LeaderSession, node: &Node, message: String) -> Option<Kind> {
    let node_id = node.id.as_str().to_owned();
    let record = SchedulerNodeRecord { node_id, waits_for: message, ..Default::default() };
    let is_news = leader.view().fleet.supports(Feature::SchedulerStatus)
        && node.scheduler != SchedulerStatus::of_record(&record);
    is_news.then(|| {
        Kind::RecordSchedulerNodes(RecordSchedulerNodes { nodes: vec![record], joined: Vec::new() })
    })
}

pub(crate) fn finish(node: &Node, why: &str) -> Kind {
    // The original reason for the drain is kept as a prefix.
    let reason = match &*node.administrative_reason {
        "" => why.to_owned(),
        cause => format!("{cause}; {why}"),
    };
    Kind::FinishDrain(FinishDrain {
        node_id: node.id.as_str().to_owned(),
        reason,
        node_revision: node.revision.0,
    })
}

pub(crate) fn accept(node: &Node) -> Kind {
    Kind::AcceptDrain(AcceptDrain {
        node_id: node.id.as_str().to_owned(),
        node_revision: node.revision.0,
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
        reason: node.administrative_reason.to_string(),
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
        let waits =
            fleet.inactive_nodes().any(|node| node.administrative.unfinished_drain().is_some());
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
        // The workload system is called before drains are marked as finished, so that it is
        // notified even of a drain whose deadline has already passed.
        self.begin(leader, &fleet, &mut due);
        let _ = leader.apply_steps(plan(&fleet, leader.now_ms()), &mut report).await;
        while let Some((_, (node, answer))) = self.calls.next(&clock, until).await {
            self.conclude(leader, &node, answer, &mut report).await;
            self.begin(leader, &fleet, &mut due);
        }
        self.retries.retain(|id| {
            fleet.node(id).is_some_and(|node| node.administrative.unfinished_drain().is_some())
        });
        report
    }
}

#[cfg(test)]
#[path = "drainer_test.rs"]
mod tests;
