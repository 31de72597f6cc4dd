//! Handlers for pools and their size.

pub(super) mod get_pool;
pub(super) mod list_pools;
pub(super) mod pause_pool;
pub(super) mod report_pool_metrics;
pub(super) mod retry_pool;
#[cfg(test)]
mod scale_down_test;
pub(super) mod scale_pool;
