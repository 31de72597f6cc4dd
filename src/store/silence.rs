//! Decides whether a node is shown as silent, meaning that its heartbeats are overdue. The
//! replicated state marks a node as lost only later, and an open breaker can delay that
//! indefinitely.

use navarch_fleet::{FleetState, LogTime, Node, NodeState};

use crate::{
    heartbeat_timing::{interval_hint_ms, timeout_ms},
    liveness::Liveness,
};

/// The maximum delay before a heartbeat is replicated to the followers.
const DIGEST_MS: u64 = 10_000;

impl Liveness {
    /// Returns the node's heartbeat timeout. Its agent keeps an interval until its next heartbeat.
    fn timeout_of(&self, fleet: &FleetState, node: &Node) -> u64 {
        let usual_ms = interval_hint_ms(fleet.settings(), fleet.node_count());
        timeout_ms(fleet.settings(), self.of(node.number).told_interval_ms.max(usual_ms))
    }

    fn last_contact(&self, fleet: &FleetState, node: &Node) -> LogTime {
        LogTime::from_ms(self.last_seen_ms(fleet, node.number)).max(node.registered_at)
    }

    /// Returns whether the node's first or next heartbeat is overdue, allowing for the delay until
    /// followers learn of a heartbeat.
    #[doc(hidden)]
    pub fn is_overdue(&self, fleet: &FleetState, node: &Node, now: LogTime) -> bool {
        self.last_contact(fleet, node).plus_ms(self.timeout_of(fleet, node) + DIGEST_MS) < now
    }

    /// Returns the state that every output shows for the node.
    #[doc(hidden)]
    pub fn node_state(&self, fleet: &FleetState, node: &Node, now: LogTime) -> NodeState {
        fleet.node_state(node, self.is_overdue(fleet, node, now))
    }

    /// Returns the number of a pool's nodes that every output counts as healthy.
    #[doc(hidden)]
    pub fn healthy_nodes(&self, fleet: &FleetState, pool: &str, now: LogTime) -> u32 {
        let serving = fleet.nodes_in_pool(pool).filter(|node| fleet.is_serving(node));
        let healthy = serving.filter(|node| {
            !node.is_unconfirmed() && !self.node_state(fleet, node, now).is_failed()
        });
        u32::try_from(healthy.count()).unwrap_or(u32::MAX)
    }

    /// Returns whether the node's agent has had a whole heartbeat timeout to reach this leader.
    #[doc(hidden)]
    pub fn has_timed_out(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> bool {
        let since_ms = self.last_contact(fleet, node).as_ms().max(self.session_opened_ms());
        since_ms.saturating_add(self.timeout_of(fleet, node)) <= now_ms
    }

    /// Returns whether the node's machine may still be sending heartbeats, which a new leader
    /// assumes for one timeout.
    #[doc(hidden)]
    pub fn may_be_live(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> bool {
        if node.is_gone() {
            return false;
        }
        if node.is_lost() {
            return self.is_live(fleet.settings(), node.number, now_ms);
        }
        !self.has_timed_out(fleet, node, now_ms)
    }

    /// Returns whether the node has sent a heartbeat, and its next one is overdue.
    #[doc(hidden)]
    pub fn is_silent(&self, fleet: &FleetState, node: &Node, now: LogTime) -> bool {
        self.last_seen(fleet, node.number).is_some() && self.is_overdue(fleet, node, now)
    }
}
