use async_trait::async_trait;
use navarch_fleet::FleetState;
use navarch_proto::fleet::PoolSpec;

use super::PoolMetricValues;
use crate::Needs;

/// The autoscaler's request for one pool's metrics.
#[derive(Clone, Copy)]
pub struct MetricsQuery<'a> {
    /// The current fleet state.
    pub fleet: &'a FleetState,
    /// The pool whose metrics are requested.
    pub pool: &'a PoolSpec,
    /// The requested metrics. Any others in the response are ignored.
    pub needs: Needs,
    /// The current time on the replicated clock, in milliseconds since the Unix epoch.
    pub now_ms: u64,
}

/// The inputs shared by all metrics queries in one run of the autoscaler.
#[derive(Clone, Copy)]
pub struct AutoscalerPass<'a> {
    /// The current fleet state.
    pub fleet: &'a FleetState,
    /// The pools whose utilization will be requested.
    pub pools: &'a [&'a PoolSpec],
    /// The current time on the replicated clock, in milliseconds since the Unix epoch.
    pub now_ms: u64,
}

/// Provides pool metrics to the autoscaler. Only the leader calls it, on every autoscaler run and
/// for many pools concurrently. A source should return quickly, because a slow call delays the
/// others and times out after two seconds.
#[async_trait]
pub trait MetricsSource: Send + Sync {
    /// Returns the name that identifies this source in a pool's `metrics.order` and in decision
    /// reasons.
    fn name(&self) -> &str;

    /// Precomputes values before the queries of one autoscaler run, which all use the same fleet
    /// state and time. A metrics source that scans the nodes of many pools can do so here, once.
    fn prepare(&self, _pass: AutoscalerPass<'_>) {}

    /// Returns the pool's metrics. A failure is returned as a missing value with its reason.
    async fn figures(&self, query: MetricsQuery<'_>) -> PoolMetricValues;

    /// Returns the highest value that the pool's utilization can have, in percent, if this metrics
    /// source lacks the utilization of some nodes. The pool shrinks only if it would also shrink at
    /// this value. This method must not block.
    fn utilization_ceiling(&self, _query: MetricsQuery<'_>) -> Option<f64> {
        None
    }
}
