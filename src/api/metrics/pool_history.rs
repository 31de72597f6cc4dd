//! Pool history for the last 24 hours, sampled by this replica. The history is kept in memory and
//! is lost on restart.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use navarch_fleet::{FleetState, Pool};
use navarch_store::{FleetStore, liveness::Liveness};

use super::gpu_metrics::GpuMetricsCache;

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
    /// Returns a pool's samples of the last 24 hours, ending with a current sample. The result
    /// always has `SAMPLES` slots and is padded with `None` at the start.
    pub(crate) fn of(
        &self,
        fleet: &FleetState,
        liveness: &Liveness,
        pool: &str,
    ) -> Vec<Option<Sample>> {
        let now = fleet.pool(pool).map(|pool| sample(fleet, liveness, pool));
        let pools = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = pools.get(pool).into_iter().flatten().copied().chain(now).map(Some);
        let mut known: Vec<_> = known.collect();
        known.drain(..known.len().saturating_sub(SAMPLES));
        let missing = std::iter::repeat_n(None, SAMPLES - known.len());
        missing.chain(known).collect()
    }

    /// Periodically samples all pools and evicts deleted nodes from `gpus`. Never returns.
    pub(crate) async fn run(
        &self,
        store: &FleetStore,
        liveness: &Liveness,
        gpus: &GpuMetricsCache,
    ) {
        loop {
            self.take(&store.view().fleet, liveness, gpus);
            store.clock().sleep(INTERVAL).await;
        }
    }

    fn take(&self, fleet: &FleetState, liveness: &Liveness, gpus: &GpuMetricsCache) {
        gpus.forget_gone(fleet);
        let mut pools = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        pools.retain(|name, _| fleet.pool(name).is_some());
        for pool in fleet.pools() {
            let sample = sample(fleet, liveness, pool);
            let samples = pools.entry(pool.name.to_string()).or_default();
            if samples.len() == SAMPLES {
                samples.pop_front();
            }
            samples.push_back(sample);
        }
    }
}

fn sample(fleet: &FleetState, liveness: &Liveness, pool: &Pool) -> Sample {
    let name = pool.name.as_str();
    let size = fleet.pool_counts(name).size();
    Sample { target: pool.target, size, busy: mean_utilization(fleet, liveness, name) }
}

/// Returns the current mean GPU utilization of a pool, in percent.
pub(crate) fn mean_utilization(fleet: &FleetState, liveness: &Liveness, pool: &str) -> Option<u8> {
    let reported = fleet
        .nodes_in_pool(pool)
        .filter(|node| !node.is_gone())
        .filter_map(|node| liveness.last_seen(fleet, node.number)?.utilization);
    let (sum, count) =
        reported.fold((0_u64, 0_u64), |(sum, count), one| (sum + u64::from(one), count + 1));
    u8::try_from(sum.checked_div(count)?).ok()
}
