//! Indexes nodes by their blind spots, so that listing the problems does not visit every node.

use std::sync::Arc;

use super::{coverage::blind_spots, model::Node};
use crate::{
    ids::{NodeId, PoolName},
    index::Index,
};

/// A pool, and a source that some of its nodes cannot read.
type Key = (Option<PoolName>, String);

/// The IDs of the nodes with each blind spot.
pub(crate) type BlindNodes = Index<Key, NodeId>;

/// What determines a node's keys in [`BlindNodes`].
#[derive(Default, PartialEq)]
pub(super) struct BlindKeys(Option<PoolName>, Arc<str>);

impl BlindKeys {
    /// A failed node has no keys, because its fault is reported and often causes the blind spot.
    pub(super) fn of(node: &Node) -> Self {
        match node.is_gone() || node.is_lost() || node.health.latched {
            true => Self::default(),
            false => Self(node.pool.clone(), Arc::clone(&node.coverage)),
        }
    }

    fn keys(&self) -> impl Iterator<Item = Key> {
        blind_spots(&self.1).map(|one| (self.0.clone(), one.source))
    }

    pub(super) fn add_to(&self, index: &mut BlindNodes, id: &NodeId) {
        self.keys().for_each(|key| index.insert(&key, id.clone()));
    }

    pub(super) fn remove_from(&self, index: &mut BlindNodes, id: &NodeId) {
        self.keys().for_each(|key| index.remove(&key, id));
    }
}
