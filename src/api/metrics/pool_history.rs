//! How pools were within the last day, as this replica saw it. After a restart it begins anew: gaps stay gaps.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use navarch_fleet::Pool;

use crate::call::Api;

/// Samples of a day, and how far apart they are.
pub(crate) const SAMPLES: usize = 288;
const EVERY: Duration = Duration::from_mins(5);

/// A pool at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) target: u32,
    pub(crate) size: u32,
    /// Mean use of its GPUs in percent; none: nobody told.
    pub(crate) busy: Option<u8>,
}

/// The samples of each pool, the newest last.
#[derive(Debug, Default)]
pub(crate) struct Day(Mutex<BTreeMap<String, VecDeque<Sample>>>);

impl Day {
    /// The last day of a pool up to now: as many places as samples, those without one first.
    pub(crate) fn of(&self, api: &Api, pool: &str) -> Vec<Option<Sample>> {
        let now = api.store.view().fleet.pool(pool).map(|pool| sample(api, pool));
        let pools = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = pools.get(pool).into_iter().flatten().copied().chain(now).map(Some);
        let mut known: Vec<_> = known.collect();
        known.drain(..known.len().saturating_sub(SAMPLES));
        let missing = std::iter::repeat_n(None, SAMPLES - known.len());
        missing.chain(known).collect()
    }

    /// Takes samples, for ever.
    pub(crate) async fn run(&self, api: &Api) {
        loop {
            self.take(api);
            api.clock().sleep(EVERY).await;
        }
    }

    fn take(&self, api: &Api) {
        let fleet = api.store.view().fleet;
        api.gpu_figures.forget_gone(&fleet);
        let mut pools = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        pools.retain(|name, _| fleet.pool(name).is_some());
        for pool in fleet.pools() {
            let sample = sample(api, pool);
            let samples = pools.entry(pool.name.to_string()).or_default();
            if samples.len() == SAMPLES {
                samples.pop_front();
            }
            samples.push_back(sample);
        }
    }
}

fn sample(api: &Api, pool: &Pool) -> Sample {
    let name = pool.name.as_str();
    let size = api.store.view().fleet.pool_counts(name).size();
    Sample { target: pool.target, size, busy: busy(api, name) }
}

/// The mean use of a pool's GPUs now, in percent.
pub(crate) fn busy(api: &Api, pool: &str) -> Option<u8> {
    let fleet = api.store.view().fleet;
    let told = fleet
        .nodes_in_pool(pool)
        .filter(|node| !node.is_gone())
        .filter_map(|node| api.liveness.last_seen(&fleet, node.number)?.utilization);
    let (sum, count) =
        told.fold((0_u64, 0_u64), |(sum, count), one| (sum + u64::from(one), count + 1));
    u8::try_from(sum.checked_div(count)?).ok()
}
