use std::sync::Arc;

use navarch_connect::listener::ListenerCounts;
use navarch_provider::CallCounts;
use navarch_store::backup::Outcomes;
use prometheus_client::metrics::counter::Counter;

use super::{
    call_series::CallSeries, exposition::Exposition, gpu_metrics::GpuMetricsCache,
    health_series::HealthSeries, pool_history::PoolHistory,
};

/// The counters and samples that a replica keeps in memory. They are not replicated.
pub(crate) struct MetricsState {
    pub(crate) logged_reports: Counter,
    pub(crate) calls: CallSeries,
    pub(crate) health: HealthSeries,
    pub(crate) backups: Arc<Outcomes>,
    pub(crate) connections: Arc<ListenerCounts>,
    pub(crate) provider_calls: Arc<CallCounts>,
    pub(crate) gpus: GpuMetricsCache,
    pub(crate) pool_history: PoolHistory,
    pub(crate) exposition: Exposition,
}

impl MetricsState {
    /// Creates empty metrics that report the API port's `connections`.
    pub(crate) fn new(connections: Arc<ListenerCounts>) -> Self {
        Self {
            logged_reports: Counter::default(),
            calls: CallSeries::default(),
            health: HealthSeries::default(),
            backups: Arc::default(),
            connections,
            provider_calls: Arc::default(),
            gpus: GpuMetricsCache::default(),
            pool_history: PoolHistory::default(),
            exposition: Exposition::default(),
        }
    }
}
