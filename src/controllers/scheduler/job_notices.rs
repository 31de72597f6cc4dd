//! Records what happens to jobs, notifies their owners, and sends the signals that jobs ask for.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures::{StreamExt as _, stream};
use navarch_fleet::{
    FleetState, LogTime, Mode, Node, describe_job, describe_outcome, limits::MAX_JOBS_PER_ENTRY,
};
use navarch_proto::{
    api::{JobOutcome, JobRecord},
    fleet::{RecordJobs, proposal::Kind},
};
use navarch_scheduler::{Ending, Scheduler, SchedulerNode, Work};
use navarch_store::leader::{LeaderSession, Report};

use super::{
    evictions::Orders, job_gpus::failed_at_ms, node_steps::Call, pass::CALLS, view::SchedulerView,
};

/// How long a job that has left its node is remembered, in milliseconds. A job that a fault has
/// crashed can disappear before the fault is reported.
const REMEMBER_MS: u64 = 120_000;

/// A job's ID, attempt and outcome, and its node. A signal has no node, as it reaches the whole job.
type Key = (String, String, JobOutcome, String);

/// One thing that happens to one job.
pub(super) struct Notice {
    job: Work,
    record: JobRecord,
}

impl Notice {
    fn new(node: &Node, job: &Work, outcome: JobOutcome, reason: String) -> Self {
        let (node_id, outcome) = (node.id.to_string(), outcome.into());
        Self { job: job.clone(), record: JobRecord { node_id, outcome, reason, ..job.to_record() } }
    }

    fn key(&self) -> Key {
        let (record, outcome) = (&self.record, self.record.outcome());
        let node = if outcome == JobOutcome::Signaled { "" } else { &record.node_id };
        (record.id.clone(), record.attempt.clone(), outcome, node.to_owned())
    }
}

/// Returns the notices for the jobs on a machine that is confirmed to be down.
pub(super) fn of_dead_machine(
    fleet: &FleetState,
    node: &Node,
    seen: &SchedulerNode,
) -> Vec<Notice> {
    let is_down = !seen.is_responding && fleet.is_confirmed_down(node);
    let Some(silence) = fleet.recorded_silence(node.id.as_str()).filter(|_| is_down) else {
        return Vec::new();
    };
    let hit = |job: &Work| Notice::new(node, job, JobOutcome::Hit, silence.confirmation.clone());
    seen.work.iter().filter(|job| !job.has_returned).map(hit).collect()
}

fn is_same(one: &Work, other: &Work) -> bool {
    (&one.id, &one.attempt) == (&other.id, &other.attempt)
}

/// What this leader remembers about the jobs of one scheduler.
#[derive(Default)]
pub(super) struct JobNotices {
    previous: Option<Arc<SchedulerView>>,
    /// By node ID, the jobs that have left, with the time of the first poll without them.
    departed: BTreeMap<String, Vec<(u64, Work)>>,
    /// By node ID, the jobs that have started, with the time of the last poll without them.
    arrived: BTreeMap<String, Vec<(u64, Work)>>,
    /// The notices that still apply and were sent. The log has them too.
    sent: BTreeSet<Key>,
    /// The signals that are recorded, but that the scheduler has not accepted.
    unsent: BTreeSet<Key>,
}

impl JobNotices {
    /// Notes the jobs that have left their nodes or started since the previous poll.
    pub(super) fn compare(&mut self, view: &Arc<SchedulerView>) {
        let Some(previous) = self.previous.replace(Arc::clone(view)) else { return };
        for (changes, with, without) in
            [(&mut self.departed, &previous, view), (&mut self.arrived, view, &previous)]
        {
            changes.retain(|_, jobs| {
                jobs.retain(|(at_ms, _)| view.at_ms < at_ms.saturating_add(REMEMBER_MS));
                !jobs.is_empty()
            });
            for id in with.indexes.keys() {
                let others = without.node(id).map_or(&[][..], |seen| &seen.work);
                let jobs = with.node(id).into_iter().flat_map(|seen| &seen.work);
                for job in jobs.filter(|job| !others.iter().any(|one| is_same(one, job))) {
                    changes.entry(id.clone()).or_default().push((without.at_ms, job.clone()));
                }
            }
        }
    }

    /// Returns everything that applies to a node's jobs now, whether or not it was sent.
    pub(super) fn of_node(
        &self,
        node: &Node,
        seen: &SchedulerNode,
        orders: &Orders,
        call: Option<&Call>,
        now: LogTime,
    ) -> Vec<Notice> {
        let mut notices = Vec::new();
        let mut add = |job: &Work, outcome: JobOutcome, reason: String| {
            notices.push(Notice::new(node, job, outcome, reason));
        };
        if let Some(fault) =
            node.faults().next().filter(|one| now < one.first_seen.plus_ms(REMEMBER_MS))
        {
            let departed = self.departed.get(node.id.as_str()).into_iter().flatten();
            let crashed = departed.filter(|(at_ms, _)| *at_ms >= failed_at_ms(fault));
            // Jobs keep starting on a faulty node in observe mode.
            let is_later = |job: &Work| {
                let mut arrived = self.arrived.get(node.id.as_str()).into_iter().flatten();
                arrived.any(|(at_ms, one)| *at_ms > fault.first_seen.as_ms() && is_same(one, job))
            };
            for job in crashed
                .map(|(_, job)| job)
                .chain(&seen.work)
                .filter(|job| !job.has_returned && !is_later(job))
            {
                add(job, JobOutcome::Hit, fault.message.to_string());
            }
        }
        for (job, permission) in &orders.signals {
            let (name, at) =
                (job.signal.map_or("", |one| one.name()), permission.deadline().to_timestamp());
            add(
                job,
                JobOutcome::Signaled,
                format!("{name} for the deadline at {at}; {}", permission.reason()),
            );
        }
        for (job, ending, permission) in &orders.endings {
            let reason = match ending {
                Ending::Overdue if !permission.is_interruption() => overdue(permission.reason()),
                Ending::Overdue | Ending::Dead => permission.reason().to_owned(),
            };
            add(job, JobOutcome::Evicted, reason);
        }
        for job in orders.drained(seen).filter(|_| matches!(call, Some(Call::Evict(_)))) {
            if let Some(permission) = &orders.overdue {
                add(job, JobOutcome::Evicted, overdue(permission.reason()));
            } else if job.is_movable {
                let reason = format!("the node is draining: {}", node.scheduling_reason);
                add(job, JobOutcome::Evicted, reason.trim_end_matches([':', ' ']).to_owned());
            }
        }
        notices
    }

    /// Stores the new notices in the log, and only then sends them. A leader that fails in between
    /// loses a message or a signal, but no job gets its signal twice.
    pub(super) async fn send(
        &mut self,
        leader: &LeaderSession,
        scheduler: &dyn Scheduler,
        mut notices: Vec<Notice>,
        report: &mut Report,
    ) {
        let fleet = leader.view().fleet;
        let mut current = BTreeSet::new();
        notices.retain(|notice| current.insert(notice.key()));
        self.sent.retain(|key| current.contains(key));
        self.unsent.retain(|key| current.contains(key));
        notices.retain(|one| {
            self.unsent.contains(&one.key())
                || !(self.sent.contains(&one.key()) || fleet.has_job_record(&one.record))
        });
        let failed = report.failed;
        let flow = leader.apply_steps(records(&fleet, &notices), report).await;
        if flow.is_break() || report.failed > failed || leader.check_lease().is_err() {
            return;
        }
        // The jobs of an observed node are recorded, but their owners get no message.
        notices.retain(|one| {
            fleet.node(&one.record.node_id).is_some_and(|node| fleet.mode_of(node) > Mode::Observe)
        });
        let calls: Vec<_> = notices.iter().map(|notice| deliver(scheduler, notice)).collect();
        let results: Vec<_> = stream::iter(calls).buffer_unordered(CALLS).collect().await;
        for (key, failure) in results {
            self.unsent.remove(&key);
            if let Some(why) = failure {
                report.fail(why);
                self.unsent.insert(key.clone());
            }
            self.sent.insert(key);
        }
    }
}

fn overdue(reason: &str) -> String {
    format!("the drain's deadline has passed; {reason}")
}

fn records(fleet: &FleetState, notices: &[Notice]) -> Vec<Kind> {
    let is_new = |one: &&Notice| !fleet.has_job_record(&one.record);
    let new: Vec<JobRecord> = notices.iter().filter(is_new).map(|one| one.record.clone()).collect();
    let by_node = new.chunk_by(|one, other| one.node_id == other.node_id);
    let entry =
        |jobs: &[JobRecord]| RecordJobs { node_id: jobs[0].node_id.clone(), jobs: jobs.to_vec() };
    by_node
        .flat_map(|jobs| jobs.chunks(MAX_JOBS_PER_ENTRY))
        .map(entry)
        .map(Kind::RecordJobs)
        .collect()
}

/// Sends a notice, and returns the error if its signal failed. A message is not retried.
async fn deliver(scheduler: &dyn Scheduler, notice: &Notice) -> (Key, Option<String>) {
    let Notice { job, record } = notice;
    let topic = match record.outcome() {
        JobOutcome::Signaled => "DrainWarning",
        JobOutcome::Evicted | JobOutcome::Ended => "EvictionRequested",
        JobOutcome::Hit | JobOutcome::Unspecified => "NodeFault",
    };
    if record.outcome() == JobOutcome::Signaled
        && let Err(why) = scheduler.signal(job).await
    {
        let job = describe_job(&job.to_record());
        return (notice.key(), Some(format!("cannot signal {job}: {why}")));
    }
    if let Err(error) = scheduler.notify_owner(job, topic, &describe_outcome(record)).await {
        tracing::warn!(job = job.id, %error, "cannot notify the owner of a job");
    }
    (notice.key(), None)
}
