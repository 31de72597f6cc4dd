use std::{collections::BTreeMap, sync::Arc};

use imbl::{OrdMap, OrdSet};

use super::{
    blind_nodes::{BlindKeys, BlindNodes},
    gpu_holders::GpuHolders,
    liveness::LastSeen,
    model::Node,
};
use crate::{
    breaker::model::Zone,
    ids::{NodeId, NodeNumber, PoolName},
    index::Index,
    replay::feature::Feature,
};

type Changes = BTreeMap<NodeId, Option<Arc<Node>>>;

#[derive(Clone, Debug)]
pub(crate) struct NodeTable {
    by_id: OrdMap<NodeId, Arc<Node>>,
    by_number: OrdMap<NodeNumber, NodeId>,
    by_pool: Index<PoolName, NodeId>,
    /// How many nodes each zone has.
    zones: OrdMap<Zone, usize>,
    attention: OrdSet<NodeId>,
    /// The nodes that are cordoned or lost, or have a problem or operation. See `Node::is_tracked`.
    tracked: OrdSet<NodeId>,
    /// The active nodes on which their scheduler starts no jobs. See `Node::is_withheld`.
    withheld: OrdSet<NodeId>,
    blind: BlindNodes,
    gpu_holders: GpuHolders,
    last_seen: OrdMap<NodeNumber, LastSeen>,
    next_number: u32,
    /// While a log entry is applied, the nodes that it has changed, with their earlier records.
    changes: Option<Changes>,
}

impl Default for NodeTable {
    fn default() -> Self {
        Self {
            by_id: OrdMap::new(),
            by_number: OrdMap::new(),
            by_pool: Index::default(),
            zones: OrdMap::new(),
            attention: OrdSet::new(),
            tracked: OrdSet::new(),
            withheld: OrdSet::new(),
            blind: BlindNodes::default(),
            gpu_holders: GpuHolders::default(),
            last_seen: OrdMap::new(),
            // Node numbers start at 1, so that an unset field never matches a node.
            next_number: 1,
            changes: None,
        }
    }
}

impl NodeTable {
    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn get(&self, id: &str) -> Option<&Arc<Node>> {
        self.by_id.get(id)
    }

    pub(crate) fn by_number(&self, number: NodeNumber) -> Option<&NodeId> {
        self.by_number.get(&number)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.by_id.iter().map(|(_, node)| node)
    }

    /// Returns the nodes whose id sorts after `id`.
    pub(crate) fn after<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a Arc<Node>> {
        let range = (std::ops::Bound::Excluded(id), std::ops::Bound::Unbounded);
        self.by_id.range::<_, str>(range).map(|(_, node)| node)
    }

    pub(crate) fn in_pool<'a>(
        &'a self,
        pool: &str,
    ) -> impl Iterator<Item = &'a Arc<Node>> + use<'a> {
        self.by_pool.get(pool).filter_map(|id| self.by_id.get(id))
    }

    pub(crate) fn count_in_pool(&self, pool: &str) -> usize {
        self.by_pool.count(pool)
    }

    /// The names of the pools that nodes count towards.
    pub(crate) fn pools(&self) -> impl Iterator<Item = &str> {
        self.by_pool.keys().map(PoolName::as_str)
    }

    pub(crate) fn without_pool(&self) -> usize {
        self.by_id.len().saturating_sub(self.by_pool.len())
    }

    pub(crate) fn zones(&self) -> impl Iterator<Item = (&Zone, usize)> {
        self.zones.iter().map(|(zone, count)| (zone, *count))
    }

    fn enter_zone(&mut self, zone: Zone) {
        *self.zones.entry(zone).or_insert(0) += 1;
    }

    fn leave_zone(&mut self, zone: &Zone) {
        let Some(count) = self.zones.get_mut(zone) else { return };
        *count -= 1;
        if *count == 0 {
            self.zones.remove(zone);
        }
    }

    pub(crate) fn inactive(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.attention.iter().filter_map(|id| self.by_id.get(id))
    }

    pub(crate) fn tracked(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.tracked.iter().filter_map(|id| self.by_id.get(id))
    }

    /// Returns the inactive nodes, and then the active ones on which their scheduler starts no jobs.
    pub(crate) fn inactive_or_withheld(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.inactive().chain(self.withheld.iter().filter_map(|id| self.by_id.get(id)))
    }

    pub(crate) fn blind(&self) -> &BlindNodes {
        &self.blind
    }

    pub(crate) fn next_number(&self) -> u32 {
        self.next_number
    }

    pub(crate) fn set_next_number(&mut self, next_number: u32) {
        self.next_number = next_number;
    }

    /// Allocates a new node number, or returns `None` if all are used.
    pub(crate) fn mint_number(&mut self) -> Option<NodeNumber> {
        let number = NodeNumber(self.next_number);
        self.next_number = self.next_number.checked_add(1)?;
        Some(number)
    }

    /// Returns whether another node that is neither lost nor terminated reports the same GPU.
    pub(crate) fn is_gpu_shared(&self, id: &NodeId, uuid: &str) -> bool {
        self.other_holders(id, uuid).any(|node| !node.is_lost())
    }

    /// Iterates over the other nodes that list a GPU, except for terminated ones.
    pub(crate) fn other_holders<'a>(
        &'a self,
        id: &'a NodeId,
        uuid: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Node>> {
        let nodes = self.gpu_holders.of(uuid).filter_map(|number| {
            let other = self.by_number.get(&number)?;
            self.by_id.get(other)
        });
        nodes
            .filter(move |node| node.id != *id && !node.is_gone())
            .filter(move |node| node.inventory().gpus.iter().any(|gpu| gpu.uuid == uuid))
    }

    /// Starts to collect the nodes that change, for [`NodeTable::take_changes`].
    pub(crate) fn watch_changes(&mut self) {
        self.changes = Some(Changes::new());
    }

    pub(crate) fn take_changes(&mut self) -> Changes {
        self.changes.take().unwrap_or_default()
    }

    /// Counts a node as changed, also for a fact that is stored outside its record.
    pub(crate) fn touch(&mut self, id: &str) {
        if let Some(changes) = &mut self.changes
            && let Some(node) = self.by_id.get(id)
        {
            changes.entry(node.id.clone()).or_insert_with(|| Some(Arc::clone(node)));
        }
    }

    /// Adds a node whose id and number are not in use.
    pub(crate) fn insert(&mut self, node: impl Into<Arc<Node>>) {
        let node = node.into();
        if let Some(changes) = &mut self.changes {
            changes.entry(node.id.clone()).or_insert(None);
        }
        self.gpu_holders.add(node.number, &node.inventory);
        self.insert_without_gpu_index(node);
    }

    /// Adds a node without indexing its GPUs. Read-only views use this, because that index is the
    /// slowest to build.
    pub(crate) fn insert_without_gpu_index(&mut self, node: Arc<Node>) {
        self.by_number.insert(node.number, node.id.clone());
        if let Some(pool) = &node.pool {
            self.by_pool.insert(pool, node.id.clone());
        }
        self.enter_zone(node.zone_key());
        if node.wants_attention() {
            self.attention.insert(node.id.clone());
        }
        if node.is_tracked() {
            self.tracked.insert(node.id.clone());
        }
        if node.is_withheld() {
            self.withheld.insert(node.id.clone());
        }
        BlindKeys::of(&node).add_to(&mut self.blind, &node.id);
        self.by_id.insert(node.id.clone(), node);
    }

    /// Updates a node and increments its revision. `change` must not modify its id or number.
    pub(crate) fn update(&mut self, id: &str, change: impl FnOnce(&mut Node)) {
        self.touch(id);
        let Some(stored) = self.by_id.get_mut(id) else {
            return;
        };
        let pool_before = stored.pool.clone();
        let (attention_before, tracked_before) = (stored.wants_attention(), stored.is_tracked());
        let (zone_before, withheld_before) = (stored.zone_key(), stored.is_withheld());
        let inventory_before = Arc::clone(&stored.inventory);
        let blind_before = BlindKeys::of(stored);
        let node = Arc::make_mut(stored);
        change(node);
        let blind = BlindKeys::of(node);
        if blind != blind_before {
            blind_before.remove_from(&mut self.blind, &node.id);
            blind.add_to(&mut self.blind, &node.id);
        }
        if node.inventory != inventory_before {
            self.gpu_holders.remove(node.number, &inventory_before);
            self.gpu_holders.add(node.number, &node.inventory);
        }
        node.revision = node.revision.next();
        if node.pool != pool_before {
            if let Some(pool) = &pool_before {
                self.by_pool.remove(pool, &node.id);
            }
            if let Some(pool) = &node.pool {
                self.by_pool.insert(pool, node.id.clone());
            }
        }
        let (zone, wants_attention) = (node.zone_key(), node.wants_attention());
        let (id, is_tracked, is_withheld) =
            (node.id.clone(), node.is_tracked(), node.is_withheld());
        if zone != zone_before {
            self.leave_zone(&zone_before);
            self.enter_zone(zone);
        }
        for (index, before, after) in [
            (&mut self.attention, attention_before, wants_attention),
            (&mut self.tracked, tracked_before, is_tracked),
            (&mut self.withheld, withheld_before, is_withheld),
        ] {
            match (before, after) {
                (false, true) => drop(index.insert(id.clone())),
                (true, false) => drop(index.remove(&id)),
                (false, false) | (true, true) => {}
            }
        }
    }

    pub(crate) fn remove(&mut self, id: &str) {
        self.touch(id);
        let Some(node) = self.by_id.remove(id) else {
            return;
        };
        self.gpu_holders.remove(node.number, &node.inventory);
        self.by_number.remove(&node.number);
        self.last_seen.remove(&node.number);
        self.attention.remove(&node.id);
        self.tracked.remove(&node.id);
        self.withheld.remove(&node.id);
        BlindKeys::of(&node).remove_from(&mut self.blind, &node.id);
        self.leave_zone(&node.zone_key());
        if let Some(pool) = &node.pool {
            self.by_pool.remove(pool, &node.id);
        }
    }

    pub(crate) fn last_seen(&self, number: NodeNumber) -> Option<LastSeen> {
        self.last_seen.get(&number).copied()
    }

    pub(crate) fn all_last_seen(&self) -> impl Iterator<Item = (NodeNumber, LastSeen)> {
        self.last_seen.iter().map(|(number, seen)| (*number, *seen))
    }

    /// Records a heartbeat, unless it is outdated or from an unknown node. Below feature level 2, a
    /// heartbeat with unknown utilization keeps the previous utilization, which then appears to be
    /// recent.
    pub(crate) fn record_heartbeat(&mut self, number: NodeNumber, seen: LastSeen, level: u32) {
        if let Some(known) = self.last_seen.get_mut(&number) {
            if known.at <= seen.at {
                let utilization = seen
                    .utilization
                    .or(known.utilization.filter(|_| !Feature::UnknownUtilization.is_in(level)));
                *known = LastSeen { utilization, ..seen };
            }
        } else if self.by_number.contains_key(&number) {
            self.last_seen.insert(number, seen);
        }
    }

    /// Returns whether every index matches a full scan.
    pub(crate) fn is_consistent(&self) -> bool {
        let mut rebuilt = Self { next_number: self.next_number, ..Self::default() };
        for node in self.iter() {
            rebuilt.insert((**node).clone());
        }
        rebuilt.by_number == self.by_number
            && rebuilt.by_pool == self.by_pool
            && rebuilt.zones == self.zones
            && rebuilt.gpu_holders == self.gpu_holders
            && rebuilt.attention == self.attention
            && rebuilt.tracked == self.tracked
            && self.last_seen.keys().all(|number| self.by_number.contains_key(number))
            && self.by_number.keys().all(|number| number.0 < self.next_number)
    }
}
