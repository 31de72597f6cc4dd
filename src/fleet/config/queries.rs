//! Accessors for the applied configuration.

use std::sync::Arc;

use navarch_proto::{
    api::ConfigRevision,
    fleet::{FleetSpec, NotifierSpec, PoolSpec, ProviderSpec, Settings, SpecRevision},
};
use prost::Message as _;

use crate::{ids::PoolName, replay::feature::Feature, state::FleetState};

/// Maximum number of revisions in the configuration history.
const MAX_REVISIONS: usize = 50;
const MAX_HISTORY_BYTES: usize = 24 * 1024 * 1024;

impl FleetState {
    /// Returns the configurations that are kept, by ascending revision. The last one is in effect.
    pub fn spec_history(&self) -> impl DoubleEndedIterator<Item = (u64, &SpecRevision)> {
        self.spec_history.iter().map(|(revision, one)| (*revision, &**one))
    }

    /// Adds the current configuration to the history.
    pub(crate) fn remember_spec(&mut self, info: ConfigRevision, request_id: &str) {
        let (revision, spec) = (self.spec_revision, self.spec.as_deref().cloned());
        if !self.supports(Feature::ConfigHistory) || spec.is_none() {
            return;
        }
        let (info, request_id) = (Some(ConfigRevision { revision, ..info }), request_id.to_owned());
        self.spec_history.insert(revision, Arc::new(SpecRevision { info, spec, request_id }));
        let mut bytes = 0;
        let kept = self.spec_history.iter().rev().take(MAX_REVISIONS).take_while(|(_, one)| {
            bytes += one.encoded_len();
            bytes <= MAX_HISTORY_BYTES
        });
        self.spec_history = kept.map(|(revision, one)| (*revision, Arc::clone(one))).collect();
    }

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

    /// Returns the applied configuration, if any, with providers and pools sorted by name.
    pub fn spec(&self) -> Option<&Arc<FleetSpec>> {
        self.spec.as_ref()
    }

    /// Returns the effective settings, including defaults.
    pub fn settings(&self) -> &Arc<Settings> {
        &self.settings
    }

    /// Returns the configuration's revision, or 0 if none was ever applied.
    pub fn spec_revision(&self) -> u64 {
        self.spec_revision
    }

    /// Returns the health policy's revision, which every verdict carries.
    pub fn policy_revision(&self) -> u64 {
        self.policy_revision
    }
}

/// Finds a pool in a specification whose pools are sorted by name.
pub(crate) fn find_pool<'a>(spec: &'a FleetSpec, name: &str) -> Option<&'a PoolSpec> {
    let position = spec.pools.binary_search_by(|pool| pool.name.as_str().cmp(name)).ok()?;
    spec.pools.get(position)
}
