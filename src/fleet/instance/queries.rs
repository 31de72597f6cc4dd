//! Queries for instances.

use std::sync::Arc;

use super::{model::Instance, state::InstanceState};
use crate::state::FleetState;

impl FleetState {
    /// Returns the instance with this id.
    pub fn instance(&self, id: &str) -> Option<&Arc<Instance>> {
        self.instances.get(id)
    }

    /// The instance of a provider's machine.
    pub fn instance_by_ref(&self, provider: &str, provider_ref: &str) -> Option<&Arc<Instance>> {
        self.instances.by_ref(provider, provider_ref)
    }

    /// Finds an instance by its Navarch id or its provider's machine id.
    pub fn find_instance(&self, either_id: &str) -> Option<&Arc<Instance>> {
        self.instances.get(either_id).or_else(|| self.instances.by_any_ref(either_id))
    }

    /// All instances, by id.
    pub fn instances(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.instances.iter()
    }

    /// Returns the instances after `id`, sorted by id, for pagination.
    pub fn instances_after<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a Arc<Instance>> {
        self.instances.after(id)
    }

    /// How many instances there are.
    pub fn instance_count(&self) -> usize {
        self.instances.len()
    }

    /// A pool's instances, by id.
    pub fn instances_in_pool<'a>(
        &'a self,
        pool: &str,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Instance>> + use<'a> {
        self.instances.in_pool(pool)
    }

    /// The instances in a state, by id.
    pub fn instances_in_state(&self, state: InstanceState) -> impl Iterator<Item = &Arc<Instance>> {
        self.instances.in_state(state)
    }

    /// How many instances are in a state.
    pub fn instance_count_in_state(&self, state: InstanceState) -> usize {
        self.instances.count_in_state(state)
    }

    /// Counts a provider's machines that are not confirmed terminated.
    pub fn machines_at(&self, provider: &str) -> u32 {
        self.instances.occupying(provider)
    }
}
