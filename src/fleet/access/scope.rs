//! The pools to which a caller is restricted.

use std::sync::Arc;

use crate::{ids::PoolName, rollout::model::Rollout};

/// The pools that a caller may read and modify: either all pools or a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope(Option<Arc<[PoolName]>>);

impl Scope {
    /// Creates a scope from `pools`, sorted and deduplicated. An empty list means all pools.
    #[doc(hidden)]
    pub fn new(mut pools: Vec<PoolName>) -> Self {
        pools.sort_unstable();
        pools.dedup();
        Self((!pools.is_empty()).then(|| pools.into()))
    }

    /// Returns whether the scope covers all pools and the resources outside any pool.
    pub fn is_all(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the listed pools. An empty slice means all pools.
    pub fn pools(&self) -> &[PoolName] {
        self.0.as_deref().unwrap_or_default()
    }

    /// Returns whether the scope covers `pool`. An empty name means a resource outside any pool.
    pub fn has(&self, pool: &str) -> bool {
        let named = self.0.as_ref();
        named.is_none_or(|pools| pools.binary_search_by(|one| one.as_str().cmp(pool)).is_ok())
    }

    /// Returns whether the scope covers every node of a rollout.
    pub fn has_rollout(&self, rollout: &Rollout) -> bool {
        rollout.pools().all(|pool| self.has(pool.map_or("", PoolName::as_str)))
    }
}
