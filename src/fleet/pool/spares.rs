//! Warm spares: machines beyond a pool's target that are cordoned until the pool lacks a node.
//!
//! A pool tracks how many spares it needs, not which nodes. A spare is activated while fewer nodes
//! than the target are in service, and a node becomes a spare while more are. A repaired or
//! replacement machine therefore becomes the next spare.

use std::{collections::BTreeMap, sync::Arc};

use super::{mode::Mode, model::Pool};
use crate::{
    cost::model::cost_by_day,
    instance::{model::Instance, state::InstanceState},
    node::{model::Node, scheduling_state::SchedulingState, state::NodeState},
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
};

impl Node {
    /// Returns whether the node is a spare that can be activated immediately.
    pub fn is_ready_spare(&self) -> bool {
        self.state(false) == NodeState::Spare
    }

    /// Returns whether the node is a spare, or was one until its current drain. Such a node has no
    /// jobs.
    pub(crate) fn is_idle_as_spare(&self) -> bool {
        let drains = matches!(self.scheduling_state, SchedulingState::Draining(_));
        self.spare_since.is_some() || (drains && self.spare_before_drain)
    }
}

impl FleetState {
    /// Returns a pool's desired size: its target, its spares, and extra machines that cover for
    /// those cut off by a long switch or NVLink outage.
    pub fn wanted_size(&self, pool: &Pool) -> u32 {
        let size = pool.target + self.wanted_spares(pool.name.as_str(), pool.target);
        size + self.wanted_substitutes(pool.name.as_str(), size)
    }

    /// Returns a pool's desired spare count. Spares only use the room between `target` and
    /// `max_nodes`.
    pub fn wanted_spares(&self, pool: &str, target: u32) -> u32 {
        let room = self.pool_spec(pool).map_or(0, |spec| spec.max_nodes.saturating_sub(target));
        self.configured_spares(pool).min(room)
    }

    /// Returns how many of a pool's nodes should be in service, and how many should be spares. An
    /// external pool takes its spares from its members, and keeps at least one in service.
    pub fn target_and_spares(&self, pool: &Pool) -> (u32, u32) {
        let name = pool.name.as_str();
        let is_observed = self.pool_spec(name).is_some_and(|spec| Mode::of(spec) == Mode::Observe);
        match self.member_count(name) {
            Some(members) if is_observed => (members, 0),
            Some(members) => {
                let spares = self.configured_spares(name).min(members.saturating_sub(1));
                (members - spares, spares)
            }
            None => (pool.target, self.wanted_spares(name, pool.target)),
        }
    }

    fn configured_spares(&self, pool: &str) -> u32 {
        let spec = self.pool_spec(pool).filter(|spec| !spec.retiring);
        let Some(spec) = spec else { return 0 };
        let domains = self.lacking_spares(pool).map_or(1, |domains| count(domains.keys()));
        spec.spares.saturating_mul(domains)
    }

    /// Returns each NVLink domain's shortfall of ready spares (negative for a surplus), omitting
    /// domains too small for spares. Returns `None` unless the pool keeps spares per domain.
    fn lacking_spares<'a>(&'a self, pool: &'a str) -> Option<BTreeMap<&'a str, i64>> {
        let wanted = self.pool_spec(pool).filter(|spec| spec.spares_per_nvlink_domain)?.spares;
        let mut domains = BTreeMap::<_, (u32, i64)>::new();
        let running = self.nodes.in_pool(pool).filter(|node| self.is_member(node));
        for (domain, node) in running.filter_map(|node| Some((node.nvlink_domain()?, node))) {
            let (size, lacking) = domains.entry(domain).or_insert((0, wanted.into()));
            *size += 1;
            *lacking -= i64::from(self.node_state(node, false) == NodeState::Spare);
        }
        let large = domains.into_iter().filter(|(_, (size, _))| *size > wanted);
        Some(large.map(|(domain, (_, lacking))| (domain, lacking)).collect())
    }

    /// Returns a predicate for the nodes that may become spares: those in service and, if the pool
    /// keeps spares in each NVLink domain, in a domain that lacks a spare.
    pub fn may_become_spare<'a>(&'a self, pool: &'a str) -> impl Fn(&Node) -> bool {
        let lacking = self.lacking_spares(pool);
        move |node| {
            let is_lacking = |all: &BTreeMap<&str, i64>| {
                node.nvlink_domain().and_then(|own| all.get(own)).is_some_and(|one| *one > 0)
            };
            !node.wants_attention()
                && self.named_by(node).is_none()
                && self.mode_of(node) > Mode::Observe
                && !self.is_in_outage(node)
                && (!self.needs_cover(node) || may_still_join(node))
                && lacking.as_ref().is_none_or(is_lacking)
        }
    }

    /// Returns a spare that its NVLink domain does not need, if a node of another domain can become
    /// a spare instead. Returns `None` if the pool has too many spares, as it will scale down.
    pub fn misplaced_spare<'a>(&'a self, pool: &'a Pool) -> Option<&'a Arc<Node>> {
        let name = pool.name.as_str();
        let lacking = self.lacking_spares(name)?;
        let spare = self.ready_spares(name).find(|node| {
            node.nvlink_domain().and_then(|own| lacking.get(own)).is_none_or(|one| *one < 0)
        })?;
        let may_become_spare = self.may_become_spare(name);
        let can_move = count(self.ready_spares(name)) <= self.target_and_spares(pool).1
            && self.nodes.in_pool(name).any(|node| may_become_spare(node));
        can_move.then_some(spare)
    }

    /// Returns the pool's spares that can be activated immediately, sorted by id.
    pub fn ready_spares<'a>(&'a self, pool: &'a str) -> impl Iterator<Item = &'a Arc<Node>> {
        self.inactive_in(pool).filter(|node| self.node_state(node, false) == NodeState::Spare)
    }

    /// Returns the pool's target minus its nodes in service.
    pub fn vacancies(&self, pool: &Pool) -> u32 {
        self.target_and_spares(pool).0.saturating_sub(self.in_service(pool.name.as_str()))
    }

    /// How many nodes of a pool should become spares now.
    pub fn spares_to_reserve(&self, pool: &Pool) -> u32 {
        self.surplus_for_spares(pool, 0)
    }

    /// Returns whether an active node of the pool should become a spare now. A new node does so
    /// before it has joined its scheduler, so that no job ever starts on it.
    pub(crate) fn should_become_spare(&self, pool: &Pool, node: &Node) -> bool {
        self.surplus_for_spares(pool, self.needs_cover(node).into()) > 0
            && self.may_become_spare(pool.name.as_str())(node)
    }

    /// Returns whether the node is active, but its pool needs a spare in its place because its
    /// scheduler starts no jobs on it.
    fn needs_cover(&self, node: &Node) -> bool {
        self.supports(Feature::Serving) && node.is_withheld()
    }

    /// Returns how many nodes should become spares once `joining` more nodes are in service.
    fn surplus_for_spares(&self, pool: &Pool, joining: u32) -> u32 {
        let name = pool.name.as_str();
        let (target, wanted) = self.target_and_spares(pool);
        if wanted == 0 {
            return 0;
        }
        let lacking = wanted.saturating_sub(count(self.ready_spares(name)));
        lacking.min((self.in_service(name) + joining).saturating_sub(target))
    }

    /// Returns the pool that can lend `pool` a spare, and the instance that it receives in
    /// exchange. The exchange keeps both sizes constant, so a pool at its maximum can still borrow.
    pub fn shared_spare(&self, pool: &Pool) -> Option<(&Arc<Pool>, Option<&Arc<Instance>>)> {
        let name = pool.name.as_str();
        let spec = self.pool_spec(name)?;
        let lender = self
            .pool(&spec.spares_from)
            .filter(|_| !self.is_paused(&spec.spares_from) && !self.is_paused(name))?;
        let has_one = count(self.ready_spares(&spec.spares_from)) > self.vacancies(lender);
        if !has_one
            || self.pool_restriction(name).or(self.pool_restriction(&spec.spares_from)).is_some()
            || self.is_retiring(&spec.spares_from)
            || self.vacancies(pool) <= count(self.ready_spares(name))
        {
            return None;
        }
        // An instance and its replacement must stay in one pool, so neither is traded for a spare.
        let is_alone = |one: &&Arc<Instance>| {
            let replaced = one.replaces.as_ref().and_then(|id| self.instance(id.as_str()));
            !one.is_being_replaced() && replaced.is_none_or(|old| !old.is_being_replaced())
        };
        let failed = self
            .inactive_in(name)
            .filter(|node| (node.health.latched && !node.is_only_held()) || node.is_lost());
        let booting = self
            .instances_in_state(InstanceState::PendingRegistration)
            .filter(|one| one.pool == pool.name);
        let exchanged =
            failed.filter_map(|node| self.instance_of(node)).chain(booting).find(is_alone);
        let counts = self.pool_counts(name);
        let has_room = counts.size() < pool.target && counts.occupancy() < spec.max_nodes;
        (exchanged.is_some() || has_room).then_some((lender, exchanged))
    }

    /// Clears a node's spare status and adds its idle cost to the pool's totals.
    pub(crate) fn end_spare(&mut self, node: &Node) {
        if node.spare_since.is_none() {
            return;
        }
        let cost = self.idle_cost(node, self.log_time());
        if let Some(totals) = self.spare_totals_mut(node) {
            totals.idle_nano_dollars = totals.idle_nano_dollars.saturating_add(cost);
        }
        self.nodes.update(node.id.as_str(), |record| record.spare_since = None);
    }

    pub(crate) fn spare_totals_mut(
        &mut self,
        node: &Node,
    ) -> Option<&mut navarch_proto::fleet::SpareTotals> {
        let pool = self.pools.get_mut(node.pool.as_ref()?)?;
        Some(Arc::make_mut(pool).spare_totals.get_or_insert_default())
    }

    /// Returns the hourly price of a node's machine, or 0 if none is recorded.
    pub fn spare_price(&self, node: &Node) -> f64 {
        let recorded = self.instance_of(node).map(|instance| instance.price_per_hour);
        recorded.or(self.external_pool_of(node).map(|one| one.price_per_hour)).unwrap_or(0.0)
    }

    /// Returns what a spare has cost since it became one, in nanodollars (USD).
    pub fn idle_cost(&self, node: &Node, now: LogTime) -> u64 {
        let price = self.spare_price(node);
        let days = cost_by_day(price, (node.spare_since.unwrap_or(now), now));
        days.map(|(_, nano_dollars)| nano_dollars).fold(0, u64::saturating_add)
    }

    fn in_service(&self, pool: &str) -> u32 {
        let members = self.member_count(pool).unwrap_or(self.pool_counts(pool).running);
        members.saturating_sub(count(self.out_of_service(pool)))
    }

    /// Returns the members of a pool that accept no work. Nodes that are cordoned
    /// only for an active check are left out, because the check is brief and needs no spare.
    pub fn out_of_service<'a>(&'a self, pool: &str) -> impl Iterator<Item = &'a Arc<Node>> {
        let is_out = move |node: &Node| match node.state(false) {
            _ if node.is_withheld() => self.needs_cover(node),
            NodeState::Cordoned => !node.is_being_checked() || node.spare_since.is_some(),
            state => !state.is_in_service(),
        };
        let unreachable = self.nodes_in_outage(pool).into_iter().map(|(node, _)| node);
        let inactive = self.running_in(pool, self.nodes.inactive_or_withheld());
        let inactive = inactive.filter(move |node| is_out(node));
        inactive.chain(unreachable.filter(move |node| !is_out(node)))
    }

    /// Returns a pool's inactive members. An index avoids scanning healthy nodes.
    pub fn inactive_in<'a>(&'a self, pool: &str) -> impl Iterator<Item = &'a Arc<Node>> {
        self.running_in(pool, self.inactive_nodes())
    }

    /// Returns those of `nodes` that are members of a pool.
    fn running_in<'a>(
        &'a self,
        pool: &str,
        nodes: impl Iterator<Item = &'a Arc<Node>>,
    ) -> impl Iterator<Item = &'a Arc<Node>> {
        nodes
            .filter(move |node| {
                !node.is_gone() && node.pool.as_ref().is_some_and(|own| own.as_str() == pool)
            })
            .filter(|node| self.is_member(node))
    }
}

/// Returns whether the node is new, and its scheduler may still start to use it.
fn may_still_join(node: &Node) -> bool {
    node.is_joining() && node.unusable_for_good().is_none()
}

fn count(items: impl Iterator) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}
