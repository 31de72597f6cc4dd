//! Accessors for the applied configuration.

use navarch_proto::fleet::{NotifierSpec, PoolSpec, ProviderSpec};

use crate::{ids::PoolName, state::FleetState};

impl FleetState {
    /// Returns the health policy's YAML. An empty string means the built-in policy.
    pub fn policy_yaml(&self) -> &str {
        self.spec.as_ref().map_or("", |spec| &spec.policy_yaml)
    }

    /// A pool's configuration.
    pub fn pool_spec(&self, name: &str) -> Option<&PoolSpec> {
        let pools = &self.spec.as_ref()?.pools;
        pools.get(pools.binary_search_by(|pool| pool.name.as_str().cmp(name)).ok()?)
    }

    /// Returns whether a pool was removed from the configuration and awaits termination of its
    /// instances.
    pub fn is_retiring(&self, pool: &str) -> bool {
        self.pool_spec(pool).is_some_and(|spec| spec.retiring)
    }

    /// A provider's configuration.
    pub fn provider_spec(&self, name: &str) -> Option<&ProviderSpec> {
        let providers = &self.spec.as_ref()?.providers;
        providers.get(providers.binary_search_by(|known| known.name.as_str().cmp(name)).ok()?)
    }

    /// Returns the pool's workload system notifier, falling back to the fleet-wide notifier.
    pub fn notifier_of(&self, pool: Option<&PoolName>) -> Option<&NotifierSpec> {
        let own = pool.and_then(|pool| self.pool_spec(pool.as_str())?.notifier.as_ref());
        own.or(self.settings().notifier.as_ref())
    }
}
