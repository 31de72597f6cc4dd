//! The Prometheus metrics of a replica, and the measurements that the web UI shows.

pub(crate) mod backup_series;
pub(crate) mod call_series;
pub(crate) mod disk;
pub(crate) mod exposition;
pub(crate) mod fleet_series;
pub(crate) mod gpu_metrics;
pub(crate) mod gpu_series;
pub(crate) mod health_series;
pub(crate) mod incident_series;
pub(crate) mod lifecycle_series;
pub(crate) mod pool_history;
mod problem_series;
pub(crate) mod registry;
pub(crate) mod state;
