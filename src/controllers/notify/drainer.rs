use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{Drain, FleetState, LogTime, Node, SchedulerStatus, SchedulingState};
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
/// Calls to the workload system under way at once.
const CALLS: usize = 64;
/// Pause before the workload system is asked again about a node that it still empties.
const ASK_AGAIN: Duration = Duration::from_secs(5);
/// How long one pass waits for answers; later ones are taken up by the next pass, which sees to new drains
/// meanwhile.
const PATIENCE: Duration = Duration::from_secs(1);

/// Sees every drain to its end that no scheduler sees to, see `scheduling`: tells the workload system, asks it until the node is drained, and gives up
/// at the drain's deadline. Without a workload system a drain is over at once.
pub(crate) struct Drainer {
    notifiers: Arc<Notifiers>,
    calls: KeyedCalls<String, (Arc<Node>, Result<Answer, NotifyError>)>,
    /// When a node is told or asked about again. Dies with the session: a new leader tells at once, which is
    /// safe, since a notice may come twice.
    retries: Retries<String>,
}

/// What the workload system says of a drain.
#[derive(Debug)]
enum Answer {
    TookNotice,
    Status(DrainStatus),
}

impl Drainer {
    pub(crate) fn new(notifiers: Arc<Notifiers>, busy_keys: BusyKeys<String>) -> Self {
        Self { notifiers, calls: KeyedCalls::new(busy_keys), retries: Retries::new() }
    }

    /// The drains that the workload system should be told of, or asked about.
    fn due(&self, fleet: &FleetState, now: Instant) -> VecDeque<Arc<Node>> {
        let nodes = fleet.nodes_wanting_attention().filter(|node| {
            let id = node.id.as_str().to_owned();
            under_way(node).is_some()
                && !node.is_lost()
                && Workloads::of(fleet, node.pool.as_ref()) == Workloads::Told
                && !self.calls.is_busy(&id)
                && self.retries.is_due(&id, now)
        });
        nodes.cloned().collect()
    }

    fn begin(&mut self, leader: &LeaderSession, fleet: &FleetState, due: &mut VecDeque<Arc<Node>>) {
        while self.calls.count() < CALLS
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
        let told = is_told(node);
        let step = match answer {
            Ok(Answer::TookNotice) => accept(node),
            Ok(Answer::Status(DrainStatus { drained: true, message })) => {
                finish(node, &format!("the workload system says drained: {message}"))
            }
            Ok(Answer::Status(DrainStatus { drained: false, message })) => {
                self.retries.rest(id, now + ASK_AGAIN);
                let _ = leader.carry_out(waits_for(leader, node, message), report).await;
                return;
            }
            Err(NotifyError::Refused(words)) if !told => refuse(node, &words),
            Err(error) => {
                let what = if told { "drain status" } else { "drain" };
                report.fail(format!("{what} of node {id} is tried again: {error}"));
                self.retries.failed(id, now);
                return;
            }
        };
        self.retries.forget(&id);
        let failed = report.failed;
        let _ = leader.carry_out([step], report).await;
        // A workload system must not be told as fast as it answers.
        if report.failed > failed {
            self.retries.failed(id, now);
        }
    }
}

/// The drain of a node, if there is one that has not ended.
fn under_way(node: &Node) -> Option<Drain> {
    match node.administrative {
        SchedulingState::Draining(drain) => (!drain.drained).then_some(drain),
        SchedulingState::Active | SchedulingState::Cordoned | SchedulingState::Terminated => None,
    }
}

fn is_told(node: &Node) -> bool {
    under_way(node).is_some_and(|drain| drain.accepted)
}

/// The drains that end whatever the workload system says.
fn plan(fleet: &FleetState, now_ms: u64) -> Vec<Kind> {
    let ended = |node: &Arc<Node>| {
        let workloads = Workloads::of(fleet, node.pool.as_ref());
        finished(node, workloads, now_ms).map(|why| finish(node, why))
    };
    fleet.nodes_wanting_attention().filter_map(ended).collect()
}

fn finished(node: &Node, workloads: Workloads, now_ms: u64) -> Option<&'static str> {
    let drain = under_way(node).filter(|_| workloads != Workloads::Scheduler)?;
    if node.is_lost() {
        return Some("the node is lost: nothing to wait for");
    }
    if workloads == Workloads::Nobody {
        return Some("no workload system is configured: nothing to wait for");
    }
    let passed = drain.deadline.map(LogTime::as_ms).is_some_and(|deadline| deadline <= now_ms);
    let why = if drain.accepted {
        "the drain's deadline passed"
    } else {
        "the drain's deadline passed before the workload system took notice"
    };
    passed.then_some(why)
}

/// Notes what a node's drain waits for, where that is news. A group at level 0 has no place for it.
fn waits_for(leader: &LeaderSession, node: &Node, message: String) -> Option<Kind> {
    let node_id = node.id.as_str().to_owned();
    let record = SchedulerNodeRecord { node_id, waits_for: message, ..Default::default() };
    let is_news =
        leader.view().fleet.level() > 0 && node.scheduler != SchedulerStatus::of_record(&record);
    is_news.then(|| Kind::RecordSchedulerNodes(RecordSchedulerNodes { nodes: vec![record] }))
}

pub(crate) fn finish(node: &Node, why: &str) -> Kind {
    // What the drain was for stays to be read.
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

/// Tells the workload system of a drain, or asks it about one that it knows.
async fn call(
    leader: &LeaderSession,
    notifier: Result<Arc<dyn Notifier>, NotifyError>,
    node: &Node,
) -> Result<Answer, NotifyError> {
    let notifier = notifier?;
    leader.check_lease().map_err(|doubt| NotifyError::Failed(doubt.to_string()))?;
    if is_told(node) {
        return notifier.drain_status(node.id.as_str()).await.map(Answer::Status);
    }
    let notice = Notice {
        node_id: node.id.as_str().to_owned(),
        reason: node.administrative_reason.to_string(),
        at_ms: leader.now_ms(),
    };
    notifier.drain(&notice).await.map(|()| Answer::TookNotice)
}

#[async_trait]
impl Controller for Drainer {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        let waits = fleet.nodes_wanting_attention().any(|node| under_way(node).is_some());
        if waits { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn wakes_on(&self) -> &'static [&'static str] {
        &["node-draining"]
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PATIENCE;
        let mut due = self.due(&fleet, clock.now());
        // Before any drain ends: one whose deadline is now is told as well.
        self.begin(leader, &fleet, &mut due);
        let _ = leader.carry_out(plan(&fleet, leader.now_ms()), &mut report).await;
        while let Some((_, (node, answer))) = self.calls.next(&clock, until).await {
            self.conclude(leader, &node, answer, &mut report).await;
            self.begin(leader, &fleet, &mut due);
        }
        self.retries.retain(|id| fleet.node(id).is_some_and(|node| under_way(node).is_some()));
        report
    }
}

#[cfg(test)]
#[path = "drainer_test.rs"]
mod tests;
