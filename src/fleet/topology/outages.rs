//! Nodes that are unreachable because their whole switch or NVLink domain is. They are not declared
//! lost, so their machines are kept until they return or an operator intervenes.

use std::sync::Arc;

use crate::{
    breaker::model::BreakerTrip, node::model::Node, operation::gate::usage::PER_HOUR_PERCENT,
    state::FleetState, time::HOUR_MS,
};

impl FleetState {
    pub(crate) fn domain_trips(&self) -> impl Iterator<Item = &BreakerTrip> {
        let trips = self.breakers.values().filter_map(|breaker| breaker.opening.as_ref());
        trips.filter(|trip| !trip.unreachable.is_empty())
    }

    /// Returns whether the node is in an outage of its switch or NVLink domain, and is not lost.
    pub fn is_in_outage(&self, node: &Node) -> bool {
        !node.is_lost() && self.domain_trips().any(|trip| trip.unreachable.contains(&node.id))
    }

    /// Returns a pool's members that are in an outage, each with the full hours that it has lasted.
    pub fn nodes_in_outage(&self, pool: &str) -> Vec<(&Arc<Node>, u64)> {
        let mut all = Vec::new();
        for trip in self.domain_trips() {
            let hours = self.log_time.as_ms().saturating_sub(trip.at.as_ms()) / HOUR_MS;
            let nodes = trip.unreachable.iter().filter_map(|id| self.nodes.get(id.as_str()));
            let counts = |node: &&Arc<Node>| {
                !node.is_lost()
                    && self.is_member(node)
                    && node.pool.as_ref().is_some_and(|own| own.as_str() == pool)
                    && self.instance_of(node).is_none_or(|one| !one.is_being_replaced())
            };
            all.extend(nodes.filter(counts).map(|node| (node, hours)));
        }
        all.sort_by_key(|(node, hours)| (node.number, u64::MAX - hours));
        all.dedup_by_key(|(node, _)| node.number);
        all
    }

    /// Returns how many extra machines a pool of `size` launches to cover for nodes in an outage:
    /// none in the first hour, and then as many per hour as its disruption budget allows.
    pub(crate) fn wanted_substitutes(&self, pool: &str, size: u32) -> u32 {
        let nodes = self.nodes_in_outage(pool);
        let hours = nodes.iter().map(|(_, hours)| *hours).max().unwrap_or(0);
        let Some(spec) = self.pool_spec(pool).filter(|spec| hours > 0 && !spec.retiring) else {
            return 0;
        };
        let percent = Some(spec.replace_per_hour_percent).filter(|percent| *percent > 0);
        let percent = percent.unwrap_or(PER_HOUR_PERCENT);
        let allowed = hours.saturating_mul((u64::from(size) * u64::from(percent) / 100).max(1));
        let due = nodes.iter().filter(|(_, hours)| *hours > 0).count() as u64;
        u32::try_from(due.min(allowed)).unwrap_or(u32::MAX).min(spec.max_nodes.saturating_sub(size))
    }
}
