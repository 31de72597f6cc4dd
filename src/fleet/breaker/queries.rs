//! Finds the circuit breakers that block an operation.

use std::{collections::BTreeSet, sync::Arc};

use super::model::{Breaker, BreakerKey, BreakerScope, Zone};
use crate::{
    instance::model::Instance, node::model::Node, state::FleetState, time::LogTime,
    topology::location::Domain,
};

impl Node {
    /// Returns the keys of the breakers that cover the node, widest first.
    pub fn breaker_keys(&self) -> impl Iterator<Item = BreakerKey> {
        let pool = self.pool.as_ref().map_or("", |pool| pool.as_str());
        let keys =
            [BreakerKey::fleet(), BreakerKey::pool(pool), BreakerKey::zone(&self.zone_key())];
        keys.into_iter().chain(self.domains().map(BreakerKey::domain))
    }
}

impl FleetState {
    /// Returns a breaker's record. A breaker without a record is closed.
    pub fn breaker(&self, key: &BreakerKey) -> Option<&Arc<Breaker>> {
        self.breakers.get(key)
    }

    /// Returns the stored circuit breakers, which are those that were opened or overridden.
    pub fn breakers(&self) -> impl Iterator<Item = (&BreakerKey, &Arc<Breaker>)> {
        self.breakers.iter()
    }

    /// Returns whether this is a switch's breaker and a higher-level switch has an open breaker.
    pub fn is_part_of_open_domain(&self, key: &BreakerKey, now: LogTime) -> bool {
        let wider = key.name.match_indices('/').map(|(at, _)| Domain::Switch(&key.name[..at]));
        key.scope == BreakerScope::Domain
            && self.first_open(wider.map(BreakerKey::domain), now).is_some()
    }

    /// Returns the breaker keys of all switches and NVLink domains. This scans the nodes.
    pub fn domain_breakers(&self) -> Vec<BreakerKey> {
        let domains: BTreeSet<_> = self.nodes.iter().flat_map(|node| node.domains()).collect();
        domains.into_iter().map(BreakerKey::domain).collect()
    }

    /// Returns every zone that has nodes, with its node count.
    pub fn zones(&self) -> impl Iterator<Item = (&Zone, usize)> {
        self.nodes.zones()
    }

    /// Returns the widest open breaker that blocks declaring the node lost or replacing it.
    pub fn stopped_by(&self, node: &Node, now: LogTime) -> Option<(BreakerKey, &Arc<Breaker>)> {
        if self.breakers.is_empty() {
            return None;
        }
        self.first_open(node.breaker_keys(), now)
    }

    /// Returns the open breaker that blocks replacing an instance, even if its node has not
    /// registered.
    pub fn instance_stopped_by(
        &self,
        instance: &Instance,
        now: LogTime,
    ) -> Option<(BreakerKey, &Arc<Breaker>)> {
        if self.breakers.is_empty() {
            return None;
        }
        if let Some(node) = self.node_of_instance(instance.id.as_str()) {
            return self.stopped_by(node, now);
        }
        self.pool_stopped_by(instance.pool.as_str(), now)
    }

    /// Returns the open breaker that blocks a pool from scaling up.
    pub fn pool_stopped_by(&self, pool: &str, now: LogTime) -> Option<(BreakerKey, &Arc<Breaker>)> {
        self.first_open([BreakerKey::fleet(), BreakerKey::pool(pool)], now)
    }

    fn first_open(
        &self,
        keys: impl IntoIterator<Item = BreakerKey>,
        now: LogTime,
    ) -> Option<(BreakerKey, &Arc<Breaker>)> {
        keys.into_iter().find_map(|key| {
            let breaker = self.breakers.get(&key).filter(|one| one.is_open(now))?;
            Some((key, breaker))
        })
    }

    /// Returns whether `key` has a record or names the fleet, a known pool, or a zone with nodes.
    pub fn has_breaker(&self, key: &BreakerKey) -> bool {
        self.breakers.contains_key(key) || self.group_size(key).is_some()
    }

    /// Returns the keys of all possible breakers: the fleet first, then pools, then zones.
    pub fn all_breakers(&self) -> Vec<BreakerKey> {
        let pools = self.pools.keys().map(|name| BreakerKey::pool(name.as_str()));
        let strays = self.nodes.pools().map(BreakerKey::pool);
        let zones = self.nodes.zones().map(|(zone, _)| BreakerKey::zone(zone));
        let recorded = self.breakers.keys().cloned();
        let all = [BreakerKey::fleet()].into_iter().chain(pools).chain(strays).chain(zones);
        let mut all: Vec<_> = all.chain(recorded).collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Returns the number of registered nodes in a breaker's scope, or `None` for an unknown scope.
    pub fn group_size(&self, key: &BreakerKey) -> Option<usize> {
        match key.scope {
            BreakerScope::Fleet => key.name.is_empty().then(|| self.nodes.len()),
            BreakerScope::Pool if key.name.is_empty() => Some(self.nodes.without_pool()),
            BreakerScope::Pool => {
                let size = self.nodes.count_in_pool(&key.name);
                (size > 0 || self.pools.contains_key(&*key.name)).then_some(size)
            }
            BreakerScope::Zone => {
                let mut zones = self.nodes.zones();
                zones.find(|(zone, _)| zone.to_string() == *key.name).map(|(_, size)| size)
            }
            BreakerScope::Domain => {
                let domain = Domain::named(&key.name);
                let nodes = self.nodes.iter().filter(|node| !node.is_gone());
                let members = nodes.filter(|node| node.domains().any(|own| own == domain));
                Some(members.count()).filter(|size| *size > 0)
            }
        }
    }
}
