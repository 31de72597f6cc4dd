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

/// Returns whether a node whose last heartbeat was at `seen` counts as silent, allowing for the
/// delay until followers learn of a heartbeat.
pub fn is_silent(fleet: &FleetState, node: &Node, seen: LogTime, now: LogTime) -> bool {
    let interval_ms = interval_hint_ms(fleet.settings(), fleet.node_count());
    let limit_ms = timeout_ms(fleet.settings(), interval_ms) + DIGEST_MS;
    seen.max(node.registered_at).plus_ms(limit_ms) < now
}

impl Liveness {
    /// Returns the state that every output shows for the node.
    #[doc(hidden)]
    pub fn node_state(&self, fleet: &FleetState, node: &Node, now: LogTime) -> NodeState {
        let seen = LogTime::from_ms(self.last_seen_ms(fleet, node.number));
        fleet.node_state(node, is_silent(fleet, node, seen, now))
    }

    /// Returns whether the node's agent has had a whole heartbeat timeout to reach this leader.
    #[doc(hidden)]
    pub fn has_timed_out(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> bool {
        let usual_ms = interval_hint_ms(fleet.settings(), fleet.node_count());
        let interval_ms = self.of(node.number).told_interval_ms.max(usual_ms);
        let seen_ms = self.last_seen_ms(fleet, node.number).max(node.registered_at.as_ms());
        let since_ms = seen_ms.max(self.session_opened_ms());
        since_ms.saturating_add(timeout_ms(fleet.settings(), interval_ms)) <= now_ms
    }

    /// Returns whether the node has sent a heartbeat, and its next one is overdue.
    #[doc(hidden)]
    pub fn is_silent(&self, fleet: &FleetState, node: &Node, now: LogTime) -> bool {
        self.last_seen(fleet, node.number).is_some_and(|seen| is_silent(fleet, node, seen.at, now))
    }
}
