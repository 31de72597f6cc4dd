//! Determines which nodes are sending heartbeats and which are silent.

use std::collections::{BTreeSet, HashMap, HashSet};

use imbl::OrdMap;
use navarch_fleet::{
    BreakerKey, BreakerScope, Domain, FleetState, InstanceState, LogTime, Node, Presence,
};
use navarch_store::liveness::{self, LastHeartbeat, Liveness};

use super::missing_instances::MissingInstances;

/// The least silence that counts for a machine that its owner may have removed, in milliseconds.
/// The next poll of its scheduler shows the removal within this time.
const REMOVAL_LAG_MS: u64 = 6_000;

/// One node's heartbeat status, as observed by the leader.
#[derive(Clone, Copy)]
pub(crate) struct NodeHeartbeat<'a> {
    /// The observed node.
    pub(crate) node: &'a Node,
    /// The latest of the node's last heartbeat, its registration and the start of the leader
    /// session.
    last_seen_ms: u64,
    /// Whether the node has sent no heartbeat for 1.5 intervals, or its machine is missing from the
    /// provider's listing.
    pub(crate) silent: bool,
    /// How long the node may be silent before it is declared lost.
    pub(crate) timeout_ms: u64,
    /// When the node's breaker last closed, or adopt mode ended. Earlier silence does not count toward the timeout.
    resumed_ms: u64,
    /// Whether the node is lost and its instance is no longer running or already has a running
    /// replacement.
    pub(crate) replaced: bool,
}

impl NodeHeartbeat<'_> {
    /// Returns how long the node has been silent, in milliseconds.
    pub(crate) fn silent_for_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.last_seen_ms)
    }

    /// Returns the time on the replicated clock at which the node will have been silent for
    /// `timeouts` heartbeat timeouts.
    pub(crate) fn due_ms(&self, timeouts: u64) -> u64 {
        let counts_from = self.last_seen_ms.max(self.resumed_ms);
        counts_from.saturating_add(self.timeout_ms.saturating_mul(timeouts))
    }
}

/// The heartbeat status of all nodes at one point in time.
pub(crate) struct HeartbeatSnapshot<'a> {
    fleet: &'a FleetState,
    heartbeats: OrdMap<u32, LastHeartbeat>,
    opened_ms: u64,
    /// The heartbeat interval assumed for nodes that have sent no heartbeat to this leader. The
    /// previous leader computed its intervals the same way.
    usual_interval_ms: u32,
    inactive_instances: HashSet<&'a str>,
    missing: BTreeSet<String>,
    close_times: BreakerCloseTimes<'a>,
    now_ms: u64,
}

impl<'a> HeartbeatSnapshot<'a> {
    /// Captures the leader's record of heartbeats and missing machines.
    pub(crate) fn new(
        fleet: &'a FleetState,
        liveness: &Liveness,
        missing_instances: &MissingInstances,
        now_ms: u64,
    ) -> Self {
        Self {
            fleet,
            heartbeats: liveness.by_number(),
            opened_ms: liveness.session_opened_ms(),
            usual_interval_ms: liveness::interval_hint_ms(fleet.settings(), fleet.node_count()),
            inactive_instances: inactive_instances(fleet),
            missing: missing_instances.all(),
            close_times: BreakerCloseTimes::of(fleet, LogTime::from_ms(now_ms)),
            now_ms,
        }
    }

    /// Returns whether this replica has been the leader long enough to detect missed heartbeats.
    pub(crate) fn can_judge(&self) -> bool {
        let silence_ms = silence_ms(self.usual_interval_ms);
        self.opened_ms.saturating_add(silence_ms) < self.now_ms
    }

    /// Returns the nodes that are expected to send heartbeats. Nodes whose instance is failed,
    /// terminating or terminated are excluded, unless they were already lost.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeHeartbeat<'a>> {
        let nodes = self.fleet.nodes().filter(|node| self.expects_heartbeats(node));
        nodes.map(|node| self.status_of(node))
    }

    fn expects_heartbeats(&self, node: &Node) -> bool {
        let instance = node.instance_id.as_ref();
        let leaves = || instance.is_some_and(|id| self.inactive_instances.contains(id.as_str()));
        let is_removed = instance.is_none() && self.fleet.presence(node, false) == Presence::Gone;
        !node.is_gone() && !is_removed && (node.is_lost() || !leaves())
    }

    fn status_of(&self, node: &'a Node) -> NodeHeartbeat<'a> {
        let heartbeat = self.heartbeats.get(&node.number.0).copied().unwrap_or_default();
        // The heartbeat time from the Raft log is used only if this leader has received no
        // heartbeat from the node. A heartbeat that this leader received is always at least as
        // recent.
        let logged = match heartbeat.seen_ms {
            0 => self.fleet.last_seen(node.number).map_or(0, |seen| seen.at.as_ms()),
            _ => 0,
        };
        let registered_ms = node.registered_at.as_ms();
        let last_seen_ms = heartbeat.seen_ms.max(logged).max(registered_ms).max(self.opened_ms);
        let interval_ms = match heartbeat.told_interval_ms {
            0 => self.usual_interval_ms,
            assigned_ms => assigned_ms,
        };
        let silent_ms = self.now_ms.saturating_sub(last_seen_ms);
        let has_owner = node.instance_id.is_none() && node.has_joined_scheduler();
        let least_ms = if has_owner { REMOVAL_LAG_MS } else { 0 };
        NodeHeartbeat {
            node,
            last_seen_ms,
            silent: silent_ms >= silence_ms(interval_ms).max(least_ms) || self.is_missing(node),
            timeout_ms: liveness::timeout_ms(self.fleet.settings(), interval_ms).max(2 * least_ms),
            resumed_ms: self.close_times.of_node(node).max(node.resumed_ms()),
            replaced: node.is_lost() && self.is_replaced(node),
        }
    }

    fn is_replaced(&self, node: &Node) -> bool {
        let id = node.instance_id.as_ref();
        let instance = id.and_then(|id| self.fleet.instance(id.as_str()));
        instance.is_some_and(|instance| {
            let successor = instance.replaced_by.as_ref();
            let successor = successor.and_then(|id| self.fleet.instance(id.as_str()));
            instance.state != InstanceState::Running
                || successor.is_some_and(|one| one.state == InstanceState::Running)
        })
    }

    fn is_missing(&self, node: &Node) -> bool {
        !self.missing.is_empty()
            && node.instance_id.as_ref().is_some_and(|id| self.missing.contains(id.as_str()))
    }
}

/// Returns how long a node must go without a heartbeat to count as silent: 1.5 intervals.
pub(super) fn silence_ms(interval_ms: u32) -> u64 {
    u64::from(interval_ms).saturating_mul(3) / 2
}

/// Returns the IDs of failed, terminating and terminated instances. These are few, so collecting
/// them is cheaper than one instance lookup per node.
fn inactive_instances(fleet: &FleetState) -> HashSet<&str> {
    let states = [InstanceState::Terminating, InstanceState::Terminated, InstanceState::Failed];
    let instances = states.into_iter().flat_map(|state| fleet.instances_in_state(state));
    instances.map(|instance| instance.id.as_str()).collect()
}

/// The time at which each breaker last closed, in milliseconds.
#[derive(Default)]
struct BreakerCloseTimes<'a> {
    fleet_ms: u64,
    pools: HashMap<&'a str, u64>,
    zones: HashMap<ZoneName<'a>, u64>,
    domains: HashMap<Domain<'a>, u64>,
}

impl<'a> BreakerCloseTimes<'a> {
    fn of(fleet: &'a FleetState, now: LogTime) -> Self {
        let mut all = Self::default();
        let mut any_zone = false;
        for (key, breaker) in fleet.breakers() {
            let Some(at) = breaker.resumed(now) else { continue };
            match key.scope {
                BreakerScope::Fleet => all.fleet_ms = at.as_ms(),
                BreakerScope::Pool => {
                    all.pools.insert(&key.name, at.as_ms());
                }
                BreakerScope::Zone => any_zone = true,
                BreakerScope::Domain => {
                    all.domains.insert(Domain::named(&key.name), at.as_ms());
                }
            }
        }
        if any_zone {
            for (zone, _) in fleet.zones() {
                let breaker = fleet.breaker(&BreakerKey::zone(zone));
                if let Some(at) = breaker.and_then(|breaker| breaker.resumed(now)) {
                    all.zones.insert((&zone.provider, &zone.region, &zone.zone), at.as_ms());
                }
            }
        }
        all
    }

    fn of_node(&self, node: &Node) -> u64 {
        let pool_ms = self.pools.get(pool_of(node)).copied().unwrap_or(0);
        let zone_ms = match self.zones.is_empty() {
            true => 0,
            false => self.zones.get(&zone_of(node)).copied().unwrap_or(0),
        };
        let domains = (!self.domains.is_empty()).then(|| node.domains()).into_iter().flatten();
        let domain_ms = domains.filter_map(|domain| self.domains.get(&domain).copied()).max();
        self.fleet_ms.max(pool_ms).max(zone_ms).max(domain_ms.unwrap_or(0))
    }
}

/// A zone's provider, region and name. Different clouds may use the same zone name.
pub(super) type ZoneName<'a> = (&'a str, &'a str, &'a str);

/// Returns the pool that a node is counted in. Standalone nodes without a pool share the empty
/// name.
pub(super) fn pool_of(node: &Node) -> &str {
    node.pool.as_ref().map_or("", |pool| pool.as_str())
}

pub(super) fn zone_of(node: &Node) -> ZoneName<'_> {
    (&node.provider, &node.region, &node.zone)
}
