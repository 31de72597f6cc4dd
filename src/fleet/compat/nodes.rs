//! Readiness, readmission and expiry of nodes below feature level 3.

use crate::{access::model::JoinTerms, node::model::Node, state::FleetState, time::LogTime};

/// Returns whether a rollout's replacement node counts as working.
pub(crate) fn is_serving(state: &FleetState, node: &Node) -> bool {
    state.not_ready(node).is_none() && !node.is_lost()
}

/// Returns whether a join token may register a known node again.
pub(crate) fn readmits(terms: &JoinTerms, node: &Node, id: &str) -> bool {
    node.secret.is_none() && node.keeps_pool && terms.has(id)
}

impl FleetState {
    /// Returns whether `DropExpired` would delete a node's cordon or fault at the time `at`, as it
    /// does below feature level 3.
    #[doc(hidden)]
    pub fn would_drop_hold(&self, at: LogTime) -> bool {
        let mut held = self.nodes.inactive().filter(|node| node.must_stay_out());
        held.any(|node| self.drop_time(node).is_some_and(|due| due <= at))
    }
}
