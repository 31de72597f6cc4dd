//! Assigns pending work to pools.

use std::collections::BTreeMap;

use navarch_proto::fleet::WaitingGang;

use crate::{
    PoolWork, Quota, Snapshot, WaitingWork,
    fit::{Fit, Placement},
    packing::Packing,
    unit::{Offer, Unit, units},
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
    /// The fewest machines that one of them needs.
    pub least_nodes: Option<u32>,
    /// The jobs that need several of the pool's machines at once, in the scheduler's order. Those
    /// above [`PoolWork::gang_limit`] are listed, but are not part of `nodes`.
    pub gangs: Vec<WaitingGang>,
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
    /// The index of the job's unit.
    unit: usize,
    /// Whether the job is part of a gang that no single pool can hold.
    is_split: bool,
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

    /// Returns a quota that is too small for all parts of a gang together. Charges nothing.
    fn exceeded_by(&self, unit: &Unit<'a>) -> Option<&'a str> {
        unit.size()?;
        let mut trial = Self(self.0.clone());
        unit.parts.iter().copied().find_map(|part| trial.take(part).1)
    }
}

/// Returns the number of machines that each pool needs for the pending work.
///
/// A job is assigned to an idle or booting machine of any pool, or else to the first pool that is
/// below its maximum size. If that pool cannot launch machines, the job also counts for the next
/// pool, until one of those pools has a machine for it. Work that exceeds the capacity of all pools
/// counts for the first pool that it fits.
pub fn demands(snapshot: &Snapshot, pools: &[PoolWork<'_>]) -> Vec<Demand> {
    let mut units = units(&snapshot.waiting);
    units.sort_by_key(|unit| unit.first().not_for_machines.is_some());
    let mut plan = Plan {
        pools,
        demands: vec![Demand::default(); pools.len()],
        packings: vec![Packing::default(); pools.len()],
        shares: vec![vec![0; units.len()]; pools.len()],
        taken: QuotaUsage::default(),
    };
    let mut jobs: Vec<Job> =
        units.iter().enumerate().flat_map(|(at, unit)| plan.jobs_of(at, unit)).collect();
    // Large jobs are placed first, because that packs the nodes more tightly.
    jobs.sort_by_cached_key(|job| job.options.first().map(|(_, placement)| placement.per_node()));
    plan.place_all(&mut jobs);
    for (demand, shares) in plan.demands.iter_mut().zip(plan.shares) {
        let all = units.iter().map(Unit::first).zip(shares);
        let mut gangs: Vec<_> = all.filter(|(_, nodes)| *nodes > 1).collect();
        gangs.sort_by_key(|(work, _)| work.rank);
        let gang = |(work, nodes): (&WaitingWork, u32)| WaitingGang { job: work.id.clone(), nodes };
        demand.gangs = gangs.into_iter().map(gang).collect();
    }
    plan.demands
}

/// The assignments so far. Each list has one element for each pool.
struct Plan<'a> {
    pools: &'a [PoolWork<'a>],
    demands: Vec<Demand>,
    packings: Vec<Packing>,
    /// How many of the pool's machines each unit needs at once.
    shares: Vec<Vec<u32>>,
    taken: QuotaUsage<'a>,
}

impl<'a> Plan<'a> {
    fn place_all(&mut self, jobs: &mut [Job]) {
        let pools = self.pools;
        for job in &mut *jobs {
            for option in &job.options {
                job.left -= self.place(job, option, pools[option.0].present_nodes);
            }
        }
        for job in &mut *jobs {
            let mut doubled = 0;
            for option in &job.options {
                let pool = &pools[option.0];
                let placed = self.place(job, option, pool.free_nodes);
                match pool.is_stalled {
                    true => doubled = doubled.max(placed),
                    false => job.left -= placed,
                }
            }
            job.left = job.left.saturating_sub(doubled);
        }
        for job in &*jobs {
            if let Some(first) = job.options.first() {
                self.place(job, first, u32::MAX);
            }
        }
    }

    /// Places what is left of a job within `limit` nodes of a pool. Returns the number placed.
    fn place(&mut self, job: &Job, (at, placement): &(usize, Placement), limit: u32) -> u32 {
        let placed = self.packings[*at].place(placement, job.left, limit);
        let (demand, share) = (&mut self.demands[*at], &mut self.shares[*at][job.unit]);
        let added = self.packings[*at].nodes - demand.nodes;
        demand.jobs = demand.jobs.saturating_add(placed);
        demand.nodes += added;
        let own = (placed > 0).then_some(placement.nodes);
        demand.least_nodes = demand.least_nodes.into_iter().chain(own).min();
        if job.is_split {
            *share = share.saturating_add(added).min(self.pools[*at].max_nodes);
        } else if placed > 0 {
            *share = placement.nodes.max(*share);
        }
        placed
    }

    /// Returns what must be placed for a unit, and records the work that does not count.
    fn jobs_of(&mut self, index: usize, unit: &Unit<'a>) -> Vec<Job> {
        let pools = self.pools;
        let mut offers: Vec<Offer> = pools.iter().map(|pool| unit.offer(pool)).collect();
        let size = unit.size().unwrap_or(0);
        let holds_all = |(offer, pool): (&Offer, &PoolWork<'_>)| {
            offer.nodes <= pool.max_nodes
                && offer.held.iter().copied().fold(0, u32::saturating_add) >= size
        };
        let homes: Vec<bool> = offers.iter().zip(pools).map(holds_all).collect();
        let is_split = !homes.contains(&true);
        let is_possible = !is_split || obstacle(unit, pools, &offers).is_none();
        for (at, (offer, pool)) in offers.iter_mut().zip(pools).enumerate() {
            if !is_split && !homes[at] {
                refuse(offer, "a pool that can hold the whole job");
            } else if is_possible && unit.is_deferred(pool, offer) {
                let nodes = offer.nodes.min(pool.max_nodes);
                self.shares[at][index] = nodes;
                refuse(offer, &format!("the next attempt to launch {nodes} machines together"));
            }
        }
        if let Some(why) = obstacle(unit, pools, &offers) {
            let why = if is_possible { "another pool's next attempt".to_owned() } else { why };
            self.exclude_gang(unit, &offers, &why);
            return Vec::new();
        }
        if let Some(quota) = self.taken.exceeded_by(unit) {
            self.exclude_gang(unit, &offers, quota);
            return Vec::new();
        }
        let (mut jobs, mut held) = (Vec::new(), vec![0; unit.parts.len()]);
        if size > 1 && !is_split {
            let options: Vec<_> =
                offers.iter().enumerate().filter_map(|(at, one)| Some((at, whole(one)?))).collect();
            // A gang that fits on one machine may share it, so its Pods are placed separately.
            if let Some((at, _)) = options.first().filter(|(_, placement)| placement.nodes > 1) {
                held.clone_from(&offers[*at].held);
                jobs.push(Job { unit: index, is_split, left: 1, options });
                for part in &unit.parts {
                    self.taken.take(part);
                }
            }
        }
        for (at, part) in unit.parts.iter().enumerate().filter(|(at, one)| one.count > held[*at]) {
            let fits = offers.iter().map(|offer| offer.fits[at].clone()).collect();
            jobs.extend(self.classify(index, part, fits).map(|job| Job {
                left: job.left.saturating_sub(held[at]),
                is_split,
                ..job
            }));
        }
        jobs
    }

    /// Lists a gang once in each pool that it selects, with that pool's own reason if it has one.
    fn exclude_gang(&mut self, unit: &Unit<'_>, offers: &[Offer], why: &str) {
        for ((offer, pool), demand) in offers.iter().zip(self.pools).zip(&mut self.demands) {
            match offer.fits.iter().max() {
                Some(Fit::No(own)) => demand.exclude(pool, unit.first(), 1, own),
                Some(Fit::Yes(_) | Fit::Unknown) => demand.exclude(pool, unit.first(), 1, why),
                Some(Fit::Elsewhere(_)) | None => {}
            }
        }
    }

    /// Returns the pending work with its possible placements if it fits a pool. If it fits none,
    /// records the reason and returns `None`.
    fn classify(&mut self, unit: usize, work: &'a WaitingWork, fits: Vec<Fit>) -> Option<Job> {
        let (pools, demands) = (self.pools, &mut self.demands);
        match fits.iter().max()? {
            Fit::Yes(_) => {
                let option =
                    |(at, fit)| if let Fit::Yes(one) = fit { Some((at, one)) } else { None };
                let options: Vec<_> = fits.into_iter().enumerate().filter_map(option).collect();
                let (left, quota) = self.taken.take(work);
                if let (Some(quota), Some((at, _))) = (quota, options.first()) {
                    demands[*at].exclude(&pools[*at], work, work.count - left, quota);
                }
                return Some(Job { unit, is_split: false, left, options });
            }
            Fit::Unknown => {
                let jobs = work.gang.and_then(|gang| gang.size).map_or(work.count, |_| 1);
                for at in (0..pools.len()).filter(|at| fits[*at] == Fit::Unknown) {
                    demands[at].unknown_fit = demands[at].unknown_fit.saturating_add(jobs);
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
}

fn refuse(offer: &mut Offer, why: &str) {
    for fit in offer.fits.iter_mut().filter(|fit| fit.placement().is_some()) {
        *fit = Fit::No(why.to_owned());
    }
}

/// Returns the placement of a gang as one job that has its machines to itself.
fn whole(offer: &Offer) -> Option<Placement> {
    let capacity = offer.fits.iter().find_map(Fit::placement)?.capacity.clone();
    Some(Placement {
        nodes: offer.nodes,
        request: capacity.clone(),
        capacity,
        spread: BTreeMap::new(),
    })
}

/// Returns what a gang waits for if it could not start even with every pool at `max_nodes`.
fn obstacle(unit: &Unit<'_>, pools: &[PoolWork<'_>], offers: &[Offer]) -> Option<String> {
    let size = unit.size()?;
    let mut parts: Vec<usize> = (0..unit.parts.len()).collect();
    let fits = |at: usize| offers.iter().map(move |offer| &offer.fits[at]);
    parts.sort_by_key(|at| fits(*at).find_map(Fit::placement).map(Placement::per_node));
    let mut packings = vec![Packing::default(); pools.len()];
    let (mut room, mut refusal) = (0_u32, None);
    for at in parts {
        let mut left = unit.parts[at].count;
        for ((fit, pool), packing) in fits(at).zip(pools).zip(&mut packings) {
            match fit {
                Fit::Yes(placement) => left -= packing.place(placement, left, pool.max_nodes),
                Fit::Unknown => left = 0,
                Fit::No(_) | Fit::Elsewhere(_) => {}
            }
        }
        match fits(at).max()? {
            // These Pods may run on nodes that belong to no pool.
            Fit::Elsewhere(_) => left = 0,
            Fit::No(why) => refusal = Some(why),
            Fit::Yes(_) | Fit::Unknown => {}
        }
        room = room.saturating_add(unit.parts[at].count - left);
    }
    let members = if unit.first().partitions.is_empty() { "Pods" } else { "components" };
    let too_large =
        || format!("room for a gang of {size} {members}, but only {room} fit within max_nodes");
    (room < size).then(|| refusal.cloned().unwrap_or_else(too_large))
}
