//! Records what happened to jobs, and the facts that decide whether work may be ended.

use navarch_proto::{
    api::{JobOutcome, JobRecord},
    fleet::{Accepted, RecordJobs, RegisterNode, Witness},
};
use navarch_util::truncated;

use crate::{
    event::{Context, Event, EventKind, Subject},
    limits::{MAX_ID_BYTES, MAX_JOBS_PER_ENTRY, MAX_REASON_BYTES},
    node::{apply::register_node, model::Node},
    operation::apply::lifecycle::{edit, settle},
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    scheduler::occupancy::jobs::describe_outcome,
    state::FleetState,
};

pub(crate) fn apply(
    proposal: &RecordJobs,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    for job in proposal.jobs.iter().take(MAX_JOBS_PER_ENTRY) {
        record(state, context, &node, job, false);
    }
    Ok(Accepted::default())
}

/// Notes the jobs that are still on a machine when its reset, restart or termination is requested.
/// Below feature level 4, they are recorded as ended at once.
pub(crate) fn put_at_stake(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    jobs: &[JobRecord],
    reason: &str,
) {
    let ended = jobs.iter().take(MAX_JOBS_PER_ENTRY).map(|job| JobRecord {
        outcome: JobOutcome::Ended.into(),
        reason: truncated(reason, MAX_REASON_BYTES).to_owned(),
        ..job.clone()
    });
    match state.supports(Feature::Effects) {
        true => edit(state, node.id.as_str(), |one| one.jobs_at_stake = ended.collect()),
        false => ended.for_each(|job| record(state, context, node, &job, true)),
    }
}

/// Records the jobs at stake as ended, because their machine was reset, has booted or is gone.
pub(crate) fn record_ended(state: &mut FleetState, context: &mut Context<'_>, id: &str) {
    let Some(node) = state.nodes.get(id).cloned() else { return };
    for job in &node.lifecycle().jobs_at_stake {
        record(state, context, &node, job, true);
    }
    spare(state, id);
}

/// Forgets the jobs at stake, because the step that would have ended them had no effect.
pub(crate) fn spare(state: &mut FleetState, id: &str) {
    edit(state, id, |lifecycle| lifecycle.jobs_at_stake.clear());
}

/// Stores a job's record and emits its event. A repeated record is skipped, unless `is_news`:
/// processes and a webhook's jobs have no attempt that would distinguish them, and a claim ends once.
pub(super) fn record(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    job: &JobRecord,
    is_news: bool,
) {
    let kind = match job.outcome() {
        JobOutcome::Unspecified => return,
        JobOutcome::Hit => EventKind::JobHit,
        JobOutcome::Signaled => EventKind::JobSignaled,
        JobOutcome::Evicted => EventKind::JobEvicted,
        JobOutcome::Ended => EventKind::JobEnded,
        JobOutcome::Restarted => EventKind::JobRestarted,
        JobOutcome::RanAgain => EventKind::JobRanAgain,
        JobOutcome::NotRestarted => EventKind::JobNotRestarted,
    };
    let incident = state.open_incident_id(node.id.as_str());
    let job = JobRecord {
        node_id: node.id.to_string(),
        pool: node.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
        operation_id: node.operation().map(|one| one.id.to_string()).unwrap_or_default(),
        incident_id: incident.map(|id| id.to_string()).unwrap_or_default(),
        at: Some(context.now.to_timestamp()),
        ..bounded(job)
    };
    if state.supports(Feature::JobRecords) && (is_news || !state.has_job_record(&job)) {
        let event = Event::new(kind, Subject::Node(node.id.as_str())).change("job", "", &job.id);
        let event = event.change("operation", "", &job.operation_id);
        context.emit(event.reason(&describe_outcome(&job)));
        state.jobs.push(job);
    }
}

/// Returns the fields of a job that the leader supplies, within their limits.
pub(super) fn bounded(job: &JobRecord) -> JobRecord {
    let short = |text: &str| truncated(text, MAX_ID_BYTES).to_owned();
    JobRecord {
        id: truncated(&job.id, MAX_REASON_BYTES).to_owned(),
        attempt: short(&job.attempt),
        user: short(&job.user),
        name: short(&job.name),
        gpus: job.gpus,
        node_id: short(&job.node_id),
        pool: short(&job.pool),
        outcome: job.outcome,
        reason: truncated(&job.reason, MAX_REASON_BYTES).to_owned(),
        lost_gpu_seconds: job.lost_gpu_seconds,
        ..JobRecord::default()
    }
}

/// Notes whether a machine is terminated only because it is free, so that work that starts before
/// the provider has accepted the request still protects it.
pub(crate) fn note_termination(state: &mut FleetState, node: &Node, witness: Witness) {
    if state.supports(Feature::Occupancy) {
        let is_free = witness == Witness::Idle;
        edit(state, node.id.as_str(), |lifecycle| lifecycle.terminates_if_free = is_free);
    }
}

/// Registers a node, and notes if its machine has rebooted: earlier faults stop no new work.
pub(crate) fn register(
    proposal: RegisterNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let id = proposal.request.as_ref().map(|one| one.node_id.clone()).unwrap_or_default();
    let boot_id = |state: &FleetState| state.nodes.get(id.as_str()).map(|node| node.boot_id());
    let before = boot_id(state);
    let accepted = register_node::apply(proposal, state, context)?;
    // A registration at feature level 0 has no boot ID, so the first one shows no reboot.
    let ids = before.zip(boot_id(state)).filter(|(old, new)| !old.is_empty() && !new.is_empty());
    if ids.is_some_and(|(old, new)| old != new) {
        edit(state, &id, |lifecycle| lifecycle.rebooted_at = Some(context.now));
        record_ended(state, context, &id);
        settle(state, context, &id);
    }
    Ok(accepted)
}

/// Suspends or resumes deadlines in the same log entry that stops or releases their operations.
pub(crate) fn recount(state: &mut FleetState, context: &mut Context<'_>) {
    let counts = |node: &Node| {
        node.operation().is_some_and(|one| one.drain.is_some())
            || state.stopping_faults(node).next().is_some()
            || (state.supports(Feature::LeaderPlans) && node.faults().next().is_some())
    };
    let nodes = state.tracked_nodes().filter(|node| counts(node)).map(|node| node.id.clone());
    for id in nodes.collect::<Vec<_>>() {
        settle(state, context, id.as_str());
    }
}
