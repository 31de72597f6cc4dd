//! Records what happens to jobs, notifies their owners, and sends the signals that jobs ask for.

use std::collections::BTreeSet;

use futures::{StreamExt as _, stream};
use navarch_fleet::{
    FleetState, LogTime, Mode, Node, describe_job, describe_outcome, limits::MAX_JOBS_PER_ENTRY,
};
use navarch_proto::{
    api::{JobOutcome, JobRecord},
    fleet::{RecordJobs, job_claim::Basis, proposal::Kind},
};
use navarch_scheduler::{Ending, Scheduler, SchedulerNode, Work};
use navarch_store::leader::{LeaderSession, Report};

use super::{
    evictions::Orders,
    failures::Hit,
    job_gpus::failed_at_ms,
    job_moves::{JobMoves, REMEMBER_MS},
    node_steps::Call,
    pass::CALLS,
};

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

/// Returns the notices for the jobs that have lost their machines, even if they have left them already.
pub(super) fn of_lost_machines(hits: &[Hit<'_>]) -> Vec<Notice> {
    let down = hits.iter().filter(|hit| hit.basis == Basis::Down);
    down.map(|hit| Notice::new(hit.node, hit.job, JobOutcome::Hit, hit.reason.clone())).collect()
}

/// Returns everything that applies to a node's jobs now, whether or not it was sent.
pub(super) fn of_node(
    moves: &JobMoves,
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
        let departed = moves.departed(node.id.as_str());
        let crashed = departed.iter().filter(|one| one.at_ms >= failed_at_ms(fault));
        // Jobs keep starting on a faulty node in observe mode.
        let is_later = |job: &Work| moves.has_started_since(node, job, fault.first_seen);
        for job in crashed
            .map(|one| &one.job)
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

/// What this leader remembers about the jobs of one scheduler.
#[derive(Default)]
pub(super) struct JobNotices {
    /// The notices that still apply and were sent. The log has them too.
    sent: BTreeSet<Key>,
    /// The signals that are recorded, but that the scheduler has not accepted.
    unsent: BTreeSet<Key>,
}

impl JobNotices {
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
    if record.outcome() == JobOutcome::Signaled
        && let Err(why) = scheduler.signal(job).await
    {
        let job = describe_job(&job.to_record());
        return (notice.key(), Some(format!("cannot signal {job}: {why}")));
    }
    notify_owner(scheduler, job, record).await;
    (notice.key(), None)
}

/// Leaves a message about `record` for the job's owner.
pub(super) async fn notify_owner(scheduler: &dyn Scheduler, job: &Work, record: &JobRecord) {
    let topic = match record.outcome() {
        JobOutcome::Signaled => "DrainWarning",
        JobOutcome::Evicted | JobOutcome::Ended => "EvictionRequested",
        _ => "NodeFault",
    };
    if let Err(error) = scheduler.notify_owner(job, topic, &describe_outcome(record)).await {
        tracing::warn!(job = job.id, %error, "cannot notify the owner of a job");
    }
}
