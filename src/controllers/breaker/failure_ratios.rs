//! Computes the share of failing nodes in each pool and zone. A large share suggests a common
//! cause, such as a network outage, instead of individual node failures.

use std::collections::HashMap;

use navarch_fleet::{
    BreakerCounts, BreakerKey, BreakerScope, FleetState, Liveness as Heartbeat, LogTime, Node,
};
use navarch_proto::fleet::Settings;

use super::{
    domains::{self, Domains},
    heartbeats::{NodeHeartbeat, ZoneName, pool_of, zone_of},
};

/// A breaker never opens for this many failing nodes or fewer.
pub(crate) const FEW: usize = 2;

/// Counts of failing nodes for the whole fleet, each pool and each zone.
pub(crate) struct FailureRatios<'a> {
    settings: &'a Settings,
    pub(super) whole: Group,
    pools: HashMap<&'a str, Group>,
    zones: HashMap<ZoneName<'a>, Group>,
    /// The node counts for each failure domain.
    pub(super) domains: Domains<'a>,
    /// Whether any node is sending heartbeats.
    pub(super) any_heartbeat: bool,
}

/// The node counts and relevant breaker state of one breaker scope: the fleet, a pool or a zone.
pub(crate) struct Group {
    /// The breaker that these nodes belong to.
    pub(crate) key: BreakerKey,
    share: Share,
    /// Only nodes marked unhealthy after this time count toward the breaker threshold. It is the
    /// start of the breaker's sliding time window, which stops moving while the breaker is open.
    /// The nodes that opened the breaker therefore count until an operator clears their status.
    unhealthy_from_ms: u64,
    /// Whether an operator has forced the breaker closed.
    pub(super) forced_closed: bool,
    /// Whether the breaker is recorded as tripped.
    pub(super) is_tripped: bool,
}

#[derive(Clone, Copy, Default)]
struct Share {
    lost: usize,
    silent: usize,
    unhealthy: usize,
    all: usize,
    /// Number of lost nodes whose instance is no longer running or already has a running
    /// replacement.
    replaced: usize,
}

impl Share {
    fn troubled(self) -> usize {
        self.lost + self.silent + self.unhealthy
    }

    /// Returns whether at most one node is failing, which may be a coincidence even in a small pool.
    fn is_isolated(self) -> bool {
        self.troubled() <= 1
    }

    fn is_above(self, percent: u32) -> bool {
        self.troubled() * 100 > self.all * percent as usize
    }
}

/// Whether a breaker should open or may close, based on the current node counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BreakerAssessment {
    /// Whether so many nodes are failing that Navarch must stop declaring nodes lost and replacing
    /// them.
    pub(crate) mass: bool,
    /// Whether so few nodes are failing that the breaker can close if this lasts for the breaker's
    /// whole time window.
    pub(crate) calm: bool,
    /// The node counts that the assessment is based on.
    pub(crate) counts: BreakerCounts,
}

impl Group {
    pub(super) fn of(fleet: &FleetState, key: BreakerKey, now_ms: u64) -> Self {
        let window_ms = fleet.settings().breaker_window_ms;
        let now = LogTime::from_ms(now_ms);
        let breaker = fleet.breaker(&key);
        let opened_ms =
            breaker.and_then(|one| one.opening.as_ref()).map_or(now_ms, |one| one.at.as_ms());
        Self {
            share: Share::default(),
            unhealthy_from_ms: opened_ms.saturating_sub(window_ms),
            forced_closed: breaker.is_some_and(|one| one.is_forced_closed(now)),
            is_tripped: breaker.is_some_and(|one| one.opening.is_some()),
            key,
        }
    }

    /// Counts a node in the first category that applies: lost, silent or unhealthy, unless
    /// maintenance or a cloud notice explains its outage. Returns whether the node was counted as
    /// failing.
    pub(super) fn count(
        &mut self,
        fleet: &FleetState,
        one: &NodeHeartbeat<'_>,
        now: LogTime,
    ) -> bool {
        let before = self.share.troubled();
        self.count_as_working();
        self.share.replaced += usize::from(one.replaced);
        if fleet.is_outage_expected(one.node, now) || fleet.is_kept(one.node, now) {
            return false;
        }
        let faulty_since = fleet.counted_fault_since(one.node, now);
        if one.node.is_lost() {
            self.share.lost += 1;
        } else if one.silent {
            self.share.silent += 1;
        } else if faulty_since.is_some_and(|at| at.as_ms() > self.unhealthy_from_ms) {
            self.share.unhealthy += 1;
        }
        self.share.troubled() > before
    }

    pub(super) fn count_as_working(&mut self) {
        self.share.all += 1;
    }

    pub(super) fn counts(&self) -> BreakerCounts {
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let Share { lost, silent, unhealthy, all, replaced: _ } = self.share;
        BreakerCounts {
            lost: count(lost),
            silent: count(silent),
            unhealthy: count(unhealthy),
            size: count(all),
        }
    }
}

impl<'a> FailureRatios<'a> {
    /// Counts the failing nodes of every breaker.
    pub(crate) fn of(
        fleet: &'a FleetState,
        nodes: impl IntoIterator<Item = NodeHeartbeat<'a>>,
        now_ms: u64,
    ) -> Self {
        let window_ms = fleet.settings().breaker_window_ms;
        let now = LogTime::from_ms(now_ms);
        let mut failure_ratios = Self {
            settings: fleet.settings(),
            whole: Group::of(fleet, BreakerKey::fleet(), now_ms),
            pools: HashMap::new(),
            zones: HashMap::new(),
            domains: Domains::new(),
            any_heartbeat: false,
        };
        for one in nodes {
            // A node lost before the breaker's sliding time window is ignored, because it does not
            // indicate a current outage and would keep the breaker open forever.
            let long_lost = match &one.node.liveness {
                Heartbeat::Lost(loss) => loss.at.plus_ms(window_ms).as_ms() <= now_ms,
                Heartbeat::Beating => false,
            };
            failure_ratios.any_heartbeat |= !(one.silent || one.node.is_lost());
            if long_lost {
                continue;
            }
            let pool = pool_of(one.node);
            let new = || Group::of(fleet, BreakerKey::pool(pool), now_ms);
            failure_ratios.pools.entry(pool).or_insert_with(new).count(fleet, &one, now);
            let new = || Group::of(fleet, BreakerKey::zone(&one.node.zone_key()), now_ms);
            failure_ratios
                .zones
                .entry(zone_of(one.node))
                .or_insert_with(new)
                .count(fleet, &one, now);
            failure_ratios.whole.count(fleet, &one, now);
            if one.node.nearest_domain().is_some() {
                let is_closed =
                    failure_ratios.wider_groups(one.node).any(|group| group.forced_closed);
                domains::count(&mut failure_ratios.domains, fleet, one, is_closed, now);
            }
        }
        failure_ratios
    }

    /// Returns whether no node sends heartbeats in a fleet so small that all of its nodes may
    /// really be down.
    pub(crate) fn is_tiny_and_silent(&self) -> bool {
        !self.any_heartbeat && self.whole.share.all <= FEW
    }

    /// Returns the breaker with the widest scope that covers `node` and that the current failure
    /// counts would open, if any.
    pub(crate) fn breaker_check(&self, node: &Node) -> Option<BreakerKey> {
        let domains = node.domains().filter_map(|domain| Some(&self.domains.get(&domain)?.group));
        self.wider_check(node).or_else(|| self.first_mass(domains))
    }

    /// Returns the fleet, pool or zone breaker of `node` that current failures would open, if any.
    pub(super) fn wider_check(&self, node: &Node) -> Option<BreakerKey> {
        self.first_mass(self.wider_groups(node))
    }

    fn wider_groups<'b>(&'b self, node: &'b Node) -> impl Iterator<Item = &'b Group> {
        let groups =
            [Some(&self.whole), self.pools.get(pool_of(node)), self.zones.get(&zone_of(node))];
        groups.into_iter().flatten()
    }

    fn first_mass<'b>(&self, mut groups: impl Iterator<Item = &'b Group>) -> Option<BreakerKey> {
        groups
            .find(|group| !group.forced_closed && self.judge(group).mass)
            .map(|group| group.key.clone())
    }

    /// Returns the number of nodes in `node`'s pool that are expected to send heartbeats. A lost
    /// node and its replacement count as one.
    pub(crate) fn pool_size(&self, node: &Node) -> usize {
        let group = self.pools.get(pool_of(node));
        group.map_or(0, |group| group.share.all - group.share.replaced)
    }

    /// Returns the counts for the fleet and for every pool and zone that has nodes.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &Group> {
        [&self.whole].into_iter().chain(self.pools.values()).chain(self.zones.values())
    }

    /// Decides whether the breaker of a group of nodes should open or may close. The fleet-wide
    /// breaker opens when every zone exceeds the failure threshold or no node sends heartbeats.
    pub(crate) fn judge(&self, group: &Group) -> BreakerAssessment {
        let is_mostly = |one: &Group| one.share.is_above(self.settings.breaker_open_percent);
        let (mass, calm) = if group.key == self.whole.key {
            let everywhere = !self.any_heartbeat || self.zones.values().all(is_mostly);
            let somewhere = self.zones.values().any(|zone| self.is_calm(zone.share));
            (everywhere, (self.any_heartbeat && somewhere) || group.share.is_isolated())
        } else {
            (is_mostly(group), self.is_calm(group.share))
        };
        let is_small =
            group.key.scope == BreakerScope::Domain && group.share.all < domains::LEAST_NODES;
        BreakerAssessment {
            mass: mass && !is_small && group.share.troubled() > FEW,
            calm,
            counts: group.counts(),
        }
    }

    /// Returns whether the share of failing nodes is low enough for the breaker to close.
    fn is_calm(&self, share: Share) -> bool {
        let percent = self.settings.breaker_close_percent as usize;
        share.is_isolated() || share.troubled() * 100 < share.all * percent
    }
}
