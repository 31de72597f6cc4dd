//! Gets a job running again that has lost a node.
//!
//! slurmrestd cannot create a reservation before Slurm 25.05, so the spare and the job's other nodes
//! get the state `FAIL` instead, with a reason that names the job. Once the job has been requeued, it
//! is made eligible and put first in its queue, and the nodes are resumed. A new leader
//! finds all of this in Slurm.
//!
//! `FAIL` keeps new jobs away as `DRAIN` does, but hides no verdict. A failed prolog or epilog changes
//! nothing on a drained node (`_drain_node` in `node_mgr.c` of slurmctld), and neither does a failed
//! check (`node-mark-offline` in mej/nhc). On a kept node, both set `DRAIN`, and Navarch leaves it so.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::json;

use super::{
    Slurm,
    job::{Job, Placement},
    node::{KEPT, Node, RELEASED, WAS_DOWN},
};
use crate::{KeptNodes, SchedulerError};

/// How long a job is pending before it may start. Its new credential must be later, in whole seconds,
/// than the revocation of the old one. Source: `batch_requeue_fini` in `job_mgr.c` of slurmctld.
const SETTLE_MS: u64 = 1_500;
/// How long a job stays first in its queue. Other jobs may have taken its nodes, and have to finish.
const LIMIT_MS: u64 = 24 * 3_600_000;
/// How long nodes are kept for a job that does not finish completing.
const COMPLETING_MS: u64 = 600_000;
/// How far a job is put ahead of the others, whose priority grows with their age.
const MARGIN: i64 = 1_000;
/// The lowest `nice` value. Source: sbatch(1).
const LOWEST_NICE: i64 = -2_147_483_645;
/// The start of `navarch:nice=VALUE@TIME` in `AdminComment`, which says what to restore, and when.
const NICE_MARK: &str = " navarch:nice=";

/// The most bytes of names in one URL. Proxies stop at 8 KB, and slurmrestd before 26.05.7 rejects a URL
/// that arrives in two reads (`_on_url`).
const MAX_LIST_BYTES: usize = 4_000;

/// Where a job is on its way through a requeue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Running,
    Completing,
    /// The job has crashed, and awaits its requeue.
    Failed,
    /// The job has been pending since then. `lag` is by how much the first job of its queue is ahead.
    Pending {
        since_ms: u64,
        lag: Option<i64>,
    },
}

/// What the last snapshot showed about the jobs that are starting again.
#[derive(Default)]
pub(super) struct Keeper {
    pub(super) jobs: Arc<[Job]>,
    /// When the snapshot was taken, in milliseconds.
    at_ms: u64,
    /// How far each of those jobs has come.
    progress: BTreeMap<u64, Progress>,
    /// The job for which each node is kept, and since when, in milliseconds.
    nodes: BTreeMap<String, (u64, u64)>,
    /// The nodes that were kept, and now have a drain or request that their reason does not show.
    taken: Vec<String>,
}

#[derive(Clone, Copy, Default)]
struct Progress {
    /// Whether another job requeues it, which has to find a node.
    needs_free_node: bool,
    /// When it was first seen pending again.
    pending_ms: Option<u64>,
    is_eligible: bool,
}

/// Joins names into host lists that fit into a URL.
fn batches(names: impl Iterator<Item = String>) -> Vec<String> {
    let (mut lists, mut bytes) = (Vec::<String>::new(), 0);
    for name in names {
        // A comma takes three bytes.
        bytes += name.len() + 3;
        match lists.last_mut().filter(|_| bytes <= MAX_LIST_BYTES) {
            Some(list) => *list += &format!(",{name}"),
            None => {
                bytes = name.len();
                lists.push(name);
            }
        }
    }
    lists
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
    pub(super) fn needs_free_node(&mut self, job: u64) {
        self.progress.entry(job).or_default().needs_free_node = true;
    }

    pub(super) fn observe(&mut self, nodes: &[Node], jobs: &Arc<[Job]>, now_ms: u64) {
        let kept = |node: &Node| {
            let since_ms = node.reason_changed_at.0.unwrap_or(0).saturating_mul(1_000);
            Some((node.name.clone(), (node.kept_for()?, since_ms)))
        };
        self.nodes = nodes.iter().filter_map(kept).collect();
        let taken = nodes.iter().filter(|node| node.needs_reason);
        self.taken = taken.map(|node| node.name.clone()).collect();
        (self.jobs, self.at_ms) = (Arc::clone(jobs), now_ms);
    }

    /// Returns a job's phase, unless no node should be kept for it.
    fn phase(&mut self, number: u64) -> Option<Phase> {
        let job = self.jobs.iter().find(|job| job.job_id == number)?;
        let is_overdue =
            |(own, at): &(u64, u64)| *own == number && self.at_ms.abs_diff(*at) >= COMPLETING_MS;
        let progress = self.progress.entry(number).or_default();
        Some(match job.placement() {
            _ if job.is("FAILED") => (!progress.needs_free_node).then_some(Phase::Failed)?,
            _ if job.is("COMPLETING") => {
                (!self.nodes.values().any(is_overdue)).then_some(Phase::Completing)?
            }
            Placement::On(_) => {
                *progress = Progress::default();
                Phase::Running
            }
            _ if priority(job) == 0 || !job.is("PENDING") => return None,
            _ => {
                let since_ms = *progress.pending_ms.get_or_insert(self.at_ms);
                Phase::Pending { since_ms, lag: lag(job, &self.jobs) }
            }
        })
    }

    /// Returns the jobs whose own `nice` value is due to be restored.
    fn restorable(&self) -> Vec<u64> {
        let is_due = |job: &&Job| {
            let mark = split_mark(&job.admin_comment);
            mark.is_some_and(|(_, _, until)| !job.is("PENDING") || until <= self.at_ms / 1_000)
                && !matches!(job.placement(), Placement::Ended)
        };
        self.jobs.iter().filter(is_due).map(|job| job.job_id).collect()
    }
}

impl Slurm {
    /// Gives the nodes that `select` accepts a state and a reason. They are read again, because a check or an
    /// administrator may have drained one since the snapshot.
    async fn change_all(
        &self,
        select: impl Fn(&Node) -> bool,
        state: &str,
        reason: &str,
    ) -> Result<(), SchedulerError> {
        let nodes =
            self.list_nodes().await?.into_iter().filter(|node| select(node) && !node.has_request());
        let lists = batches(nodes.map(|node| node.name));
        for list in lists {
            self.change(&list, state, reason).await?;
        }
        Ok(())
    }

    /// Keeps the `new` nodes for a job.
    async fn begin_keeping(
        &self,
        job: &str,
        new: &BTreeSet<&String>,
    ) -> Result<(), SchedulerError> {
        let is_free =
            |node: &Node| !node.is_held() || (node.is_ours() && node.kept_for().is_none());
        for (is_down, suffix) in [(false, ""), (true, WAS_DOWN)] {
            let select = |node: &Node| {
                new.contains(&node.name) && is_free(node) && node.is_down() == is_down
            };
            self.change_all(select, "FAIL", &format!("{KEPT}{job}{suffix}")).await?;
        }
        Ok(())
    }

    pub(super) async fn keep(
        &self,
        wanted: &[KeptNodes],
        kept: &[String],
    ) -> Result<(), SchedulerError> {
        let kept: BTreeSet<&String> = kept.iter().collect();
        for KeptNodes { job, nodes } in wanted {
            let new: BTreeSet<_> = nodes.iter().filter(|name| !kept.contains(name)).collect();
            if !new.is_empty() {
                self.begin_keeping(&job.cgroup, &new).await?;
            }
        }
        let wanted: BTreeSet<u64> =
            wanted.iter().filter_map(|one| one.job.cgroup.parse().ok()).collect();
        let (with_nodes, taken, restorable) = {
            let mut keeper = self.keeper.lock();
            let own = kept.iter().filter_map(|name| Some(keeper.nodes.get(*name)?.0));
            let with_nodes: BTreeSet<u64> = own.collect();
            keeper.progress.retain(|job, _| wanted.contains(job) || with_nodes.contains(job));
            (with_nodes, keeper.taken.clone(), keeper.restorable())
        };
        for name in taken {
            if let Some(node) = self.node(&name).await?.filter(|node| node.needs_reason) {
                self.drain(&node, &node.reason).await?;
            }
        }
        for job in wanted.union(&with_nodes) {
            self.follow(*job, with_nodes.contains(job), wanted.contains(job)).await?;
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
        has_nodes: bool,
        is_wanted: bool,
    ) -> Result<(), SchedulerError> {
        let (phase, progress) = {
            let mut keeper = self.keeper.lock();
            (keeper.phase(job), keeper.progress.get(&job).copied().unwrap_or_default())
        };
        match phase {
            Some(Phase::Running | Phase::Failed) if is_wanted => return Ok(()),
            Some(Phase::Completing) => return Ok(()),
            Some(Phase::Pending { since_ms, lag }) if has_nodes || !progress.is_eligible => {
                self.restore_dependents(job).await;
                if self.clock.wall_ms().abs_diff(since_ms) < SETTLE_MS {
                    return Ok(());
                }
                self.hurry(&job.to_string(), lag).await?;
                self.keeper.lock().progress.entry(job).or_default().is_eligible = true;
            }
            _ => {}
        }
        if has_nodes {
            self.change_all(|node| node.kept_for() == Some(job), "RESUME", RELEASED).await?;
        }
        Ok(())
    }

    /// Has the jobs wait again whose dependency the crash of a requeued job has settled.
    async fn restore_dependents(&self, number: u64) {
        let jobs = Arc::clone(&self.keeper.lock().jobs);
        let Some(job) = jobs.iter().find(|job| job.job_id == number) else { return };
        let settled = self.dependents.lock().settled(job, &jobs);
        for (dependent, dependency) in settled {
            let fields = json!({ "dependency": dependency });
            // The dependent may have started since, which must not keep the nodes from the job.
            if let Err(error) = self.api.update_job(&dependent.to_string(), &fields).await {
                tracing::warn!(job = dependent, dependency, %error, "cannot set a job's dependency again");
            }
        }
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
        keeper.observe(std::slice::from_ref(&node), &jobs.into(), now_ms);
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
        assert_eq!(keeper.phase(7), Some(Phase::Pending { since_ms: 1, lag: None }));
        observe(&mut keeper, node.clone(), json!([job(7, 50, "a"), job(8, 80, "b,a")]), 2);
        assert_eq!(keeper.phase(7), Some(Phase::Pending { since_ms: 1, lag: Some(30) }));
        observe(&mut keeper, node, json!([job(7, 0, "a")]), 3);
        assert_eq!(keeper.phase(7), None, "a held job keeps no nodes");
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
            assert_eq!(keeper.phase(7), phase);
        }
    }

    #[test]
    fn names_of_two_thousand_nodes_are_sent_in_urls_that_a_proxy_accepts() {
        let names: Vec<_> =
            (0..2_000).map(|number| format!("gpu-rack-17-slot-{number:07}")).collect();
        let lists = batches(names.iter().cloned());
        assert!(lists.iter().all(|list| list.replace(',', "%2C").len() <= MAX_LIST_BYTES));
        assert_eq!((lists.len(), lists.join(",")), (14, names.join(",")));
    }

    #[test]
    fn mark_is_removed_from_a_comment_that_has_grown_since() {
        let found = split_mark("a fault navarch:nice=-5@99; another");
        assert_eq!(found, Some(("a fault; another".to_owned(), -5, 99)));
        assert_eq!(split_mark("a navarch:nice=x@1"), None);
    }
}
