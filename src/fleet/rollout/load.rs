use std::collections::BTreeSet;

use super::model::{Member, Rollout};
use crate::{
    breaker::model::BreakerScope,
    ids::{NodeId, PoolName},
    instance::{model::Instance, state::InstanceState},
    node::model::Node,
    operation::model::Step,
    replay::feature::Feature,
    state::FleetState,
};

/// The longest time until the log has a heartbeat.
const DIGEST_MS: u64 = 10_000;

/// The unavailable nodes and machines that count against a rollout's `max_unavailable`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RolloutLoad {
    /// The nodes that any rollout has in progress. Each counts until it, or its machine's
    /// replacement, is verified.
    pub in_progress: usize,
    /// How many of the nodes in progress are still in service, because their drain has not started.
    pub waiting: usize,
    /// The nodes that are out of service for reasons other than a rollout, except working spares.
    pub others: Vec<NodeId>,
    /// The machines that were removed outside a rollout and have no running replacement.
    pub missing: usize,
}

impl RolloutLoad {
    /// Returns the number to compare with `max_unavailable`.
    pub fn total(&self) -> usize {
        self.in_progress + self.others.len() + self.missing
    }

    /// Lists the unavailable nodes by category, for messages.
    pub fn describe(&self) -> String {
        let named: Vec<_> = self.others.iter().take(3).map(NodeId::as_str).collect();
        let more = if self.others.len() > named.len() { ", ..." } else { "" };
        let others = format!("out of service for other reasons ({}{more})", named.join(", "));
        let parts = [
            (self.in_progress, "in progress"),
            (self.others.len(), &others),
            (self.missing, "not replaced or launched yet"),
        ];
        let parts = parts.into_iter().filter(|(count, _)| *count > 0);
        parts.map(|(count, what)| format!("{count} {what}")).collect::<Vec<_>>().join(", ")
    }
}

impl Node {
    /// Returns whether the node is unhealthy or unconfirmed, or is cordoned other than as a spare.
    pub fn is_out_of_service(&self) -> bool {
        let is_held =
            self.wants_attention() || self.is_cordoned_by_others() || self.is_unconfirmed();
        !self.is_gone() && self.spare_since.is_none() && is_held
    }
}

impl FleetState {
    /// Counts what is unavailable in the rollout's pools. Nodes without a pool count only if they
    /// are part of the rollout.
    pub fn rollout_load(&self, rollout: &Rollout) -> RolloutLoad {
        let mut load = self.count_load(rollout, true);
        let silent = self.silent_behind_breakers(rollout, &load);
        load.others.extend(silent);
        load
    }

    /// Returns whether the log lacks a heartbeat of the node that it should have by now.
    #[doc(hidden)]
    pub fn has_missed_heartbeat(&self, node: &Node) -> bool {
        let limit_ms = self.settings.heartbeat_interval_ms.saturating_mul(3) / 2 + DIGEST_MS;
        self.last_seen(node.number).is_some_and(|seen| seen.at.plus_ms(limit_ms) < self.log_time)
    }

    /// Returns the nodes that `load` lacks because an open breaker keeps them from being declared
    /// lost. A node counts until the log has a heartbeat from after its breaker tripped.
    pub(crate) fn silent_behind_breakers(
        &self,
        rollout: &Rollout,
        load: &RolloutLoad,
    ) -> Vec<NodeId> {
        if !self.breakers().any(|(_, breaker)| breaker.is_open(self.log_time)) {
            return Vec::new();
        }
        let is_silent = |node: &Node| {
            // A domain's breaker lists its unreachable nodes, so `load` has those.
            let open = self.stopped_by(node, self.log_time);
            let open = open.filter(|(key, _)| key.scope != BreakerScope::Domain);
            let Some((_, breaker)) = open else { return false };
            let seen_at = self.last_seen(node.number).map_or(node.registered_at, |seen| seen.at);
            breaker.opening.as_ref().is_some_and(|trip| seen_at < trip.at)
                || self.has_missed_heartbeat(node)
        };
        let pools: BTreeSet<_> = rollout.pools().collect();
        let in_progress = pools.iter().flat_map(|pool| self.members_in_progress(*pool));
        let counted: BTreeSet<_> = in_progress.map(|(id, _)| id).chain(&load.others).collect();
        let silent = self.nodes.iter().filter(|node| {
            pools.contains(&node.pool.as_ref())
                && (node.pool.is_some() || rollout.member(node.id.as_str()).is_some())
                && !node.is_gone()
                && !node.is_out_of_service()
                && node.spare_since.is_none()
                && !counted.contains(&node.id)
                && is_silent(node)
        });
        silent.map(|node| node.id.clone()).collect()
    }

    /// Returns the load that the state machine enforces at the group's feature level.
    pub(crate) fn enforced_load(&self, rollout: &Rollout) -> RolloutLoad {
        self.count_load(rollout, self.supports(Feature::Serving))
    }

    fn count_load(&self, rollout: &Rollout, counts_unusable: bool) -> RolloutLoad {
        let mut load = RolloutLoad::default();
        for pool in rollout.pools() {
            self.add_load(rollout, pool, counts_unusable, &mut load);
        }
        load
    }

    /// Returns the nodes of a pool that any rollout has in progress.
    pub(crate) fn members_in_progress<'a>(
        &'a self,
        pool: Option<&'a PoolName>,
    ) -> impl Iterator<Item = (&'a NodeId, &'a Member)> {
        let all = self.rollouts().flat_map(|rollout| rollout.in_progress());
        all.filter(move |(_, member)| member.pool.as_ref() == pool)
    }

    /// Returns whether the node's machine is terminated or about to be, or its record is dropped.
    pub fn has_left(&self, id: &NodeId) -> bool {
        self.node(id.as_str()).is_none_or(|node| self.is_leaving(node))
    }

    fn add_load(
        &self,
        rollout: &Rollout,
        pool: Option<&PoolName>,
        counts_unusable: bool,
        load: &mut RolloutLoad,
    ) {
        let counts = |id: &NodeId| pool.is_some() || rollout.member(id.as_str()).is_some();
        // Nodes and missing machines counted as in progress must not also count as unavailable.
        let (mut counted, mut counted_missing) = (BTreeSet::new(), 0);
        for (id, member) in self.members_in_progress(pool).filter(|(id, _)| counts(id)) {
            let successor = member.successor.as_ref().and_then(|id| self.instance(id.as_str()));
            let successor = successor.filter(|one| one.state == InstanceState::Running);
            let operation = self.node(id.as_str()).and_then(|node| node.operation());
            load.in_progress += 1;
            load.waiting += usize::from(operation.is_some_and(|one| !one.holds_node()));
            counted_missing += usize::from(self.has_left(id) && successor.is_none());
            counted.insert(id);
            // A replacement node that fails after its verification counts separately as
            // unavailable.
            if !operation
                .is_some_and(|one| one.has_done(Step::LaunchReplacement) && !one.holds_node())
            {
                counted.extend(successor.and_then(|one| one.node_id.as_ref()));
            }
        }
        let tracked = self.tracked_nodes().filter(|node| !node.wants_attention());
        let mut paired = 0;
        for node in self.inactive_nodes().chain(tracked).filter(|one| one.pool.as_ref() == pool) {
            paired += u32::from(self.instance_of(node).is_some_and(|one| self.is_doubled(one)));
            if node.is_out_of_service() && counts(&node.id) && !counted.contains(&node.id) {
                load.others.push(node.id.clone());
                counted_missing += usize::from(self.is_leaving(node));
            }
        }
        // The nodes of an unreachable rack stay active, because its breaker is open.
        let silent = self.domain_trips().flat_map(|trip| &trip.unreachable);
        let silent = silent.filter_map(|id| self.node(id.as_str()));
        let silent = silent.filter(|node| node.spare_since.is_none());
        // A broken node may have become a spare, so spares count if the scheduler cannot use them.
        let unusable = self.nodes.inactive_or_withheld();
        let unusable = unusable
            .filter(|node| counts_unusable && node.unusable().is_some_and(|one| !one.is_set_aside));
        for node in silent.chain(unusable) {
            if !node.is_gone()
                && !node.is_out_of_service()
                && node.pool.as_ref() == pool
                && counts(&node.id)
                && counted.insert(&node.id)
            {
                load.others.push(node.id.clone());
            }
        }
        if let Some(pool) = pool.and_then(|name| self.pool(name.as_str())) {
            let running = self.pool_counts(pool.name.as_str()).running.saturating_sub(paired);
            // A scale-up that the providers have no capacity for does not block a rollout.
            let missing = pool.grown_to.min(self.wanted_size(pool)).saturating_sub(running);
            load.missing += (missing as usize).saturating_sub(counted_missing);
        }
    }

    /// Returns whether both the instance and its replacement are running.
    fn is_doubled(&self, instance: &Instance) -> bool {
        let replacement = instance.replaced_by.as_ref().and_then(|id| self.instance(id.as_str()));
        instance.is_being_replaced()
            && replacement.is_some_and(|one| one.state == InstanceState::Running)
    }
}
