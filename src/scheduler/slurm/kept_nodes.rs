//! Gets a job running again that has lost a node.
//!
//! slurmrestd cannot create a reservation before Slurm 25.05, so the spare and the job's other nodes
//! get the state `FAIL` instead, with a reason that names the job. Once the job has been requeued, it
//! is made eligible and put first in its queue, and the nodes are resumed in one request. A new leader
//! finds all of this in Slurm.
//!
//! `FAIL` keeps new jobs away as `DRAIN` does, but hides no verdict. A failed prolog or epilog changes
//! nothing on a drained node (`_drain_node` in `node_mgr.c` of slurmctld), and neither does a failed
//! check (`node-mark-offline` in mej/nhc). On a kept node, both set `DRAIN`, and Navarch leaves it so.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::{
    Slurm,
    job::{Job, Placement},
    node::{KEPT, Node, RELEASED, WAS_DOWN},
};
use crate::{KeptNodes, SchedulerError, Work};

/// How long a job is pending before it may start. Its new credential must be later, in whole seconds,
/// than the revocation of the old one. Source: `batch_requeue_fini` in `job_mgr.c` of slurmctld.
const SETTLE_MS: u64 = 1_500;
/// How long a job's requeue is expected, and how long it stays first in its queue.
const LIMIT_MS: u64 = 300_000;
/// How long nodes are kept for a job that does not finish completing.
const COMPLETING_MS: u64 = 600_000;
/// How far a job is put ahead of the others, whose priority grows with their age.
const MARGIN: i64 = 1_000;
/// The lowest `nice` value. Source: sbatch(1).
const LOWEST_NICE: i64 = -2_147_483_645;
/// The start of `navarch:nice=VALUE@TIME` in `AdminComment`, which says what to restore, and when.
const NICE_MARK: &str = " navarch:nice=";

/// Where a job is on its way through a requeue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Running,
    Completing,
    /// The job has been pending since then. `lag` is by how much the first job of its queue is ahead.
    Pending {
        since_ms: u64,
        lag: Option<i64>,
    },
}

/// What the last snapshot showed about the jobs that are starting again.
#[derive(Default)]
pub(super) struct Keeper {
    /// When Navarch requested the requeue of each dead job that has not been made eligible yet.
    requeued: BTreeMap<u64, u64>,
    /// The job for which each node is kept, and since when, in milliseconds.
    nodes: BTreeMap<String, (u64, u64)>,
    /// The nodes that were kept, and now have a drain or request that their reason does not show.
    taken: Vec<String>,
    /// The phase of each of those jobs, unless it has ended or is held.
    phases: BTreeMap<u64, Phase>,
    /// The jobs whose own `nice` value is due to be restored.
    restorable: Vec<u64>,
}

/// Splits a comment into the rest of its text, and the `nice` value and time in its mark.
fn split_mark(comment: &str) -> Option<(String, i64, u64)> {
    let (before, mark) = comment.split_once(NICE_MARK)?;
    let (mark, after) = mark.split_at(mark.find([';', ' ']).unwrap_or(mark.len()));
    let (nice, until) = mark.split_once('@')?;
    Some((format!("{before}{after}"), nice.parse().ok()?, until.parse().ok()?))
}

fn priority(job: &Job) -> i64 {
    job.priority.0.and_then(|value| i64::try_from(value).ok()).unwrap_or(0)
}

/// Returns by how much the first other pending job of a job's partitions is ahead, if it is.
fn lag(job: &Job, all: &[Job]) -> Option<i64> {
    let is_rival = |other: &&Job| {
        other.job_id != job.job_id
            && other.is("PENDING")
            && other.partition.split(',').any(|one| job.partition.split(',').any(|own| own == one))
    };
    let first = all.iter().filter(is_rival).map(priority).max()?;
    Some(first - priority(job)).filter(|lag| *lag >= 0)
}

impl Keeper {
    pub(super) fn expect_requeue(&mut self, job: &Work, now_ms: u64) {
        if let Ok(number) = job.cgroup.parse() {
            self.requeued.insert(number, now_ms);
        }
    }

    pub(super) fn observe(&mut self, nodes: &[Node], jobs: &[Job], now_ms: u64) {
        self.requeued.retain(|_, at_ms| now_ms.abs_diff(*at_ms) < LIMIT_MS);
        let kept = |node: &Node| {
            let since_ms = node.reason_changed_at.0.unwrap_or(0).saturating_mul(1_000);
            Some((node.name.clone(), (node.kept_for()?, since_ms)))
        };
        self.nodes = nodes.iter().filter_map(kept).collect();
        let taken = nodes.iter().filter(|node| node.needs_reason);
        self.taken = taken.map(|node| node.name.clone()).collect();
        let watched: BTreeSet<u64> =
            self.nodes.values().map(|(job, _)| *job).chain(self.requeued.keys().copied()).collect();
        let overdue = self.nodes.values().filter(|(_, at)| now_ms.abs_diff(*at) >= COMPLETING_MS);
        let overdue: BTreeSet<u64> = overdue.map(|(job, _)| *job).collect();
        let earlier = std::mem::take(&mut self.phases);
        self.restorable.clear();
        for job in jobs.iter().filter(|job| !matches!(job.placement(), Placement::Ended)) {
            let is_due = |(_, _, until): (_, _, u64)| !job.is("PENDING") || until <= now_ms / 1_000;
            self.restorable
                .extend(split_mark(&job.admin_comment).is_some_and(is_due).then_some(job.job_id));
            let since_ms = match earlier.get(&job.job_id) {
                Some(Phase::Pending { since_ms, .. }) => *since_ms,
                _ => now_ms,
            };
            let phase = match job.placement() {
                _ if !watched.contains(&job.job_id) => continue,
                _ if job.is("COMPLETING") && overdue.contains(&job.job_id) => continue,
                _ if job.is("COMPLETING") => Phase::Completing,
                Placement::On(_) => Phase::Running,
                _ if priority(job) == 0 || !job.is("PENDING") => continue,
                _ => Phase::Pending { since_ms, lag: lag(job, jobs) },
            };
            self.phases.insert(job.job_id, phase);
        }
    }
}

impl Slurm {
    /// Reads the nodes again, because a check or an administrator may have drained one since the snapshot, and
    /// returns those that `select` accepts as a host list.
    async fn current(
        &self,
        select: impl Fn(&Node) -> bool,
    ) -> Result<Option<String>, SchedulerError> {
        let nodes =
            self.list_nodes().await?.into_iter().filter(|node| select(node) && !node.has_request());
        let names: Vec<_> = nodes.map(|node| node.name).collect();
        Ok((!names.is_empty()).then(|| names.join(",")))
    }

    /// Keeps those of a job's nodes that are not `kept` yet.
    async fn begin_keeping(
        &self,
        KeptNodes { job, nodes }: &KeptNodes,
        kept: &[String],
    ) -> Result<(), SchedulerError> {
        let is_new = |name: &String| nodes.contains(name) && !kept.contains(name);
        let is_free =
            |node: &Node| !node.is_held() || (node.is_ours() && node.kept_for().is_none());
        for (is_down, suffix) in [(false, ""), (true, WAS_DOWN)] {
            let select =
                |node: &Node| is_new(&node.name) && is_free(node) && node.is_down() == is_down;
            let Some(list) = self.current(select).await? else { continue };
            self.change(&list, "FAIL", &format!("{KEPT}{}{suffix}", job.cgroup)).await?;
        }
        Ok(())
    }

    pub(super) async fn keep(
        &self,
        wanted: &[KeptNodes],
        kept: &[String],
    ) -> Result<(), SchedulerError> {
        for one in wanted.iter().filter(|one| one.nodes.iter().any(|name| !kept.contains(name))) {
            self.begin_keeping(one, kept).await?;
        }
        let (jobs, taken, restorable) = {
            let keeper = self.keeper.lock();
            let own = kept.iter().filter_map(|name| Some(keeper.nodes.get(name)?.0));
            let mut jobs: BTreeMap<_, _> =
                keeper.requeued.keys().map(|job| (*job, false)).collect();
            jobs.extend(own.map(|job| (job, true)));
            let jobs: Vec<_> = jobs
                .into_iter()
                .map(|(job, has_nodes)| (job, has_nodes, keeper.phases.get(&job).copied()))
                .collect();
            (jobs, keeper.taken.clone(), keeper.restorable.clone())
        };
        for name in taken {
            if let Some(node) = self.node(&name).await?.filter(|node| node.needs_reason) {
                self.drain(&node, &node.reason).await?;
            }
        }
        for (job, has_nodes, phase) in jobs {
            let is_wanted = wanted.iter().any(|one| one.job.cgroup == job.to_string());
            self.follow(job, phase, has_nodes, is_wanted).await?;
        }
        for job in restorable {
            self.restore_nice(&job.to_string()).await?;
        }
        Ok(())
    }

    /// Takes the next step for a job, and resumes its nodes once it can start or does not need them.
    async fn follow(
        &self,
        job: u64,
        phase: Option<Phase>,
        has_nodes: bool,
        is_wanted: bool,
    ) -> Result<(), SchedulerError> {
        let now_ms = self.clock.wall_ms();
        // slurmctld sets the node down before the job shows it.
        let was_just_ended = self
            .keeper
            .lock()
            .requeued
            .get(&job)
            .is_some_and(|at| now_ms.abs_diff(*at) < 10 * SETTLE_MS);
        match phase {
            Some(Phase::Running) if is_wanted || was_just_ended => return Ok(()),
            Some(Phase::Completing) => return Ok(()),
            Some(Phase::Pending { since_ms, .. }) if now_ms.abs_diff(since_ms) < SETTLE_MS => {
                return Ok(());
            }
            Some(Phase::Pending { lag, .. }) => {
                self.hurry(&job.to_string(), lag.filter(|_| has_nodes)).await?
            }
            Some(Phase::Running) | None => {}
        }
        self.keeper.lock().requeued.remove(&job);
        if has_nodes && let Some(list) = self.current(|node| node.kept_for() == Some(job)).await? {
            self.change(&list, "RESUME", RELEASED).await?;
        }
        Ok(())
    }

    /// Makes a requeued job eligible now, and lifts it over the jobs that are `lag` ahead of it.
    async fn hurry(&self, number: &str, lag: Option<i64>) -> Result<(), SchedulerError> {
        let Some(job) = self.job(number).await?.filter(|job| job.is("PENDING")) else {
            return Ok(());
        };
        // Slurm replaces a time in the past with its own current time.
        let mut fields = json!({ "begin_time": { "set": true, "infinite": false, "number": 1 } });
        if let Some(lag) = lag.filter(|_| split_mark(&job.admin_comment).is_none()) {
            let until = self.clock.wall_ms().saturating_add(LIMIT_MS) / 1_000;
            fields["nice"] = (job.nice - lag - MARGIN).max(LOWEST_NICE).into();
            fields["admin_comment"] =
                format!("{}{NICE_MARK}{}@{until}", job.admin_comment, job.nice).into();
        }
        self.api.update_job(number, &fields).await
    }

    async fn restore_nice(&self, number: &str) -> Result<(), SchedulerError> {
        match self.job(number).await?.and_then(|job| split_mark(&job.admin_comment)) {
            Some((comment, nice, _)) => {
                self.api
                    .update_job(number, &json!({ "nice": nice, "admin_comment": comment }))
                    .await
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn observe(keeper: &mut Keeper, node: Value, jobs: Value, now_ms: u64) -> Node {
        let jobs: Vec<Job> = serde_json::from_value(jobs).unwrap();
        let mut node: Node = serde_json::from_value(node).unwrap();
        node.forget_keeping();
        keeper.observe(std::slice::from_ref(&node), &jobs, now_ms);
        node
    }

    fn kept(state: &[&str]) -> Value {
        json!({ "name": "n1", "state": state, "reason": "navarch: kept for job 7", "reason_changed_at": 1 })
    }

    #[test]
    fn pending_job_is_compared_only_with_the_jobs_of_its_partitions() {
        let job = |id, priority, partition| json!({ "job_id": id, "job_state": ["PENDING"], "priority": priority, "partition": partition });
        let (mut keeper, node) = (Keeper::default(), kept(&["IDLE", "FAIL"]));
        observe(&mut keeper, node.clone(), json!([job(7, 50, "a"), job(8, 900, "b")]), 1);
        assert_eq!(keeper.phases[&7], Phase::Pending { since_ms: 1, lag: None });
        observe(&mut keeper, node.clone(), json!([job(7, 50, "a"), job(8, 80, "b,a")]), 2);
        assert_eq!(keeper.phases[&7], Phase::Pending { since_ms: 1, lag: Some(30) });
        observe(&mut keeper, node, json!([job(7, 0, "a")]), 3);
        assert!(keeper.phases.is_empty(), "a held job keeps no nodes");
    }

    #[test]
    fn node_that_an_epilog_or_a_health_check_drains_is_no_longer_kept() {
        for (state, is_kept) in [
            (&["IDLE", "COMPLETING", "FAIL"][..], true),
            (&["IDLE", "FAIL", "DRAIN"], false),
            (&["ALLOCATED", "DRAIN"], false),
        ] {
            let mut keeper = Keeper::default();
            let node = observe(&mut keeper, kept(state), json!([]), 1).describe(&[]);
            assert_eq!((keeper.nodes.len(), keeper.taken.is_empty()), (is_kept.into(), is_kept));
            assert_eq!(node.liftable.is_some_and(|one| one.is_from_check), !is_kept, "{state:?}");
            assert_eq!(node.cordoned_by_us, None);
        }
    }

    #[test]
    fn kept_node_with_a_requested_reboot_gets_an_ordinary_drain() {
        let (mut keeper, node) = (Keeper::default(), kept(&["IDLE", "FAIL", "REBOOT_REQUESTED"]));
        assert!(observe(&mut keeper, node, json!([]), 1).describe(&[]).cordoned_by_us.is_some());
        assert_eq!(keeper.taken, ["n1"]);
    }

    #[test]
    fn job_that_does_not_finish_completing_loses_its_nodes() {
        let jobs = json!([{ "job_id": 7, "job_state": ["PENDING", "COMPLETING"], "nodes": "n1" }]);
        for (now_ms, phase) in [(COMPLETING_MS, Some(Phase::Completing)), (2 * COMPLETING_MS, None)]
        {
            let mut keeper = Keeper::default();
            observe(&mut keeper, kept(&["IDLE", "FAIL"]), jobs.clone(), now_ms);
            assert_eq!(keeper.phases.get(&7).copied(), phase);
        }
    }

    #[test]
    fn mark_is_removed_from_a_comment_that_has_grown_since() {
        let found = split_mark("a fault navarch:nice=-5@99; another");
        assert_eq!(found, Some(("a fault; another".to_owned(), -5, 99)));
        assert_eq!(split_mark("a navarch:nice=x@1"), None);
    }
}
