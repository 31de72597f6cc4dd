//! The problems of the fleet, its pools and its rollouts.

use std::{collections::BTreeMap, time::Duration};

use navarch_fleet::{
    DAY_MS, FleetState, GANG_TIMEOUT_MS, LogTime, Member, MemberState, Mode, NodeId, Pool, Rollout,
    RolloutState, UPPER_BOUND_NOTE, describe_job, gang_timeout_ms, incomplete_since, shell_command,
    some_of,
};
use navarch_proto::fleet::{PoolSpec, RuleRemarkKind};

use super::{
    model::{MAX_NAMED, Problem, ProblemKind},
    recorded::is_reported,
};
use crate::view::membership::selection_gap;

/// How long a pool must stay below its target before an alert fires. Launches take time, and
/// capacity shortages often pass.
const SHORT_FOR: Duration = Duration::from_mins(30);
/// How long a rollout must stay at its limit before an alert fires.
const AT_LIMIT_FOR: Duration = Duration::from_mins(5);
/// How long a requeue must be held up before an alert fires. Slurm forgets a failed job after five minutes.
const STALLED_RESTART_FOR: Duration = Duration::from_mins(1);
/// The age at which the latest backup is a problem.
const BACKUP_AGE_MS: u64 = 2 * DAY_MS;
/// How long a rollout may make no progress.
const STALLED_MS: u64 = 3_600_000;

pub(super) fn problems(fleet: &FleetState, now: LogTime) -> Vec<Problem> {
    let mut all = Vec::new();
    if fleet.adoption().is_some() {
        let text = "the fleet was restored from a snapshot and is paused in adopt mode until an \
             operator has reviewed it";
        all.push(Problem::new(
            ProblemKind::Adoption,
            "",
            text,
            "navarch snapshot end-adoption --dry-run",
        ));
    }
    all.extend(fleet.automatic_pause().map(|pause| {
        let text = format!("the fleet is paused, because {}", pause.reason);
        Problem::new(ProblemKind::EarlierCluster, "", text, "navarch snapshot restore --help")
    }));
    all.extend(old_backup(fleet, now));
    all.extend(failing_rules(fleet, now));
    all.extend(stalled_restarts(fleet));
    for rollout in fleet.rollouts() {
        all.extend(stopped(fleet, rollout, now));
        all.extend(at_limit(fleet, rollout, now));
    }
    for spec in fleet.spec().map_or(&[][..], |spec| &spec.pools) {
        if let Some(pool) = fleet.pool(&spec.name) {
            all.extend(short(fleet, pool));
            all.extend(selection_gap(fleet, pool).map(|(what, remedy)| {
                let text = format!("pool {}: {what}; {remedy}", spec.name);
                Problem::of_pool(ProblemKind::PoolSelector, &spec.name, text).alert_after(SHORT_FOR)
            }));
            all.extend(pool_problem(pool));
            all.extend(job_problem(fleet, pool, now).map(|one| one.alert_after(SHORT_FOR)));
            all.extend(failing_group(pool).or_else(|| unlimited_group(spec, pool, now)));
            all.extend(budget_marks(fleet, spec, now));
        }
    }
    all
}

fn old_backup(fleet: &FleetState, now: LogTime) -> Option<Problem> {
    let taken = LogTime::from_ms(fleet.last_backup()?.taken_ms);
    let since = Some(taken.plus_ms(BACKUP_AGE_MS)).filter(|since| *since < now)?;
    let text = format!("the last backup was taken at {}", taken.to_timestamp());
    Some(Problem::new(ProblemKind::Backup, "", text, "navarch status -o wide").since(since))
}

fn failing_rules(fleet: &FleetState, now: LogTime) -> Vec<Problem> {
    let failed = fleet
        .rule_notices()
        .filter(|(key, _)| key.kind == RuleRemarkKind::Failed && fleet.has_rule_notice(key, now));
    let problems = failed.map(|(key, notice)| {
        let text = format!("health rule {} {} (on node {})", key.rule, notice.text, notice.node_id);
        Problem::new(ProblemKind::HealthRule, &key.rule, text, "navarch config get")
    });
    problems.collect()
}

fn of_rollout(kind: ProblemKind, rollout: &Rollout, text: String) -> Problem {
    let id = rollout.id.to_string();
    Problem::new(kind, &id, text, shell_command("rollout status", &id)).about("rollout", &id)
}

/// Reports a rollout that failures paused, or that failed in the last day, until an operator has
/// returned its failed nodes to service.
fn stopped(fleet: &FleetState, rollout: &Rollout, now: LogTime) -> Option<Problem> {
    let is_stopped = match rollout.state {
        RolloutState::Paused => rollout.has_too_many_failures(),
        RolloutState::Failed => now < rollout.finished_at?.plus_ms(DAY_MS),
        _ => false,
    };
    let Rollout { id, state, message, .. } = rollout;
    let failed = || rollout.members().filter(|(_, one)| one.state == MemberState::Failed);
    let is_fixed = |(id, member): (&NodeId, &Member)| {
        let node = fleet.node(id.as_str()).filter(|node| node.operator_hold().is_none());
        node.is_some_and(|node| node.lifecycle().released_at >= Some(member.since))
    };
    (is_stopped && (failed().next().is_none() || !failed().all(is_fixed))).then(|| {
        let mut text = format!("rollout {id} ({}) has {state}: {message}", rollout.action());
        let nodes: Vec<_> = failed().map(|(id, _)| id.clone()).collect();
        if !nodes.is_empty() {
            text += &format!("; failed nodes: {}", some_of(&nodes, MAX_NAMED));
        }
        if *state == RolloutState::Paused {
            text += &format!("; fix the cause and run `navarch rollout resume {id}`, or `navarch rollout cancel {id}`");
        }
        Problem { nodes, ..of_rollout(ProblemKind::Rollout, rollout, text) }
            .since(rollout.finished_at)
    })
}

/// Reports a rollout that unavailable nodes have kept from starting another node for a long time.
fn at_limit(fleet: &FleetState, rollout: &Rollout, now: LogTime) -> Option<Problem> {
    let (id, limit) = (rollout.id, rollout.spec.max_unavailable);
    let is_idle = rollout.state == RolloutState::Running && rollout.in_progress().next().is_none();
    let changed_at = is_idle.then(|| rollout.members().map(|(_, one)| one.since).max())??;
    let load = (changed_at.plus_ms(STALLED_MS) <= now).then(|| fleet.rollout_load(rollout))?;
    (load.total() >= limit as usize).then(|| {
        let load = load.describe();
        let text = format!("rollout {id} cannot continue: max-unavailable is {limit}, with {load}");
        of_rollout(ProblemKind::Waiting, rollout, text).since(changed_at).alert_after(AT_LIMIT_FOR)
    })
}

/// Reports a pool that lacks machines or spares. Once it has raised an alert or is acknowledged, the
/// problem lasts until they exist, even if the pool is paused or a launch is retried.
fn short(fleet: &FleetState, pool: &Pool) -> Option<Problem> {
    let (name, counts) = (pool.name.as_str(), fleet.pool_counts(pool.name.as_str()));
    let size = counts.size().saturating_sub(counts.provisioning);
    let wanted = pool.target + fleet.wanted_spares(name, pool.target);
    if size >= wanted {
        return None;
    }
    let (target, reason) = (pool.target, &pool.held_reason);
    let separator = if reason.is_empty() { "" } else { ": " };
    let text = match size < target {
        true => format!("pool {name} has {size} of {target} machines{separator}{reason}"),
        false => format!(
            "pool {name} has {size} of {wanted} machines, including spares{separator}{reason}"
        ),
    };
    let problem = Problem::of_pool(ProblemKind::PoolShort, name, text).alert_after(SHORT_FOR);
    let is_held = counts.size() < wanted && !reason.is_empty() && !fleet.is_paused(name);
    let is_known = is_reported(fleet, &problem.key);
    (is_held || is_known).then(|| Problem { failures: (wanted - size) as usize, ..problem })
}

/// Reports a launch group that has timed out more than once.
fn failing_group(pool: &Pool) -> Option<Problem> {
    let deferred = pool.deferred_group().filter(|group| group.attempt > 1);
    let group = deferred.or(pool.active_group().filter(|group| group.attempt > 2))?;
    let (name, job, nodes) = (pool.name.as_str(), &group.job, group.nodes);
    let text = format!("pool {name} has repeatedly failed to get all {nodes} machines for {job}");
    let since = LogTime::from_ms(group.since_ms);
    Some(Problem::of_pool(ProblemKind::LaunchGroup, name, text).since(since))
}

/// Reports a launch group without a timeout, once the default timeout would have released it.
fn unlimited_group(spec: &PoolSpec, pool: &Pool, now: LogTime) -> Option<Problem> {
    let group = pool.active_group().filter(|_| gang_timeout_ms(spec).is_none())?;
    let since = incomplete_since(group).filter(|at| at.plus_ms(GANG_TIMEOUT_MS) <= now)?;
    let (name, job, count, nodes) = (&spec.name, &group.job, group.members.len(), group.nodes);
    let text = format!(
        "pool {name} keeps {count} of {nodes} machines idle for {job}, without a time limit \
         (workload.gang_timeout: never)"
    );
    Some(Problem::of_pool(ProblemKind::LaunchGroup, name, text).since(since))
}

/// Reports the highest cost budget threshold that the pool has crossed this month. The lower ones
/// are hidden, because they are still exceeded.
fn budget_marks(fleet: &FleetState, spec: &PoolSpec, now: LogTime) -> Vec<Problem> {
    let Some(budget) = &spec.budget else { return Vec::new() };
    let (name, limit) = (&spec.name, budget.dollars_a_month);
    let spent = fleet.spent_this_month(name, now);
    let percent = (spent / limit * 100.0).floor();
    let crossed = budget.at_percent.iter().rev().filter(|mark| percent >= f64::from(**mark));
    let problem = |(place, mark): (usize, &u32)| {
        let month = now.to_timestamp().to_string();
        let month = month.get(..7).unwrap_or_default();
        let note = if fleet.has_upper_bound(name) {
            format!(" ({UPPER_BOUND_NOTE})")
        } else {
            String::new()
        };
        let text = format!(
            "pool {name} has spent {percent} % of its cost budget for {month}: ${spent:.0} of \
             ${limit:.0}{note}"
        );
        let problem = Problem::new(
            ProblemKind::Budget,
            &format!("{name}/{month}/{mark}"),
            text,
            "navarch cost",
        );
        Problem { is_hidden: place > 0, ..problem.about("pool", name) }
    };
    crossed.enumerate().map(problem).collect()
}

/// Reports a pool that has had to pause its launches. The problem lasts through further attempts,
/// until a new machine runs work.
fn pool_problem(pool: &Pool) -> Option<Problem> {
    let waste = pool.backoffs.waste.filter(|one| one.last_ms < one.until_ms)?;
    let (name, count) = (pool.name.as_str(), waste.count);
    let text = format!(
        "pool {name} is backing off: {count} times in a row, it launched machines for waiting jobs \
         and released them unused"
    );
    let problem = Problem::of_pool(ProblemKind::UnusedMachines, name, text);
    Some(problem.since(LogTime::from_ms(waste.first_ms)))
}

/// Reports the job that has failed to start most often. Once its alert has fired, the problem also
/// lasts through the next attempt.
fn job_problem(fleet: &FleetState, pool: &Pool, now: LogTime) -> Option<Problem> {
    if pool.backoffs.jobs.is_empty() {
        return None;
    }
    let name = pool.name.as_str();
    let problem = Problem::of_pool(ProblemKind::JobNotStarting, name, "");
    let is_known = is_reported(fleet, &problem.key);
    let jobs = pool.backoffs.jobs.iter().filter(|(_, one)| is_known || now.as_ms() < one.until_ms);
    let (job, backoff) = jobs.max_by_key(|(_, one)| one.failures)?;
    let separator = if backoff.reason.is_empty() { "" } else { "; the scheduler's reason: " };
    let text = format!(
        "{job} did not start on the idle nodes of pool {name}{separator}{}",
        backoff.reason
    );
    Some(Problem { text, ..problem }.since(LogTime::from_ms(backoff.since_ms)))
}

/// Reports, for each pool, the jobs that a failure has hit and that do not run again, although they should.
fn stalled_restarts(fleet: &FleetState) -> Vec<Problem> {
    let mut by_pool = BTreeMap::<&str, Vec<_>>::new();
    for claim in fleet.job_claims().filter(|claim| !claim.obstacle.is_empty()) {
        let Some(job) = &claim.job else { continue };
        let node = fleet.node(&job.node_id);
        if node
            .is_some_and(|node| fleet.mode_of(node) == Mode::Repair && !fleet.keeps_dead_jobs(node))
        {
            by_pool.entry(&job.pool).or_default().push((job, claim));
        }
    }
    let problems = by_pool.into_iter().filter_map(|(pool, all)| {
        let (job, claim) = all.iter().min_by_key(|(_, claim)| claim.since_ms)?;
        let (name, node) = (describe_job(job), &job.node_id);
        let mut text = format!(
            "{name} has not run again since the failure of node {node}: {}",
            claim.obstacle
        );
        if all.len() > 1 {
            let others =
                some_of(all.iter().map(|(one, _)| &one.id).filter(|id| **id != job.id), MAX_NAMED);
            text += &format!("; also not running again: {others}");
        }
        let next = shell_command("explain job", job.id.rsplit(' ').next()?);
        let problem =
            Problem::new(ProblemKind::JobNotStarting, &format!("{pool}/restart"), text, next);
        let problem = if pool.is_empty() { problem } else { problem.about("pool", pool) };
        let problem = Problem { failures: all.len(), ..problem };
        Some(problem.since(LogTime::from_ms(claim.since_ms)).alert_after(STALLED_RESTART_FOR))
    });
    problems.collect()
}
