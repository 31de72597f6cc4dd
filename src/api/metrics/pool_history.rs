//! Pool history for the last 24 hours, sampled by this replica. The history is kept in memory and
//! is lost on restart.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use navarch_fleet::Pool;

use crate::call::Api;

/// The number of samples per day.
pub(crate) const SAMPLES: usize = 288;
const INTERVAL: Duration = Duration::from_mins(5);

/// A pool's target, size and utilization at one point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) target: u32,
    pub(crate) size: u32,
    /// Mean GPU utilization in percent, or `None` if no node reported it.
    pub(crate) busy: Option<u8>,
}

/// The samples of each pool, oldest first.
#[derive(Debug, Default)]
pub(crate) struct PoolHistory(Mutex<BTreeMap<String, VecDeque<Sample>>>);

impl PoolHistory {
    /// Returns a pool's last day, ending with a current sample. The result always has `SAMPLES`
    /// slots and is padded with `None` at the start.
    pub(crate) fn of(&self, api: &Api, pool: &str) -> Vec<Option<Sample>> {
        let now = api.store.view().fleet.pool(pool).map(|pool| sample(api, pool));
        let pools = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = pools.get(pool).into_iter().flatten().copied().chain(now).map(Some);
        let mut known: Vec<_> = known.collect();
        known.drain(..known.len().saturating_sub(SAMPLES));
        let missing = std::iter::repeat_n(None, SAMPLES - known.len());
        missing.chain(known).collect()
    }

    /// Samples all pools periodically. Never returns.
    pub(crate) async fn run(&self, api: &Api) {
        loop {
            self.take(api);
            api.clock().sleep(INTERVAL).await;
        }
    }

    fn take(&self, api: &Api) {
        let fleet = api.store.view().fleet;
        api.gpu_metrics_cache.forget_gone(&fleet);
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

/// Returns the current mean GPU utilization of a pool, in percent.
pub(crate) fn busy(api: &Api, pool: &str) -> Option<u8> {
    let fleet = api.store.view().fleet;
    let reported = fleet
        .nodes_in_pool(pool)
        .filter(|node| !node.is_gone())
        .filter_map(|node| api.liveness.last_seen(&fleet, node.number)?.utilization);
    let (sum, count) =
        reported.fold((0_u64, 0_u64), |(sum, count), one| (sum + u64::from(one), count + 1));
    u8::try_from(sum.checked_div(count)?).ok()
}
