//! Assigns pending work to pools.

use std::collections::BTreeMap;

use crate::{
    PoolWork, Quota, Snapshot, WaitingWork,
    fit::{Fit, Placement},
    packing::Packing,
};

/// The maximum number of pending jobs that are named as excluded from a pool's demand.
const MAX_LISTED_JOBS: usize = 10;

/// The machines that a pool needs for pending jobs, and the jobs that more machines would not help.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Demand {
    /// The number of machines that the pending work needs, in addition to the busy ones.
    pub nodes: u32,
    /// The number of jobs that are waiting for machines.
    pub jobs: u32,
    /// The number of pending jobs that may or may not fit the pool's machines, which is unknown
    /// until one of them has joined the scheduler.
    pub unknown_fit: u32,
    /// The number of jobs that more machines would not help, by what they wait for.
    pub others: BTreeMap<String, u32>,
    /// Explanations for the first few pending jobs that more machines would not help. Jobs that do
    /// not fit the pool come first.
    pub not_counted: Vec<String>,
    /// A message about a job that matches no pool, if there is one.
    pub unserved: Option<String>,
}

impl Demand {
    /// Records that `count` pending jobs are waiting for something other than machines.
    fn exclude(&mut self, pool: &PoolWork<'_>, work: &WaitingWork, count: u32, why: &str) {
        let others = self.others.entry(why.to_owned()).or_default();
        *others = others.saturating_add(count);
        if self.not_counted.len() < MAX_LISTED_JOBS {
            let reason = pool.unplaceable.get(&work.id).unwrap_or(&work.reason);
            let mut text = format!("{} is waiting for {why}", work.id);
            if !reason.is_empty() && reason != why {
                text += &format!("; the scheduler's reason: {reason}");
            }
            self.not_counted.push(text);
        }
    }
}

/// Pending work that fits at least one pool.
struct Job {
    left: u32,
    /// The index of each pool that the job fits, and how the job occupies that pool's nodes.
    options: Vec<(usize, Placement)>,
}

/// The amount of each quota used by the jobs counted as demand so far. Jobs that fit no pool use no
/// quota, because the scheduler starts other jobs ahead of them.
#[derive(Default)]
struct QuotaUsage<'a>(BTreeMap<&'a str, u64>);

impl<'a> QuotaUsage<'a> {
    /// Charges pending jobs to their quotas, such as licenses. Returns how many jobs the quotas
    /// allow, and the name of the quota that blocks the rest.
    fn take(&mut self, work: &'a WaitingWork) -> (u32, Option<&'a str>) {
        let allowed = |quota: &'a Quota| {
            let taken = self.0.get(quota.name.as_str()).copied().unwrap_or(0);
            let jobs = quota.free.saturating_sub(taken).checked_div(quota.per_job)?;
            Some((u32::try_from(jobs).ok()?, quota.name.as_str()))
        };
        let limit = work.quotas.iter().filter_map(allowed).min();
        let (count, name) = limit.filter(|(count, _)| *count < work.count).unzip();
        let count = count.unwrap_or(work.count);
        for quota in &work.quotas {
            let taken = self.0.entry(&quota.name).or_default();
            *taken = taken.saturating_add(quota.per_job.saturating_mul(count.into()));
        }
        (count, name)
    }
}

/// Returns the number of machines that each pool needs for the pending work.
///
/// A job is assigned to an idle or booting machine of any pool, or else to the first pool that is
/// below its maximum size. If that pool cannot launch machines, the job also counts for the next
/// pool, until one of those pools has a machine for it. Work that exceeds the capacity of all pools
/// counts for the first pool that it fits.
pub fn demands(snapshot: &Snapshot, pools: &[PoolWork<'_>]) -> Vec<Demand> {
    let mut demands = vec![Demand::default(); pools.len()];
    let (fitting, others): (Vec<_>, Vec<_>) =
        snapshot.waiting.iter().partition(|work| work.not_for_machines.is_none());
    let (all, mut taken) = (fitting.into_iter().chain(others), QuotaUsage::default());
    let mut jobs: Vec<Job> =
        all.filter_map(|work| classify(work, pools, &mut taken, &mut demands)).collect();
    // Large jobs are placed first, because that packs the nodes more tightly.
    jobs.sort_by_cached_key(|job| job.options.first().map(|(_, placement)| placement.per_node()));
    let mut packings = vec![Packing::default(); pools.len()];
    let mut place = |(at, placement): &(usize, Placement), count: u32, limit: u32| {
        let placed = if count > 0 { packings[*at].place(placement, count, limit) } else { 0 };
        demands[*at].jobs = demands[*at].jobs.saturating_add(placed);
        demands[*at].nodes = packings[*at].nodes;
        placed
    };
    for job in &mut jobs {
        for option in &job.options {
            job.left -= place(option, job.left, pools[option.0].present_nodes);
        }
    }
    for job in &mut jobs {
        let mut doubled = 0;
        for option in &job.options {
            let pool = &pools[option.0];
            let placed = place(option, job.left, pool.free_nodes);
            match pool.is_stalled {
                true => doubled = doubled.max(placed),
                false => job.left -= placed,
            }
        }
        job.left = job.left.saturating_sub(doubled);
    }
    for job in &jobs {
        if let Some(first) = job.options.first() {
            place(first, job.left, u32::MAX);
        }
    }
    demands
}

/// Returns the pending work with its possible placements if it fits a pool. If it fits none,
/// records the reason in `demands` and returns `None`.
fn classify<'a>(
    work: &'a WaitingWork,
    pools: &[PoolWork<'_>],
    taken: &mut QuotaUsage<'a>,
    demands: &mut [Demand],
) -> Option<Job> {
    let mut fits: Vec<Fit> = pools.iter().map(|pool| pool.fit(work)).collect();
    limit_gang(work, pools, &mut fits);
    match fits.iter().max()? {
        Fit::Yes(_) => {
            let option = |(at, fit)| if let Fit::Yes(one) = fit { Some((at, one)) } else { None };
            let options: Vec<_> = fits.into_iter().enumerate().filter_map(option).collect();
            let (left, quota) = taken.take(work);
            if let (Some(quota), Some((at, _))) = (quota, options.first()) {
                demands[*at].exclude(&pools[*at], work, work.count - left, quota);
            }
            return Some(Job { left, options });
        }
        Fit::Unknown => {
            for at in (0..pools.len()).filter(|at| fits[*at] == Fit::Unknown) {
                demands[at].unknown_fit = demands[at].unknown_fit.saturating_add(work.count);
                if !pools[at].is_stalled {
                    break;
                }
            }
        }
        Fit::No(_) => {
            for ((fit, pool), demand) in fits.iter().zip(pools).zip(demands) {
                if let Fit::No(why) = fit {
                    demand.exclude(pool, work, work.count, why);
                }
            }
        }
        Fit::Elsewhere(_) if work.not_for_machines.is_some() => {}
        Fit::Elsewhere(_) => {
            for (fit, demand) in fits.iter().zip(demands) {
                if let (Fit::Elsewhere(why), None) = (fit, &demand.unserved) {
                    demand.unserved = Some(format!("{} is waiting for {why}", work.id));
                }
            }
        }
    }
    None
}

/// Marks a gang-scheduled job as not fitting if it could not start even with every eligible pool at
/// `max_nodes`.
fn limit_gang(work: &WaitingWork, pools: &[PoolWork<'_>], fits: &mut [Fit]) {
    let Some(size) = work.gang.and_then(|gang| gang.size) else { return };
    let room = |(fit, pool): (&Fit, &PoolWork<'_>)| match fit {
        Fit::Yes(placement) => placement.per_node().saturating_mul(pool.max_nodes),
        Fit::Unknown => u32::MAX,
        Fit::No(_) | Fit::Elsewhere(_) => 0,
    };
    let (size, room) =
        (size.min(work.count), fits.iter().zip(pools).map(room).fold(0, u32::saturating_add));
    for fit in fits.iter_mut().filter(|fit| size > room && matches!(fit, Fit::Yes(_))) {
        *fit = Fit::No(format!(
            "room for a gang of {size} Pods, but only {room} fit within max_nodes"
        ));
    }
}
