//! Where the autoscaler's figures of a pool come from.
//!
//! | file | holds |
//! |---|---|
//! | `source` | [`MetricsSource`]: answers a [`MetricsQuery`] about a pool |
//! | `metric_value` | [`MetricValue`]: told, missing with the reason, or never told by this source; [`PoolMetricValues`] |
//! | `sources` | [`Sources`]: asks them in a pool's order, the first that has a figure wins; [`Found`] |
//! | `heartbeats` | [`Heartbeats`]: utilisation as the pool's nodes tell it |
//! | `pushed` | [`Pushed`]: what was reported of a pool, out of the log |
//! | `prometheus/` | [`Prometheus`]: queries of a server |
//! | `means` | the utilisation of pools, of their nodes in service |
//! | `histories` | earlier samples of each pool, bounded |
//!
//! No data is not zero: a source without data says so, and why, in words that stay the same as long as nothing
//! changes. The reason of a pool that holds is told once, not at each look.
//!
//! A program that embeds the control plane adds sources of its own with `server::Plugins::metrics_source`. Their
//! names begin with `x-`, so that a pool's `metrics.order` can name them.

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
    metric_value::{MetricValue, PoolMetricValues, Reading},
    prometheus::Prometheus,
    pushed::Pushed,
    source::{AutoscalerPass, MetricsQuery, MetricsSource},
    sources::{Found, Sources},
};
#[allow(deprecated, reason = "programs that use the old names go on working")]
pub use self::{
    metric_value::{Figure, Figures},
    source::{Question, Round},
};

/// The sources that every replica has, in the order of a pool that names none: pushed, Prometheus, heartbeats.
pub fn built_in(
    heartbeats: Arc<Heartbeats>,
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    environment: Environment,
) -> Sources {
    built_in_beside(heartbeats, Prometheus::new(clock.clone(), spawner, environment), clock)
}

/// The same with this source for Prometheus.
pub fn built_in_beside(
    heartbeats: Arc<Heartbeats>,
    prometheus: Prometheus,
    clock: Clock,
) -> Sources {
    Sources::new(clock)
        .with(Arc::new(Pushed::default()))
        .with(Arc::new(prometheus))
        .with(heartbeats)
}
