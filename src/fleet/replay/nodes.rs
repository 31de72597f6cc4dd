//! Readiness and readmission of nodes below feature level 3.

use crate::{access::model::JoinTerms, node::model::Node, state::FleetState};

/// Returns whether a rollout's replacement node counts as working.
pub(crate) fn is_serving(state: &FleetState, node: &Node) -> bool {
    state.not_ready(node).is_none() && !node.is_lost()
}

/// Returns whether a join token may register a known node again.
pub(crate) fn readmits(terms: &JoinTerms, node: &Node, id: &str) -> bool {
    node.secret.is_none() && node.keeps_pool && terms.has(id)
}
