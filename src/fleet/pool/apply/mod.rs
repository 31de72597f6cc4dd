//! Applies proposals about pools.

pub(crate) mod hold_pool;
pub(crate) mod hold_replacement;
pub(crate) mod hold_scale_down;
pub(crate) mod members;
pub(crate) mod pause_pool;
mod pool_holds;
pub(crate) mod record_launch_groups;
pub(crate) mod record_pool_demand;
pub(crate) mod record_pool_metrics;
pub(crate) mod remove_pool;
pub(crate) mod retry_pool;
pub(crate) mod scale_pool;
pub(crate) mod set_pool_target;
pub(crate) mod spares;
