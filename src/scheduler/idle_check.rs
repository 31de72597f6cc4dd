//! Detects pending work that more machines would not help. Work that stays pending despite idle
//! nodes needs something that Navarch cannot see, such as a quota or a volume in another zone.

use std::{collections::BTreeMap, time::Duration};

use crate::{Gang, PoolWork, SchedulerNode, WaitingWork, fit::Fit};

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
    jobs: BTreeMap<String, Observation>,
}

#[derive(Debug, Default)]
struct Observation {
    first_seen_ms: u64,
    count: u32,
    /// The time since which the pool has had enough idle nodes for the job.
    enough_idle_since_ms: Option<u64>,
    /// How many times the job stayed pending although the pool had enough idle nodes.
    failures: u32,
    /// The time until which the job is excluded from demand, and the scheduler's pending reason.
    pause: Option<(u64, String)>,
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
    /// Returns the scheduler's pending reason for each job that stayed pending despite idle nodes,
    /// by job ID.
    pub fn unplaceable(&self) -> BTreeMap<String, String> {
        let paused = self.jobs.iter().filter_map(|(id, job)| Some((id, &job.pause.as_ref()?.1)));
        paused.map(|(id, reason)| (id.clone(), reason.clone())).collect()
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
            candidates.iter().filter(|(id, _)| self.jobs[**id].pause.is_none()).collect();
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
        let is_conclusive = count > 0 && counted.iter().all(|(_, job)| job.nodes <= count);
        let last_idle_ms = usable.into_iter().max().filter(|_| is_conclusive);
        let placement_ms = u64::try_from(placement_time.as_millis()).unwrap_or(u64::MAX);
        for (id, candidate) in &candidates {
            if let Some(job) = self.jobs.get_mut(*id) {
                job.update_exclusion(candidate, last_idle_ms, placement_ms, now_ms);
            }
        }
        obstructed
    }

    /// Starts tracking new jobs, and stops tracking jobs that are gone or have partly started.
    fn track(&mut self, candidates: &BTreeMap<&str, Candidate<'_>>, now_ms: u64) {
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
        let doubled = |ms: u64, times: u32| ms.saturating_mul(1 << times.min(MAX_DOUBLINGS));
        let is_overdue = self.enough_idle_since_ms.is_some_and(|since| {
            since.saturating_add(doubled(placement_ms, self.failures)) <= now_ms
        });
        match &mut self.pause {
            Some((until_ms, _)) if idle_ms.is_some() => {
                *until_ms = now_ms + doubled(FIRST_PAUSE_MS, self.failures - 1);
            }
            Some((until_ms, _)) if *until_ms <= now_ms => self.pause = None,
            None if is_overdue => {
                let reason = job.work.first().map(|work| work.reason.clone()).unwrap_or_default();
                self.pause = Some((now_ms + doubled(FIRST_PAUSE_MS, self.failures), reason));
                self.failures += 1;
            }
            _ => {}
        }
    }
}

fn candidates<'a>(
    pool: &PoolWork<'_>,
    waiting: &'a [WaitingWork],
) -> BTreeMap<&'a str, Candidate<'a>> {
    let mut all: BTreeMap<&str, Candidate<'_>> = BTreeMap::new();
    for work in waiting {
        let placement = match pool.fit(work) {
            Fit::Yes(placement) => Some(placement),
            Fit::Unknown => None,
            Fit::No(_) | Fit::Elsewhere(_) => continue,
        };
        let job = all.entry(&work.id).or_default();
        job.nodes = match (&placement, work.gang) {
            (None, _) => job.nodes.max(1),
            (Some(one), None) => job.nodes.max(one.nodes),
            (Some(one), Some(Gang { size })) => {
                let members = work.count.min(size.unwrap_or(u32::MAX));
                let nodes = job.nodes.saturating_add(members.div_ceil(one.per_node()));
                // A gang-scheduled job of known size may need more than this pool's `max_nodes`,
                // because it can also be waiting for nodes in another pool.
                if size.is_some() { nodes } else { nodes.min(pool.max_nodes) }
            }
        };
        job.is_certain |= placement.is_some();
        job.count = job.count.saturating_add(work.count);
        job.work.push(work);
    }
    all
}
