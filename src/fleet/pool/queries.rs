//! Queries for pools.

use std::sync::Arc;

use super::{
    metrics::PoolMetrics,
    model::{Pool, PoolCounts},
};
use crate::state::FleetState;

impl FleetState {
    /// Returns the pool with this name.
    pub fn pool(&self, name: &str) -> Option<&Arc<Pool>> {
        self.pools.get(name)
    }

    /// All pools, by name.
    pub fn pools(&self) -> impl Iterator<Item = &Arc<Pool>> {
        self.pools.values()
    }

    /// Returns the metrics pushed for a pool. Some values may have expired.
    pub fn pool_metrics(&self, name: &str) -> PoolMetrics {
        self.pool_metrics.get(name).copied().unwrap_or_default()
    }

    /// Returns a pool's instance counts.
    pub fn pool_counts(&self, name: &str) -> PoolCounts {
        self.instances.counts(name)
    }
}
