use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use navarch_fleet::FleetState;
use navarch_proto::fleet::PoolSpec;
use navarch_store::liveness::Liveness;

use super::{
    AutoscalerPass, MetricValue, MetricsQuery, MetricsSource, PoolMetricValues, Reading,
    histories::Histories, means::Means,
};
use crate::{Autoscalers, Sample};

/// The mean GPU utilisation of a pool's nodes that are in service, one sample a moment for the whole pool.
///
/// It survives a failover as far as the digests in the log go. Every replica applies them and can therefore take
/// the samples itself, see [`Heartbeats::follow`]: a new leader has the figure of the last digest at once, and
/// the history that it took as a follower, which lags by the digests' five seconds.
#[derive(Debug)]
pub struct Heartbeats {
    liveness: Arc<Liveness>,
    histories: Histories,
    /// Of the pass that is under way.
    means: Mutex<Means>,
}

impl Heartbeats {
    /// The figures of those heartbeats.
    pub fn new(liveness: Arc<Liveness>) -> Self {
        Self { liveness, histories: Histories::default(), means: Mutex::default() }
    }

    /// Takes a sample of each pool whose strategy looks back, as a replica that does not lead: by the digests. What it
    /// heard in a session of its own is older than what the log holds.
    pub fn follow(&self, fleet: &FleetState, autoscalers: &Autoscalers) {
        let now_ms = fleet.log_time_ms();
        let specs = fleet.spec().map_or(&[][..], |spec| &spec.pools);
        let pools: Vec<_> = specs.iter().filter(|pool| autoscalers.needs(pool).history).collect();
        let means = Means::of(AutoscalerPass { fleet, pools: &pools, now_ms }, None);
        for pool in &pools {
            if let Some(reading) = means.get(pool) {
                let question = MetricsQuery { fleet, pool, needs: autoscalers.needs(pool), now_ms };
                self.history(question, reading);
            }
        }
    }

    /// Takes a mean in, and answers what came before it.
    fn history(&self, question: MetricsQuery<'_>, mean: Reading<f64>) -> Vec<Sample> {
        let sample = Sample { at_ms: question.now_ms, utilization: mean.value };
        // A pass that an event woke comes between two samples.
        let rest_ms = question.fleet.settings().autoscale_interval_ms / 2;
        self.histories.note(&question.pool.name, sample, rest_ms)
    }

    /// Reads the means of the pass that is under way, or computes those of the pool.
    fn read<T>(
        &self,
        MetricsQuery { fleet, pool, now_ms, .. }: MetricsQuery<'_>,
        value: fn(&Means, &PoolSpec) -> T,
    ) -> T {
        let prepared = self.means.lock().unwrap_or_else(PoisonError::into_inner);
        if prepared.include(pool, now_ms) {
            return value(&prepared, pool);
        }
        let pass = AutoscalerPass { fleet, pools: &[pool], now_ms };
        value(&Means::of(pass, Some(&self.liveness)), pool)
    }
}

#[async_trait]
impl MetricsSource for Heartbeats {
    fn name(&self) -> &'static str {
        "heartbeats"
    }

    fn prepare(&self, round: AutoscalerPass<'_>) {
        let means = Means::of(round, Some(&self.liveness));
        *self.means.lock().unwrap_or_else(PoisonError::into_inner) = means;
    }

    fn utilization_ceiling(&self, question: MetricsQuery<'_>) -> Option<f64> {
        self.read(question, Means::ceiling)
    }

    async fn figures(&self, question: MetricsQuery<'_>) -> PoolMetricValues {
        if !question.needs.utilization {
            return PoolMetricValues::default();
        }
        match self.read(question, Means::get) {
            Some(reading) => {
                let looks_back = question.needs.history;
                let history = looks_back.then(|| self.history(question, reading));
                let history = history.unwrap_or_default();
                PoolMetricValues {
                    utilization: MetricValue::Known(reading),
                    history,
                    ..PoolMetricValues::default()
                }
            }
            None if self.utilization_ceiling(question).is_some() => PoolMetricValues {
                utilization: MetricValue::missing("the GPUs report no utilization, as with MIG"),
                ..PoolMetricValues::default()
            },
            None => PoolMetricValues {
                utilization: MetricValue::missing("no node in service told any lately"),
                ..PoolMetricValues::default()
            },
        }
    }
}
