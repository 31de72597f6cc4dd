//! Each pool's size, target and GPU utilization for the last 24 hours, sampled by this replica. It
//! is not replicated, but is saved in the data directory. A missing or damaged file only empties
//! the web UI's charts.

use std::{collections::BTreeMap, fs, io, path::Path, sync::Arc, time::Duration};

use navarch_fleet::{FleetState, LogTime, Node, Pool};
use navarch_host::{Mutex, MutexGuard, Spawner};
use navarch_store::{FleetStore, liveness::Liveness};
use serde::{Deserialize, Serialize};

use super::gpu_metrics::GpuMetricsCache;

/// The number of samples per day.
pub(crate) const SAMPLES: usize = 288;
const INTERVAL_MS: u64 = 300_000;
const FILE: &str = "pool-history.json";

/// The samples of each pool, keyed by the number of sampling intervals since the Unix epoch.
type Samples = BTreeMap<String, BTreeMap<u64, Sample>>;

/// A pool's target, size and utilization at one point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) target: u32,
    pub(crate) size: u32,
    /// Mean GPU utilization in percent, or `None` if no node reported it.
    pub(crate) busy: Option<u8>,
}

#[derive(Debug, Default)]
pub(crate) struct PoolHistory(Mutex<Samples>);

impl PoolHistory {
    /// Returns a pool's samples of the last 24 hours, ending with a current sample. A sample is
    /// `None` if this replica was not running at that time.
    pub(crate) fn of(
        &self,
        store: &FleetStore,
        liveness: &Liveness,
        pool: &str,
    ) -> Vec<Option<Sample>> {
        let (fleet, current) = (store.view().fleet, store.clock().wall_ms() / INTERVAL_MS);
        let time = store.log_time();
        let now = fleet.pool(pool).map(|pool| sample(&fleet, liveness, pool, time));
        let pools = self.lock();
        let earlier = |ago| pools.get(pool)?.get(&current.checked_sub(ago)?).copied();
        (1..SAMPLES as u64).rev().map(earlier).chain([now]).collect()
    }

    /// Periodically samples all pools and evicts deleted nodes from `gpus`. Never returns.
    pub(crate) async fn run(
        &self,
        store: &FleetStore,
        liveness: &Liveness,
        gpus: &GpuMetricsCache,
        data_dir: Option<&Path>,
        spawner: &Arc<dyn Spawner>,
    ) {
        let file =
            data_dir.filter(|directory| directory.is_dir()).map(|directory| directory.join(FILE));
        *self.lock() = file.as_deref().map(load).unwrap_or_default();
        loop {
            store
                .clock()
                .sleep(Duration::from_millis(INTERVAL_MS - store.clock().wall_ms() % INTERVAL_MS))
                .await;
            gpus.forget_gone(&store.view().fleet);
            let (now, interval) = (store.log_time(), store.clock().wall_ms() / INTERVAL_MS);
            let samples = self.take(&store.view().fleet, liveness, now, interval);
            if let Some(file) = file.clone().filter(|_| !samples.is_empty())
                && let Ok(saved) = spawner.on_thread("pool-history", move || save(&file, &samples))
                && let Ok(Err(error)) = saved.await
            {
                tracing::warn!(%error, "cannot save the history for the web UI's charts");
            }
        }
    }

    fn take(&self, fleet: &FleetState, liveness: &Liveness, now: LogTime, current: u64) -> Samples {
        let mut pools = self.lock();
        for pool in fleet.pools() {
            pools
                .entry(pool.name.to_string())
                .or_default()
                .insert(current, sample(fleet, liveness, pool, now));
        }
        pools.retain(|_, samples| {
            samples.retain(|interval, _| interval.abs_diff(current) < SAMPLES as u64);
            !samples.is_empty()
        });
        pools.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Samples> {
        self.0.lock()
    }
}

fn load(file: &Path) -> Samples {
    serde_json::from_slice(&fs::read(file).unwrap_or_default()).unwrap_or_default()
}

fn save(file: &Path, samples: &Samples) -> io::Result<()> {
    use std::{io::Write as _, os::unix::fs::OpenOptionsExt as _};

    let staged = file.with_added_extension("new");
    fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&staged)?
        .write_all(&serde_json::to_vec(samples)?)?;
    fs::rename(staged, file)
}

fn sample(fleet: &FleetState, liveness: &Liveness, pool: &Pool, now: LogTime) -> Sample {
    let name = pool.name.as_str();
    let (size, target) = fleet.pool_size(pool);
    Sample { target, size, busy: mean_utilization(fleet, liveness, name, now) }
}

/// Returns a node's GPU utilization in percent, unless its last heartbeat is too old to trust.
pub(crate) fn utilization(
    fleet: &FleetState,
    liveness: &Liveness,
    node: &Node,
    now: LogTime,
) -> Option<u8> {
    let seen = liveness.last_seen(fleet, node.number)?;
    let is_outdated = node.is_gone() || node.is_lost() || liveness.is_overdue(fleet, node, now);
    seen.utilization.filter(|_| !is_outdated)
}

/// Returns the current mean GPU utilization of a pool, in percent.
pub(crate) fn mean_utilization(
    fleet: &FleetState,
    liveness: &Liveness,
    pool: &str,
    now: LogTime,
) -> Option<u8> {
    let reported =
        fleet.nodes_in_pool(pool).filter_map(|node| utilization(fleet, liveness, node, now));
    let (sum, count) =
        reported.fold((0_u64, 0_u64), |(sum, count), one| (sum + u64::from(one), count + 1));
    u8::try_from(sum.checked_div(count)?).ok()
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::{GpuMetrics, NodeMetrics, RegisterNodeRequest},
        fleet::{RegisterNode, proposal::Kind},
    };
    use navarch_store::{
        Author,
        testing::{TestGroup, propose},
    };

    use super::*;

    #[test]
    fn gpu_utilization_is_unknown_for_a_node_that_stopped_sending_heartbeats() {
        let (store, _) = TestGroup::new().leading(1);
        let request = RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() };
        let register = RegisterNode { request: Some(request), ..RegisterNode::default() };
        propose(&store, Kind::RegisterNode(register), &Author::caller("agent")).unwrap();
        let (fleet, liveness) = (store.view().fleet, Liveness::default());
        let (node, now) = (fleet.node("n").unwrap(), fleet.log_time().plus_ms(1));
        let gpu = GpuMetrics { utilization_percent: 50.0, ..GpuMetrics::default() };
        let metrics = NodeMetrics { gpu_metrics: vec![gpu], ..NodeMetrics::default() };
        liveness.record_heartbeat(node.number, now.as_ms(), Some(&metrics), 10_000);
        assert_eq!(utilization(&fleet, &liveness, node, now), Some(50));
        assert_eq!(utilization(&fleet, &liveness, node, now.plus_ms(3_600_000)), None);
    }

    #[test]
    fn pool_size_history_survives_a_restart_and_expires_after_a_day() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        let samples = Samples::from([(
            "a".to_owned(),
            [(1_000, Sample { target: 2, size: 1, busy: None })].into(),
        )]);
        save(&file, &samples).unwrap();
        let restarted = PoolHistory(Mutex::new(load(&file)));
        let take = |interval| {
            restarted.take(
                &FleetState::default(),
                &Liveness::default(),
                LogTime::from_ms(0),
                interval,
            )
        };
        assert_eq!([take(1_287), take(1_288)], [samples, Samples::new()]);
        fs::write(&file, "{").unwrap();
        assert!(load(&file).is_empty());
    }
}
