//! Which pool a node without an instance belongs to.
//!
//! Its agent can name a pool, and external pools can select it. The leader records which selectors
//! match, and these rules decide the rest.

use navarch_proto::fleet::{PoolSpec, SelectionGaps};

use super::model::Pool;
use crate::{
    ids::PoolName,
    node::model::{Node, POOL_LABEL},
    operation::model::Step,
    state::FleetState,
};

/// The fields of a node that follow from the selectors that match it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Membership {
    pub(crate) pool: Option<PoolName>,
    pub(crate) selected_by: Vec<PoolName>,
    pub(crate) is_disputed: bool,
}

impl Node {
    /// Returns the external pools whose selector or partition matches the node.
    #[doc(hidden)]
    pub fn selected_by(&self) -> &[PoolName] {
        &self.selected_by
    }

    fn membership(&self) -> Membership {
        let (pool, selected_by) = (self.pool.clone(), self.selected_by.to_vec());
        Membership { pool, selected_by, is_disputed: self.is_disputed }
    }

    /// Returns the pool that the node's agent or join token names.
    fn named_pool(&self) -> Option<PoolName> {
        match self.keeps_pool {
            true => self.pool.clone(),
            false => PoolName::new(self.metadata().labels.get(POOL_LABEL)?).ok(),
        }
    }
}

impl Pool {
    /// Returns what the pool's selector or partition was last found to miss.
    #[doc(hidden)]
    pub fn selection_gaps(&self) -> SelectionGaps {
        self.external.as_ref().and_then(|status| status.gaps.clone()).unwrap_or_default()
    }
}

impl FleetState {
    /// Returns whether the node has no configured pool, and an external pool may yet select it.
    #[doc(hidden)]
    pub fn is_selectable(&self, node: &Node) -> bool {
        self.possible_pools(node).any(PoolSpec::selects_nodes)
    }

    /// Returns the external pools that a node without a configured pool may be meant for.
    pub(crate) fn possible_pools(&self, node: &Node) -> impl Iterator<Item = &PoolSpec> + use<'_> {
        let is_unassigned = self.spec_of(node).is_none() && !node.keeps_pool;
        let pools = self.spec.iter().filter(move |_| is_unassigned).flat_map(|spec| &spec.pools);
        pools.filter(|pool| pool.external.is_some() && !pool.retiring)
    }

    /// Returns whether the node changes if exactly the pools in `matches` select it.
    #[doc(hidden)]
    pub fn is_changed_by_selection(&self, node: &Node, matches: &[PoolName]) -> bool {
        let is_concerned = !matches.is_empty() || !node.selected_by.is_empty() || node.is_disputed;
        is_concerned
            && node.instance_id.is_none()
            && !node.is_gone()
            && self.membership(node, matches) != node.membership()
    }

    pub(crate) fn membership(&self, node: &Node, matches: &[PoolName]) -> Membership {
        let selected_by = matches.to_vec();
        let pool = match self.claims(node, matches).as_slice() {
            // The node would otherwise become standalone, which may allow more than its pool does.
            [] if self.spec_of(node).is_some_and(|spec| !spec.selects_nodes()) => {
                let selected_by = Vec::from_iter(node.pool.clone());
                return Membership { pool: node.pool.clone(), selected_by, is_disputed: false };
            }
            [] if is_being_reset(node) => return node.membership(),
            [] => node.named_pool(),
            [only] => Some(only.clone()),
            _ => return Membership { pool: node.pool.clone(), selected_by, is_disputed: true },
        };
        let is_disputed = pool != node.pool && self.must_stay(node, pool.as_ref());
        let pool = if is_disputed { node.pool.clone() } else { pool };
        Membership { pool, selected_by, is_disputed }
    }

    /// Returns the pools that claim a node. A selector overrides the name of an unconfigured pool,
    /// unless a join token has set it.
    pub fn claims(&self, node: &Node, matches: &[PoolName]) -> Vec<PoolName> {
        let named = node.named_pool().filter(|name| {
            let is_configured = self.pool_spec(name.as_str()).is_some_and(|spec| !spec.retiring);
            (is_configured || node.keeps_pool) && !matches.contains(name)
        });
        named.into_iter().chain(matches.iter().cloned()).collect()
    }

    /// Returns whether a move would change the rules of an operation that has begun, or leave a
    /// cordon behind in the node's scheduler.
    fn must_stay(&self, node: &Node, next: Option<&PoolName>) -> bool {
        let is_marked = node.scheduler.as_ref().is_some_and(|status| status.cordoned_by_us);
        node.operation().is_some_and(|one| self.has_begun(node, one))
            || (is_marked && self.notifier_of(next) != self.notifier_of(node.pool.as_ref()))
    }
}

/// Returns whether a drained node is in a GPU reset. GPU Feature Discovery is stopped for that, so
/// the labels that it sets may be missing.
fn is_being_reset(node: &Node) -> bool {
    node.operation().is_some_and(|one| one.goal == Step::ResetGpu && one.has_done(Step::Drain))
}
