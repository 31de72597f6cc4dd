//! External pools, whose machines another system owns.

use navarch_proto::fleet::{ExternalPool, PoolSpec};

use super::{mode::Mode, model::Pool};
use crate::{instance::state::InstanceState, node::model::Node, state::FleetState};

/// The provider under which the costs of external pools are listed.
pub const EXTERNAL_PROVIDER: &str = "external";

impl FleetState {
    /// Returns the pool's `external` block, if it has one.
    pub fn external_pool(&self, pool: &str) -> Option<&ExternalPool> {
        self.pool_spec(pool)?.external.as_ref()
    }

    /// Returns the `external` block of the node's pool, if it has one.
    pub fn external_pool_of(&self, node: &Node) -> Option<&ExternalPool> {
        self.spec_of(node).filter(|_| node.instance_id.is_none())?.external.as_ref()
    }

    /// Returns the external pools that have a selector or a partition.
    #[doc(hidden)]
    pub fn selecting_pools(&self) -> impl Iterator<Item = &PoolSpec> {
        self.spec.iter().flat_map(|spec| &spec.pools).filter(|pool| pool.selects_nodes())
    }

    /// Returns the number of an external pool's nodes, or `None` for another pool.
    pub fn member_count(&self, pool: &str) -> Option<u32> {
        self.external_pool(pool)?;
        // A pool that had a provider keeps the records of its terminated nodes for a while.
        let instances = self.instances.in_pool(pool);
        let former = instances.filter(|one| self.node_of_instance(one.id.as_str()).is_some());
        u32::try_from(self.node_count_in_pool(pool).saturating_sub(former.count())).ok()
    }

    /// Returns how many machines a pool has, and how many it should have.
    #[doc(hidden)]
    pub fn pool_size(&self, pool: &Pool) -> (u32, u32) {
        match self.present_members(pool.name.as_str()) {
            Some(members) => (members, members),
            None => (self.pool_counts(pool.name.as_str()).size(), self.wanted_size(pool)),
        }
    }

    /// Returns whether the node counts toward its pool's size: it has a running instance, or
    /// belongs to an external pool.
    pub fn is_member(&self, node: &Node) -> bool {
        match self.instance_of(node) {
            Some(instance) => instance.state == InstanceState::Running,
            None => !node.is_gone() && self.external_pool_of(node).is_some(),
        }
    }

    /// Returns whether a new node must pass the preflight check of an external pool.
    pub(crate) fn checks_new_member(&self, node: &Node) -> bool {
        self.external_pool_of(node).is_some()
            && self.spec_of(node).is_some_and(|spec| !spec.preflight.is_empty() && !spec.retiring)
            && self.mode_of(node) > Mode::Observe
            && node.maintenance_since().is_none()
    }

    /// Returns whether the node has never accepted work. That is unknown in an external pool.
    pub(crate) fn is_unused(&self, node: &Node) -> bool {
        node.awaits_preflight && self.external_pool_of(node).is_none()
    }
}
