//! Keeps a spare for the job that has lost a node, until that job can use it.
//!
//! The spare is active in the fleet at once. Only its uncordon in the scheduler waits, so a new leader
//! reaches the same decision from the fleet state and its first poll.

use std::collections::BTreeSet;

use navarch_fleet::{FleetState, Liveness, LogTime, Mode, Node, SchedulingState};
use navarch_scheduler::{KeptNodes, Scheduler, SchedulerNode, Work};
use navarch_store::leader::{LeaderSession, Report};

use super::evictions::Planner;

/// How long after a fault or a loss nodes are kept at most. Slurm and Kubernetes end the jobs of a
/// node five minutes after it has stopped responding.
const KEEP_MS: u64 = 600_000;
/// How long after a node's loss its scheduler may still take it to be responding. Slurm pings a node
/// after a third of `SlurmdTimeout`.
const UNNOTICED_MS: u64 = 180_000;

/// A node that the scheduler is about to be allowed to use.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub(super) node: &'a Node,
    pub(super) seen: &'a SchedulerNode,
}

/// A job that is about to be evicted from a failed node.
struct Claim<'a> {
    job: &'a Work,
    node: &'a Node,
    /// Whether the job has certainly stopped, so that its other nodes are kept too.
    is_certain: bool,
}

fn claim<'a>(planner: &Planner<'a>, node: &'a Node) -> Option<Claim<'a>> {
    let Planner { fleet, view, now, .. } = *planner;
    let seen = view.node(node.id.as_str()).filter(|seen| !seen.work.is_empty())?;
    let (since, jobs, is_certain) = match &node.liveness {
        Liveness::Lost(loss) if seen.is_responding && loss.at.plus_ms(UNNOTICED_MS) <= now => {
            return None;
        }
        Liveness::Lost(loss) => (loss.at, seen.work.iter().collect(), !seen.is_responding),
        // The scheduler can notice a dead machine first, and that already activates the spare.
        Liveness::Beating
            if !seen.is_responding
                && let Some(unusable) = node.unusable() =>
        {
            (LogTime::from_ms(unusable.since_ms), seen.work.iter().collect(), false)
        }
        Liveness::Beating => {
            let since = fleet.stopping_faults(node).next()?.first_seen;
            fleet.evicts_dead_work_at(node, now).filter(|at| *at < since.plus_ms(KEEP_MS))?;
            (since, planner.dead_jobs(node, seen, &view.job_gpus(fleet, node, seen)), true)
        }
    };
    let jobs = jobs
        .into_iter()
        .filter(|job| job.can_use_spare && !job.is_movable && !job.is_stuck(now.as_ms()));
    let (job, until) = (jobs.max_by_key(|job| job.gpus)?, since.plus_ms(KEEP_MS));
    (now < until && fleet.may_repair_now(node, now)).then_some(Claim { job, node, is_certain })
}

/// Returns whether `spare` can be the spare that was activated for `failed`. With shared spares, the
/// two have changed pools.
fn covers(fleet: &FleetState, spare: &Node, failed: &Node) -> bool {
    let Some((own, other)) = spare.pool.as_ref().zip(failed.pool.as_ref()) else { return false };
    fleet.pool_spec(own.as_str()).is_some_and(|spec| {
        spec.spares_from == other.as_str()
            || (own == other && (spec.spares > 0 || !spec.spares_from.is_empty()))
    })
}

fn is_usable(fleet: &FleetState, node: &Node) -> bool {
    node.scheduling_state == SchedulingState::Active
        && fleet.mode_of(node) == Mode::Repair
        && !node.is_lost()
}

fn plan<'a>(planner: &Planner<'a>, mut free: Vec<Candidate<'a>>) -> Vec<KeptNodes> {
    let Planner { fleet, view, .. } = *planner;
    let listed = || {
        let all = view.indexes.keys().filter_map(|id| fleet.node(id).zip(view.node(id)));
        all.filter(|(node, _)| is_usable(fleet, node)).map(|(node, seen)| Candidate { node, seen })
    };
    let nodes = view.indexes.keys().filter_map(|id| fleet.node(id));
    let claims: Vec<_> = nodes.filter_map(|node| claim(planner, node)).collect();
    if claims.is_empty() {
        return Vec::new();
    }
    free.extend(listed().filter(|one| one.seen.kept_for.is_some()));
    free.retain(|one| {
        is_usable(fleet, one.node)
            && one.seen.work.is_empty()
            && !view.opened.contains(one.node.id.as_str())
    });
    let mut wanted = Vec::new();
    for Claim { job, node, is_certain } in claims {
        let fitting = free.iter().enumerate().filter(|(_, one)| {
            covers(fleet, one.node, node)
                && one.seen.kept_for.as_ref().is_none_or(|kept| *kept == job.cgroup)
        });
        let rank = |one: &Candidate<'_>| {
            (one.seen.kept_for.is_none(), one.node.nearest_domain() != node.nearest_domain())
        };
        let Some((at, _)) = fitting.min_by_key(|(_, one)| rank(one)) else { continue };
        let others = listed().filter(|one| {
            is_certain
                && one.seen.cordoned_by_us.is_none()
                && one.seen.work.iter().any(|other| other.cgroup == job.cgroup)
        });
        let nodes = others.chain([free.remove(at)]).map(|one| one.seen.name.clone()).collect();
        wanted.push(KeptNodes { job: job.clone(), nodes });
    }
    wanted
}

/// Keeps some of the `released` nodes for jobs, and returns the names of all nodes that are kept.
pub(super) async fn keep<'a>(
    leader: &LeaderSession,
    planner: &Planner<'a>,
    scheduler: &dyn Scheduler,
    released: Vec<Candidate<'a>>,
    report: &mut Report,
) -> BTreeSet<String> {
    let (wanted, view) = (plan(planner, released), planner.view);
    let own = view.indexes.keys().filter_map(|id| view.node(id));
    let kept: Vec<_> =
        own.filter(|seen| seen.kept_for.is_some()).map(|seen| seen.name.clone()).collect();
    if leader.check_lease().is_ok()
        && let Err(why) = scheduler.keep_for_jobs(&wanted, &kept).await
    {
        report.fail(format!("cannot keep {} nodes for a job that has lost one: {why}", view.name));
        return BTreeSet::new();
    }
    wanted.into_iter().flat_map(|one| one.nodes).collect()
}
