//! Sources of the pool metrics that the autoscaler uses.
//!
//! | module | purpose |
//! |---|---|
//! | `source` | [`MetricsSource`]: answers a [`MetricsQuery`] about a pool |
//! | `metric_value` | [`MetricValue`]: known, missing or not provided; [`PoolMetricValues`] |
//! | `sources` | [`Sources`]: queries sources in the pool's order and takes the first value; [`ResolvedMetrics`] |
//! | `heartbeats` | [`Heartbeats`]: utilization from node heartbeats |
//! | `pushed` | [`Pushed`]: metrics that were pushed through the API and stored in the log |
//! | `prometheus/` | [`Prometheus`]: queries a Prometheus server |
//! | `means` | the mean utilization of each pool's in-service nodes |
//! | `histories` | a bounded sample history for each pool |
//!
//! Missing data is not zero. A source without data returns a reason, whose text must stay the same
//! while the situation does, so that it is recorded once instead of on every pass.
//!
//! An embedding application can add custom sources with `server::Plugins::metrics_source`. Their
//! names start with `x-` and can be listed in a pool's `metrics.order`.

mod heartbeats;
mod histories;
mod means;
mod metric_value;
mod prometheus;
mod pushed;
mod source;
mod sources;

use std::sync::Arc;

pub use navarch_host::Environment;
use navarch_host::{Clock, Spawner};

pub use self::{
    heartbeats::Heartbeats,
    means::in_service,
    metric_value::{MetricValue, PoolMetricValues, TimedValue},
    prometheus::Prometheus,
    pushed::Pushed,
    source::{AutoscalerPass, MetricsQuery, MetricsSource},
    sources::{ResolvedMetrics, Sources},
};

/// Returns the built-in sources in their default order: pushed, Prometheus, heartbeats.
pub fn built_in(
    heartbeats: Arc<Heartbeats>,
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    environment: Environment,
) -> Sources {
    built_in_with(heartbeats, Prometheus::new(clock.clone(), spawner, environment), clock)
}

/// Returns the built-in sources, using the given Prometheus source.
pub fn built_in_with(heartbeats: Arc<Heartbeats>, prometheus: Prometheus, clock: Clock) -> Sources {
    Sources::new(clock)
        .with(Arc::new(Pushed::default()))
        .with(Arc::new(prometheus))
        .with(heartbeats)
}
#[doc(hidden)]
pub use self::sources::Measurement;
