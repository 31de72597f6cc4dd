//! Chooses the nodes of the jobs' claims: the spares that are kept for a job that has lost nodes, and those
//! that a job asks for by name.
//!
//! A kept spare is active in the fleet at once. Only its uncordon in the scheduler waits.

use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{FleetState, Mode, Node, SchedulingState};
use navarch_proto::{
    api::JobRecord,
    fleet::{JobClaim, job_claim::Basis},
};
use navarch_scheduler::{KeptNodes, SchedulerNode, Work};

use super::{
    evictions::Planner,
    fates::{Fate, Fates},
    restarts::{Claims, KEEP_MS, Round, safeguard},
};

/// A node that the scheduler is about to be allowed to use.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub(super) node: &'a Node,
    pub(super) seen: &'a SchedulerNode,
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

/// Returns whether the job is about to start again, and Navarch may help it to.
fn is_due(planner: &mut Planner<'_>, claim: &JobClaim, fate: Fate<'_>) -> bool {
    let Planner { fleet, view, now, .. } = *planner;
    let Some(node) = claim.job.as_ref().and_then(|job| fleet.node(&job.node_id)) else {
        return false;
    };
    let may_repair = || fleet.may_repair_now(node, now);
    now.as_ms() < claim.until_ms
        && match (fate, view.node(node.id.as_str())) {
            // Kubernetes does not wait for a Pod that cannot exit.
            (Fate::Running(pod), _) if !claim.owner.is_empty() && pod.is_stuck(now.as_ms()) => {
                false
            }
            (Fate::Running(job), Some(seen))
                if claim.basis() == Basis::StoppedGpu && job.stuck_at_ms.is_none() =>
            {
                let dead = planner.dead_jobs(node, seen, &view.job_gpus(fleet, node, seen), true);
                fleet.evicts_dead_work_at(node, now).is_some_and(|at| at.as_ms() < claim.until_ms)
                    && dead.iter().any(|one| one.id == job.id)
                    && may_repair()
            }
            (Fate::Running(_), _) => may_repair(),
            (Fate::Ended(_), _) => {
                claim.basis() < Basis::Down || safeguard(planner, node).is_none()
            }
            // A breaker does not stop this, because it ends nothing.
            (Fate::Waiting(_), _) => {
                fleet.mode_of(node) == Mode::Repair && fleet.pause_of_node(node).is_none()
            }
            (Fate::Again(_) | Fate::Unknown, _) => false,
        }
}

/// The nodes that the claims of one poll can get.
struct Stock<'a> {
    fleet: &'a FleetState,
    /// The usable nodes that are kept, or that Navarch is about to uncordon.
    held: Vec<Candidate<'a>>,
    /// The usable nodes of each job, by its number.
    busy: BTreeMap<&'a str, Vec<Candidate<'a>>>,
    /// The IDs of the failed nodes that have had their spare.
    covered: BTreeSet<String>,
}

impl<'a> Stock<'a> {
    /// Takes the nodes that a claim has had before.
    fn take_own(&mut self, claim: &JobClaim) -> Vec<Candidate<'a>> {
        let own: BTreeSet<&str> = claim.node_ids.iter().map(String::as_str).collect();
        self.held.extract_if(.., |one| own.contains(one.node.id.as_str())).collect()
    }

    /// Adds a spare for each further node that the job has lost, and then its other nodes.
    fn add(&mut self, claim: &mut JobClaim, nodes: &mut Vec<Candidate<'a>>) {
        for index in claim.spares as usize..claim.failed_node_ids.len() {
            let Some(failed) = self.fleet.node(&claim.failed_node_ids[index]) else { continue };
            let fitting = self.held.iter().enumerate().filter(|(_, one)| {
                covers(self.fleet, one.node, failed)
                    && one.seen.work.is_empty()
                    && one.seen.kept_for.as_ref().is_none_or(|kept| *kept == claim.number)
            });
            let rank = |one: &Candidate<'_>| {
                (one.seen.kept_for.is_none(), one.node.nearest_domain() != failed.nearest_domain())
            };
            let Some((at, _)) = fitting.min_by_key(|(_, one)| rank(one)) else { continue };
            if self.covered.insert(failed.id.to_string()) {
                nodes.push(self.held.remove(at));
                claim.failed_node_ids.swap(index, claim.spares as usize);
                claim.spares += 1;
            }
        }
        // A job that is only silent may still be working.
        if !nodes.is_empty() && claim.basis() >= Basis::Unreachable {
            let known: BTreeSet<_> = nodes.iter().map(|one| &one.seen.name).collect();
            let is_other = |one: &&Candidate<'a>| {
                one.seen.cordoned_by_us.is_none()
                    && one.seen.is_responding
                    && !known.contains(&one.seen.name)
            };
            let own = self.busy.get(claim.number.as_str()).into_iter().flatten();
            let others: Vec<_> = own.filter(is_other).copied().collect();
            nodes.splice(0..0, others);
        }
    }
}

/// Enters the nodes in the claims, and returns what the scheduler has to keep. The job with the most GPUs
/// chooses first.
fn plan<'a>(
    planner: &mut Planner<'a>,
    claims: &mut Claims,
    fates: &Fates<'_>,
    mut held: Vec<Candidate<'a>>,
) -> Vec<KeptNodes> {
    let Planner { fleet, view, .. } = *planner;
    if claims.is_empty() {
        return Vec::new();
    }
    let listed = view.matched(fleet).map(|(node, seen)| Candidate { node, seen });
    held.extend(listed.clone().filter(|one| one.seen.kept_for.is_some()));
    held.retain(|one| is_usable(fleet, one.node) && !view.opened.contains(one.node.id.as_str()));
    let mut busy = BTreeMap::<&str, Vec<_>>::new();
    for one in listed.filter(|one| is_usable(fleet, one.node)) {
        one.seen.work.iter().for_each(|job| busy.entry(&job.cgroup).or_default().push(one));
    }
    let covered =
        claims.values().flat_map(|one| one.failed_node_ids.iter().take(one.spares as usize));
    let mut stock = Stock { fleet, held, busy, covered: covered.cloned().collect() };
    let mut all: Vec<_> = claims.values_mut().map(|claim| (stock.take_own(claim), claim)).collect();
    all.sort_by_key(|(_, claim)| std::cmp::Reverse(claim.gpus));
    let mut wanted = Vec::new();
    for (mut nodes, claim) in all {
        let job = claim.job.clone().unwrap_or_default();
        let fate = fates.of(claim, &job);
        let is_due = is_due(planner, claim, fate);
        if is_due && claim.can_use_spare {
            stock.add(claim, &mut nodes);
        }
        // The scheduler keeps its nodes until it has handed them over.
        nodes.retain(|one| is_due || one.seen.kept_for.is_some());
        claim.node_ids = nodes.iter().map(|one| one.node.id.to_string()).collect();
        claim.node_ids.sort_unstable();
        if is_due && (!nodes.is_empty() || !matches!(fate, Fate::Running(_))) {
            let job = Work { id: job.id, cgroup: claim.number.clone(), ..Work::default() };
            wanted.push(KeptNodes {
                job,
                nodes: nodes.iter().map(|one| one.seen.name.clone()).collect(),
            });
        }
    }
    wanted
}

/// Keeps some of the `released` nodes for the claims, and returns the names of all nodes that are kept.
pub(super) async fn keep<'a>(
    round: &mut Round<'a, '_>,
    claims: &mut Claims,
    fates: &Fates<'_>,
    released: Vec<Candidate<'a>>,
) -> BTreeSet<String> {
    let (wanted, view) = (plan(round.planner, claims, fates, released), round.planner.view);
    let own = view.indexes.keys().filter_map(|id| view.node(id));
    let kept: Vec<_> =
        own.filter(|seen| seen.kept_for.is_some()).map(|seen| seen.name.clone()).collect();
    if round.leader.check_lease().is_ok()
        && let Err(why) = round.scheduler.keep_for_jobs(&wanted, &kept).await
    {
        round
            .report
            .fail(format!("cannot keep {} nodes for a job that has lost one: {why}", view.name));
        return BTreeSet::new();
    }
    wanted.into_iter().flat_map(|one| one.nodes).collect()
}

/// Adds a claim for each waiting job that names a spare. It covers all nodes that the job names, so that
/// none of them becomes the next spare.
pub(super) fn add_named(planner: &Planner<'_>, before: &Claims, claims: &mut Claims) {
    let Planner { fleet, view, now, .. } = *planner;
    let mut naming =
        view.snapshot.waiting.iter().filter(|work| !work.named_nodes.is_empty()).peekable();
    if naming.peek().is_none() {
        return;
    }
    let by_name: BTreeMap<_, _> =
        view.matched(fleet).map(|(node, seen)| (&seen.name, node)).collect();
    for work in naming {
        let nodes: Vec<_> = work.named_nodes.iter().filter_map(|name| by_name.get(name)).collect();
        let known = before.get(&work.id).filter(|claim| claim.basis() == Basis::Named);
        let spare = nodes.iter().find(|node| node.spare_since.is_some());
        let record = |node: &Node| JobRecord {
            id: work.id.clone(),
            pool: node.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
            ..JobRecord::default()
        };
        let Some(job) =
            known.and_then(|claim| claim.job.clone()).or_else(|| spare.map(|node| record(node)))
        else {
            continue;
        };
        let until_ms =
            known.map(|claim| claim.until_ms).filter(|ms| now.as_ms() + KEEP_MS / 2 < *ms);
        claims.entry(work.id.clone()).or_insert_with(|| JobClaim {
            job: Some(job),
            basis: Basis::Named.into(),
            until_ms: until_ms.unwrap_or(now.as_ms() + KEEP_MS),
            node_ids: nodes.iter().map(|node| node.id.to_string()).collect(),
            ..JobClaim::default()
        });
    }
}
