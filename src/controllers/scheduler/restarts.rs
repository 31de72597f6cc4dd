//! Follows each job that a failure has hit until it runs again, and requeues one that has crashed.
//!
//! The job's claim is in the log, so a new leader continues. Below feature level 5, only the leader has
//! the claims, and no job is requeued.

use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{
    FleetState, JobRule, LogTime, Mode, Node, describe_job, limits::MAX_JOBS_PER_ENTRY,
};
use navarch_proto::{
    api::{JobOutcome, JobRecord},
    fleet::{JobClaim, NotifierSpec, RecordClaims, job_claim::Basis, proposal::Kind},
    timestamp::to_unix_ms,
};
use navarch_scheduler::{EndedWork, Requeue, Scheduler};
use navarch_store::leader::{LeaderSession, Report};

use super::{
    evictions::Planner,
    failures::{Hit, ended_before},
    fates::{Fate, Fates},
    job_notices::notify_owner,
    kept_nodes::{self, Candidate},
};

/// How long after the last news of a failure nodes are kept, and how long after its crash a job is
/// requeued. Slurm and Kubernetes end the jobs of a node five minutes after it has stopped responding.
pub(super) const KEEP_MS: u64 = 600_000;
/// How long after a failure a job's crash is put down to it. The collectives of PyTorch time out after
/// 10 or 30 minutes. Source: `timeout` of `torch.distributed.init_process_group`.
const CRASH_WITHIN_MS: u64 = 35 * 60_000;
/// How long the successor of a Pod is awaited. Its owner may have given up.
const SUCCESSOR_WITHIN_MS: u64 = 24 * 3_600_000;
/// How long after its failure a requeued job may wait before that is a problem.
const WAIT_MS: u64 = 30 * 60_000;
/// How long a job that could not be requeued is a problem.
const REPORTED_MS: u64 = 3_600_000;
/// How long after a claim has changed the scheduler is polled more often.
const URGENT_MS: u64 = 60_000;

/// The claims of one scheduler's jobs, by job ID.
pub(super) type Claims = BTreeMap<String, JobClaim>;

/// What is carried from one poll to the next.
#[derive(Default)]
pub(super) struct Restarts {
    /// The claims that the log cannot hold, because of its feature level.
    unlogged: Claims,
    urgent_until_ms: u64,
}

/// One poll of one scheduler.
pub(super) struct Round<'a, 'b> {
    pub(super) leader: &'b LeaderSession,
    pub(super) scheduler: &'b dyn Scheduler,
    pub(super) spec: &'b NotifierSpec,
    pub(super) planner: &'b mut Planner<'a>,
    pub(super) report: &'b mut Report,
}

impl Restarts {
    /// Returns whether a job is about to start again.
    pub(super) fn is_urgent(&self, now_ms: u64) -> bool {
        now_ms < self.urgent_until_ms
    }

    /// Updates the claims, and keeps some of the `released` nodes for them. Returns the names of all
    /// nodes that are kept.
    pub(super) async fn follow<'a>(
        &mut self,
        mut round: Round<'a, '_>,
        hits: &[Hit<'_>],
        released: Vec<Candidate<'a>>,
    ) -> BTreeSet<String> {
        let Planner { fleet, view, now, .. } = *round.planner;
        let logged = logged(fleet, round.spec);
        let mut before = std::mem::take(&mut self.unlogged);
        before.extend(logged.clone());
        let mut claims = before.clone();
        claims.retain(|_, claim| claim.basis() != Basis::Named);
        let restartable = hits.iter().filter(|hit| hit.job.can_restart && !hit.job.is_movable);
        restartable.for_each(|hit| note(&mut claims, hit, fleet, now));
        let (fates, mut records) = (Fates::new(view, claims.values()), Vec::new());
        let hit: BTreeSet<_> = hits.iter().map(|hit| (&hit.job.id, &hit.job.attempt)).collect();
        for (id, mut claim) in std::mem::take(&mut claims) {
            let job = claim.job.clone().unwrap_or_default();
            let (fate, is_hit) = (fates.of(&claim, &job), hit.contains(&(&job.id, &job.attempt)));
            let Some(node) = fleet.node(&job.node_id) else { continue };
            let Step { stays, outcome } = round.step(&mut claim, node, fate, is_hit).await;
            records.extend(round.publish(&claim, node, fate, outcome).await);
            claims.extend(stays.then_some((id, claim)));
        }
        let kept = kept_nodes::keep(&mut round, &mut claims, &fates, released).await;
        if claims.iter().any(|(id, claim)| before.get(id) != Some(claim)) {
            self.urgent_until_ms = now.as_ms() + URGENT_MS;
        }
        if fleet.records_machines() {
            kept_nodes::add_named(round.planner, &before, &mut claims);
            let _ =
                round.leader.apply_steps(changes(&logged, &claims, &records), round.report).await;
        } else {
            self.unlogged = claims;
        }
        kept
    }
}

fn logged(fleet: &FleetState, spec: &NotifierSpec) -> Claims {
    let own = |claim: &JobClaim| {
        let job = claim.job.as_ref()?;
        let pool = fleet.pool(&job.pool).map(|pool| &pool.name);
        (fleet.notifier_of(pool) == Some(spec)).then(|| (job.id.clone(), claim.clone()))
    };
    fleet.job_claims().filter_map(own).collect()
}

/// Returns the proposals that store `claims` in place of `logged`. An outcome is stored before the end of its claim.
fn changes(logged: &Claims, claims: &Claims, records: &[JobRecord]) -> Vec<Kind> {
    let is_ended = |(id, claim): &(&String, &JobClaim)| {
        let pool = |claim: &JobClaim| claim.job.as_ref().map(|job| job.pool.clone());
        claims.get(*id).is_none_or(|new| pool(new) != pool(claim))
    };
    let ended: Vec<_> =
        logged.iter().filter(is_ended).filter_map(|(_, one)| one.job.clone()).collect();
    let changed = claims.iter().filter(|(id, claim)| logged.get(*id) != Some(claim));
    let changed: Vec<_> = changed.map(|(_, claim)| claim.clone()).collect();
    let outcomes = records
        .chunks(MAX_JOBS_PER_ENTRY)
        .map(|all| RecordClaims { records: all.to_vec(), ..RecordClaims::default() });
    let ends = ended
        .chunks(MAX_JOBS_PER_ENTRY)
        .map(|all| RecordClaims { ended: all.to_vec(), ..RecordClaims::default() });
    let news = changed
        .chunks(MAX_JOBS_PER_ENTRY)
        .map(|all| RecordClaims { claims: all.to_vec(), ..RecordClaims::default() });
    outcomes.chain(ends).chain(news).map(Kind::RecordClaims).collect()
}

/// Returns a job's records from `since_ms` on. A scheduler can reuse the IDs of earlier jobs.
fn records_since<'a>(
    fleet: &'a FleetState,
    id: &'a str,
    since_ms: u64,
) -> impl Iterator<Item = &'a JobRecord> {
    fleet.records_of_job(id).filter(move |one| one.at.is_some_and(|at| since_ms <= to_unix_ms(&at)))
}

/// Adds a hit to its job's claim. The job gets one unless this failure has been dealt with.
fn note(claims: &mut Claims, hit: &Hit<'_>, fleet: &FleetState, now: LogTime) {
    let Hit { job, node, basis, .. } = *hit;
    let record = JobRecord {
        node_id: node.id.to_string(),
        pool: node.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
        reason: hit.reason.clone(),
        ..job.to_record()
    };
    let since_ms = hit.at_ms.max(job.started_ms).min(now.as_ms());
    if !claims.contains_key(&job.id) {
        let is_settled = |one: &JobRecord| match one.outcome() {
            JobOutcome::Restarted => {
                one.node_id == record.node_id && JobRule::SingleRestart.is_enforced()
            }
            JobOutcome::RanAgain | JobOutcome::NotRestarted => one.attempt == job.attempt,
            _ => false,
        };
        if records_since(fleet, &job.id, hit.at_ms).any(is_settled) {
            return;
        }
        let owner = job.owner.as_ref().map(|owner| owner.uid.clone()).unwrap_or_default();
        // The GPUs of a gang count once.
        let is_counted = !owner.is_empty()
            && job.job_gpus > job.gpus
            && claims.values().any(|one| one.owner == owner);
        let gpus = if is_counted { 0 } else { job.job_gpus.max(job.gpus) };
        let (job_id, number, can_use_spare) =
            (job.id.clone(), job.cgroup.clone(), job.can_use_spare);
        let claim = JobClaim {
            job: Some(record.clone()),
            since_ms,
            number,
            owner,
            gpus,
            can_use_spare,
            ..JobClaim::default()
        };
        claims.insert(job_id, claim);
    }
    let Some(claim) = claims.get_mut(&job.id) else { return };
    let Some(known) = claim.job.as_ref().filter(|known| known.attempt == job.attempt) else {
        return;
    };
    if !claim.failed_node_ids.contains(&record.node_id) {
        claim.failed_node_ids.push(record.node_id.clone());
    }
    if basis > claim.basis() {
        // Another node's silence says nothing about the time of this failure.
        if known.node_id != record.node_id || basis == Basis::StoppedGpu {
            claim.since_ms = since_ms;
        }
        claim.job = Some(JobRecord { pool: known.pool.clone(), ..record });
        (claim.basis, claim.until_ms) = (basis.into(), now.as_ms() + KEEP_MS);
    }
}

/// Returns why Navarch leaves the jobs of a failed node alone, if it does.
pub(super) fn safeguard(planner: &mut Planner<'_>, node: &Node) -> Option<String> {
    let Planner { fleet, now, .. } = *planner;
    match fleet.mode_of(node) {
        Mode::Repair if fleet.keeps_dead_jobs(node) => {
            Some("`scheduler.fatal_deadline` is off".to_owned())
        }
        Mode::Repair => fleet.repair_obstacle(node, now).or_else(|| {
            planner
                .gate
                .is_part_of_mass_fault(node)
                .then(|| "most nodes of its pool are faulty".to_owned())
        }),
        mode => Some(format!("its pool is in {mode} mode")),
    }
}

/// What one poll decides about a claim.
struct Step {
    stays: bool,
    /// What has become of the job, with the reason.
    outcome: Option<(JobOutcome, String)>,
}

impl Step {
    fn stays_if(stays: bool) -> Self {
        Self { stays, outcome: None }
    }

    fn gives_up(why: String) -> Self {
        Self { stays: false, outcome: Some((JobOutcome::NotRestarted, why)) }
    }

    /// Gives up a job that should have been requeued. Its claim stays, so that the problem does.
    fn abandons(claim: &mut JobClaim, now: LogTime) -> Self {
        if claim.obstacle.is_empty() {
            "no leader could requeue it within 10 minutes".clone_into(&mut claim.obstacle);
        }
        claim.given_up_ms = now.as_ms();
        Self { stays: true, ..Self::gives_up(claim.obstacle.clone()) }
    }
}

impl Round<'_, '_> {
    async fn step(
        &mut self,
        claim: &mut JobClaim,
        node: &Node,
        fate: Fate<'_>,
        is_hit: bool,
    ) -> Step {
        let Planner { view, now, .. } = *self.planner;
        let is_failure = claim.basis() >= Basis::Unreachable;
        match fate {
            Fate::Running(job) => {
                let is_back = !(node.health.latched || node.is_lost())
                    && view.node(node.id.as_str()).is_some_and(|seen| seen.is_responding);
                Step::stays_if(is_hit || (is_failure && (job.stuck_at_ms.is_some() || !is_back)))
            }
            Fate::Ended(_) | Fate::Unknown if claim.given_up_ms > 0 => {
                Step::stays_if(now.as_ms() < claim.given_up_ms + REPORTED_MS)
            }
            Fate::Ended(ended) if ended_before(ended.ended_ms, claim.since_ms) => {
                Step::stays_if(false)
            }
            Fate::Ended(ended) if claim.basis() < Basis::Down => {
                Step::stays_if(is_hit && ended.has_failed)
            }
            Fate::Ended(ended) => self.requeue(claim, node, ended).await,
            _ if !is_failure => Step::stays_if(false),
            Fate::Waiting(work) => {
                let is_late =
                    work.not_for_machines.is_none() && claim.since_ms + WAIT_MS <= now.as_ms();
                let obstacle =
                    if is_late { "it was requeued, and is still waiting for nodes" } else { "" };
                (claim.obstacle, claim.given_up_ms) = (obstacle.to_owned(), 0);
                Step::stays_if(true)
            }
            Fate::Again(at_ms) => {
                let seconds = at_ms.saturating_sub(claim.since_ms) / 1_000;
                let reason = claim.job.as_ref().map_or("", |job| &job.reason);
                let when = format!("{seconds} s after the failure of node {}: {reason}", node.id);
                Step { stays: false, outcome: Some((JobOutcome::RanAgain, when)) }
            }
            Fate::Unknown if !claim.obstacle.is_empty() => Step::abandons(claim, now),
            Fate::Unknown => Step::stays_if(
                !claim.owner.is_empty() && now.as_ms() < claim.since_ms + SUCCESSOR_WITHIN_MS,
            ),
        }
    }

    /// Requeues a job that has ended after a confirmed failure, if it has crashed.
    async fn requeue(&mut self, claim: &mut JobClaim, node: &Node, ended: &EndedWork) -> Step {
        let Planner { fleet, now, .. } = *self.planner;
        if !ended.has_failed || !fleet.records_machines() {
            return Step::gives_up(format!("it has ended as {}", ended.state));
        }
        if ended.ended_ms > claim.since_ms + CRASH_WITHIN_MS {
            return Step::gives_up("it failed more than 35 minutes after its node".to_owned());
        }
        if now.as_ms() > ended.ended_ms.saturating_add(KEEP_MS).max(claim.until_ms) {
            return Step::abandons(claim, now);
        }
        if let Some(why) = safeguard(self.planner, node) {
            claim.obstacle = why;
            return Step::stays_if(true);
        }
        if self.leader.check_lease().is_err() {
            return Step::stays_if(true);
        }
        let job = claim.job.clone().unwrap_or_default();
        match self.scheduler.requeue(&ended.work).await {
            Ok(Requeue::Declined(why)) => Step::gives_up(why),
            Ok(Requeue::Requested) => {
                claim.obstacle.clear();
                let is_known = |one: &JobRecord| {
                    one.outcome() == JobOutcome::Restarted && one.attempt == job.attempt
                };
                let is_new = !records_since(fleet, &job.id, claim.since_ms).any(is_known);
                Step { stays: true, outcome: is_new.then_some((JobOutcome::Restarted, job.reason)) }
            }
            Err(why) => {
                self.report.fail(format!("cannot requeue {}: {why}", describe_job(&job)));
                claim.obstacle = why.to_string();
                Step::stays_if(true)
            }
        }
    }

    /// Returns the record of an outcome, and leaves a message for the owner of a job that has crashed.
    async fn publish(
        &self,
        claim: &JobClaim,
        node: &Node,
        fate: Fate<'_>,
        outcome: Option<(JobOutcome, String)>,
    ) -> Option<JobRecord> {
        let fleet = self.planner.fleet;
        let (outcome, reason) = outcome.filter(|_| fleet.records_machines())?;
        let lost_gpu_seconds = match fate {
            Fate::Again(at_ms) => {
                at_ms.saturating_sub(claim.since_ms).saturating_mul(claim.gpus.into()) / 1_000
            }
            _ => 0,
        };
        let record =
            JobRecord { outcome: outcome.into(), reason, lost_gpu_seconds, ..claim.job.clone()? };
        if let Fate::Ended(ended) = fate
            && ended.has_failed
            && fleet.mode_of(node) > Mode::Observe
        {
            notify_owner(self.scheduler, &ended.work, &record).await;
        }
        Some(record)
    }
}
