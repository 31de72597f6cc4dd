//! Detects pending work that more machines would not help. Work that stays pending despite idle
//! nodes needs something that Navarch cannot see, such as a quota or a volume in another zone.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use navarch_proto::fleet::JobBackoff;
use navarch_util::doubled_ms;

use crate::{PoolWork, SchedulerNode, WaitingWork, fit::Fit, unit::units};

/// How long a job that stayed pending despite idle nodes is excluded from autoscaling demand after
/// the pool's last idle node is gone. This time doubles with each recurrence, as does the time that
/// the scheduler is given to start the job.
const FIRST_PAUSE_MS: u64 = 30 * 60_000;
/// How often the time for which an unschedulable job is excluded from autoscaling demand may
/// double. This caps the time at 16 hours.
const MAX_DOUBLINGS: u32 = 5;

/// Tracks one pool's idle nodes and pending jobs, to find jobs that stay pending despite idle
/// nodes.
#[derive(Debug, Default)]
pub struct IdleCheck {
    /// The time at which each idle node became idle, by node name.
    idle_since_ms: BTreeMap<String, u64>,
    jobs: HashMap<String, Observation>,
}

#[derive(Debug, Default)]
struct Observation {
    first_seen_ms: u64,
    count: u32,
    /// The time since which the pool has had enough idle nodes for the job.
    enough_idle_since_ms: Option<u64>,
    /// The last time that the job stayed pending although the pool had enough idle nodes.
    backoff: JobBackoff,
    is_excluded: bool,
}

/// A pending job that may fit the pool. It combines all pending work with the same ID.
#[derive(Default)]
struct Candidate<'a> {
    work: Vec<&'a WaitingWork>,
    count: u32,
    /// The number of idle nodes that the work needs in order to start.
    nodes: u32,
    is_certain: bool,
}

impl IdleCheck {
    /// Continues with the [`Self::backoffs`] of an earlier check.
    pub fn resume(backoffs: &BTreeMap<String, JobBackoff>, now_ms: u64) -> Self {
        let job = |backoff: &JobBackoff| Observation {
            first_seen_ms: backoff.since_ms,
            is_excluded: now_ms < backoff.until_ms,
            backoff: backoff.clone(),
            ..Observation::default()
        };
        let jobs = backoffs.iter().map(|(id, backoff)| (id.clone(), job(backoff))).collect();
        Self { jobs, ..Self::default() }
    }

    /// Returns the last backoff of each pending job that has had one, by job ID.
    pub fn backoffs(&self) -> BTreeMap<&String, &JobBackoff> {
        self.jobs
            .iter()
            .map(|(id, job)| (id, &job.backoff))
            .filter(|(_, one)| one.failures > 0)
            .collect()
    }

    /// Returns the scheduler's pending reason for each job that stayed pending despite idle nodes,
    /// by job ID.
    pub fn unplaceable(&self) -> BTreeMap<String, String> {
        let excluded = self.jobs.iter().filter(|(_, job)| job.is_excluded);
        excluded.map(|(id, job)| (id.clone(), job.backoff.reason.clone())).collect()
    }

    /// Returns whether a node has been idle at least since `at_ms`.
    pub fn has_idle_since(&self, at_ms: u64) -> bool {
        self.idle_since_ms.values().any(|since_ms| *since_ms <= at_ms)
    }

    /// Restarts the timers of how long nodes have been idle. Call this after a gap in polling the
    /// scheduler.
    pub fn interrupt(&mut self) {
        self.idle_since_ms.clear();
        self.jobs.values_mut().for_each(|job| job.enough_idle_since_ms = None);
    }

    /// Records one snapshot. `idle` are the pool's ready and schedulable nodes without work, and
    /// `pool` must list no work as unplaceable.
    ///
    /// Returns the number of idle nodes that the waiting jobs cannot use although a new machine
    /// would fit, for example because an operator has tainted them.
    pub fn observe(
        &mut self,
        pool: &PoolWork<'_>,
        idle: &[&SchedulerNode],
        waiting: &[WaitingWork],
        placement_time: Duration,
        now_ms: u64,
    ) -> u32 {
        let since = |name: &String| self.idle_since_ms.get(name).copied().unwrap_or(now_ms);
        self.idle_since_ms = idle.iter().map(|one| (one.name.clone(), since(&one.name))).collect();
        let candidates = candidates(pool, waiting);
        self.track(&candidates, now_ms);
        let counted: Vec<_> =
            candidates.iter().filter(|(id, _)| !self.jobs[**id].is_excluded).collect();
        // An idle node counts as available to a pending job if it became idle after the job
        // appeared, even if the job does not fit. The node may have been launched for that job, and
        // launching more like it would not help.
        let is_usable = |node: &SchedulerNode, (id, job): &(&&str, &Candidate<'_>)| {
            !job.is_certain
                || self.idle_since_ms[&node.name] > self.jobs[**id].first_seen_ms
                || job.work.iter().any(|work| pool.fits_node(work, node))
        };
        let usable: Vec<u64> = idle
            .iter()
            .filter(|node| counted.is_empty() || counted.iter().any(|job| is_usable(node, job)))
            .map(|node| self.idle_since_ms[&node.name])
            .collect();
        let count = u32::try_from(usable.len()).unwrap_or(u32::MAX);
        let obstructed = u32::try_from(idle.len() - usable.len()).unwrap_or(u32::MAX);
        // Pending jobs are considered unschedulable only if enough nodes are idle for the largest
        // one. Until then, the scheduler may be reserving the idle nodes for that job.
        let is_collecting = |job: &Candidate<'_>| count < job.nodes && job.nodes <= pool.max_nodes;
        let is_conclusive = count > 0 && !counted.iter().any(|(_, job)| is_collecting(job));
        let last_idle_ms = usable.into_iter().max().filter(|_| is_conclusive);
        let placement_ms = u64::try_from(placement_time.as_millis()).unwrap_or(u64::MAX);
        for (id, candidate) in &candidates {
            if let Some(job) = self.jobs.get_mut(*id) {
                let idle_ms = last_idle_ms.filter(|_| candidate.nodes <= count);
                job.update_exclusion(candidate, idle_ms, placement_ms, now_ms);
            }
        }
        obstructed
    }

    /// Starts tracking new jobs, and stops tracking jobs that are gone or have partly started.
    fn track(&mut self, candidates: &HashMap<&str, Candidate<'_>>, now_ms: u64) {
        self.jobs.retain(|id, job| {
            candidates.get(id.as_str()).is_some_and(|current| current.count >= job.count)
        });
        for (id, candidate) in candidates {
            let new = || Observation { first_seen_ms: now_ms, ..Observation::default() };
            self.jobs.entry((*id).to_owned()).or_insert_with(new).count = candidate.count;
        }
    }
}

impl Observation {
    /// Starts, extends or ends the job's exclusion from demand. `idle_ms` is the time since which
    /// the pool has had enough idle nodes, or `None` if it has too few.
    fn update_exclusion(
        &mut self,
        job: &Candidate<'_>,
        idle_ms: Option<u64>,
        placement_ms: u64,
        now_ms: u64,
    ) {
        let idle_ms = idle_ms.filter(|_| !job.work.iter().any(|work| work.is_delayed));
        self.enough_idle_since_ms =
            idle_ms.map(|ms| self.enough_idle_since_ms.unwrap_or(now_ms).max(ms));
        let doubled = |ms: u64, times: u32| doubled_ms(ms, times.min(MAX_DOUBLINGS));
        let failures = self.backoff.failures;
        let is_overdue = self
            .enough_idle_since_ms
            .is_some_and(|since| since.saturating_add(doubled(placement_ms, failures)) <= now_ms);
        if self.is_excluded && idle_ms.is_some() {
            self.backoff.until_ms = now_ms + doubled(FIRST_PAUSE_MS, failures.saturating_sub(1));
        } else if !self.is_excluded && is_overdue {
            self.backoff = JobBackoff {
                since_ms: now_ms,
                until_ms: now_ms + doubled(FIRST_PAUSE_MS, failures),
                failures: failures.saturating_add(1),
                reason: job.work.first().map(|work| work.reason.clone()).unwrap_or_default(),
            };
        }
        self.is_excluded = now_ms < self.backoff.until_ms;
    }
}

fn candidates<'a>(
    pool: &PoolWork<'_>,
    waiting: &'a [WaitingWork],
) -> HashMap<&'a str, Candidate<'a>> {
    let mut all: HashMap<&str, Candidate<'_>> = HashMap::with_capacity(waiting.len());
    for unit in units(waiting) {
        let offer = unit.offer(pool);
        if unit.is_deferred(pool, &offer) {
            continue;
        }
        // A gang may need more than `max_nodes`, because it can also wait for another pool.
        let nodes =
            if unit.size().is_some() { offer.nodes } else { offer.nodes.min(pool.max_nodes) };
        for (&work, fit) in unit.parts.iter().zip(&offer.fits) {
            if matches!(fit, Fit::Yes(_) | Fit::Unknown) {
                let job = all.entry(&work.id).or_default();
                job.nodes = job.nodes.max(nodes).max(1);
                job.is_certain |= fit.placement().is_some();
                job.count = job.count.saturating_add(work.count);
                job.work.push(work);
            }
        }
    }
    all
}
