use std::sync::Arc;

use async_trait::async_trait;
use navarch_host::Mutex;
use navarch_proto::fleet::PoolSpec;
use navarch_store::liveness::Liveness;

use super::{
    AutoscalerPass, MetricValue, MetricsQuery, MetricsSource, PoolMetricValues, TimedValue,
    histories::Histories, means::UtilizationMeans,
};
use crate::{Needs, Sample};

/// A metrics source for the mean GPU utilization of a pool's in-service nodes.
///
/// The data survives a failover, because batches of heartbeats are replicated and every replica
/// samples them; see [`Heartbeats::follow`]. A new leader immediately has the last batch's value
/// and the history that it recorded as a follower, which lags by the five-second batch interval.
#[derive(Debug)]
pub struct Heartbeats {
    liveness: Arc<Liveness>,
    histories: Histories,
    /// The mean utilization of each pool, precomputed for the current run of the autoscaler.
    means: Mutex<UtilizationMeans>,
}

impl Heartbeats {
    /// Creates a source that reads heartbeats from `liveness`.
    pub fn new(liveness: Arc<Liveness>) -> Self {
        Self { liveness, histories: Histories::default(), means: Mutex::default() }
    }

    /// Keeps a follower's GPU utilization history current.
    /// Samples come from the heartbeats in the Raft log, because a follower's in-memory heartbeats
    /// are stale.
    pub fn follow(&self, pass: AutoscalerPass<'_>) {
        let AutoscalerPass { fleet, pools, now_ms } = pass;
        let means = UtilizationMeans::of(pass, None);
        for pool in pools {
            if let Some(reading) = means.get(pool) {
                self.history(
                    MetricsQuery { fleet, pool, needs: Needs::default(), now_ms },
                    reading,
                );
            }
        }
    }

    /// Records the pool's mean GPU utilization as a sample and returns the pool's history.
    fn history(&self, query: MetricsQuery<'_>, mean: TimedValue<f64>) -> Vec<Sample> {
        let sample = Sample { at_ms: query.now_ms, utilization: mean.value };
        // The minimum spacing between samples keeps extra, event-triggered runs of the autoscaler
        // from adding samples.
        let min_gap_ms = query.fleet.settings().autoscale_interval_ms / 2;
        self.histories.record(query.pool, sample, min_gap_ms)
    }

    /// Reads a value from the utilization means that were precomputed for this autoscaler run, or
    /// computes the pool's mean if it was not precomputed.
    fn read<T>(
        &self,
        MetricsQuery { fleet, pool, now_ms, .. }: MetricsQuery<'_>,
        value: fn(&UtilizationMeans, &PoolSpec) -> T,
    ) -> T {
        let prepared = self.means.lock();
        if prepared.include(pool, now_ms) {
            return value(&prepared, pool);
        }
        let pass = AutoscalerPass { fleet, pools: &[pool], now_ms };
        value(&UtilizationMeans::of(pass, Some(&self.liveness)), pool)
    }
}

#[async_trait]
impl MetricsSource for Heartbeats {
    fn name(&self) -> &'static str {
        "heartbeats"
    }

    fn prepare(&self, pass: AutoscalerPass<'_>) {
        let means = UtilizationMeans::of(pass, Some(&self.liveness));
        *self.means.lock() = means;
    }

    fn utilization_ceiling(&self, query: MetricsQuery<'_>) -> Option<f64> {
        self.read(query, UtilizationMeans::ceiling)
    }

    async fn figures(&self, query: MetricsQuery<'_>) -> PoolMetricValues {
        if !query.needs.utilization {
            return PoolMetricValues::default();
        }
        match self.read(query, UtilizationMeans::get) {
            Some(reading) => {
                let needs_history = query.needs.history;
                let history = needs_history.then(|| self.history(query, reading));
                let history = history.unwrap_or_default();
                PoolMetricValues {
                    utilization: MetricValue::Known(reading),
                    history,
                    ..PoolMetricValues::default()
                }
            }
            None if self.read(query, UtilizationMeans::has_unreporting_gpus) => PoolMetricValues {
                utilization: MetricValue::missing(
                    "the GPUs do not report utilization (for example, because MIG is enabled)",
                ),
                ..PoolMetricValues::default()
            },
            None => PoolMetricValues {
                utilization: MetricValue::missing(
                    "no node in service has reported utilization recently",
                ),
                ..PoolMetricValues::default()
            },
        }
    }
}
