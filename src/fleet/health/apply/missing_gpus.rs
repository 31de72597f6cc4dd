//! Detects machines with fewer GPUs than their provider specifies, which would fail full-node jobs.
//! Does nothing at level 0.

use navarch_proto::api::DecidingEvent;

use super::reports;
use crate::{
    event::Context,
    ids::NodeId,
    node::model::Node,
    replay::{self, feature::Feature},
    state::FleetState,
};

/// The rule name recorded in an unhealthy verdict for missing GPUs.
pub(crate) const RULE: &str = "gpu-count";

/// Marks a node unhealthy if it has fewer GPUs than its instance specifies. A node that registers
/// with none is left to its health reports, which distinguish a failed driver from an agent that
/// cannot count GPUs.
pub(crate) fn check(state: &mut FleetState, context: &mut Context<'_>, id: &NodeId) {
    let Some(node) = state.nodes.get(id.as_str()).cloned() else { return };
    let instance = node.instance_id.as_ref().and_then(|id| state.instances.get(id.as_str()));
    let expected = instance.map_or(0, |instance| instance.gpu_count);
    let found = node.gpu_count;
    if state.has_operations() && found >= expected {
        return reports::record_at_registration(state, context, &node, RULE, None);
    }
    let is_known = !state.has_operations() && node.health.is_found_by(RULE);
    if !state.supports(Feature::GpuRecords) || found == 0 || found >= expected || is_known {
        return;
    }
    let reason = format!("{found} of {expected} expected GPUs found");
    latch(state, context, &node, RULE, &reason, None);
}

/// Marks a node unhealthy, until the verdict is cleared, for a problem found at registration.
pub(super) fn latch(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    rule: &str,
    reason: &str,
    event: Option<&DecidingEvent>,
) {
    if !state.has_operations() {
        return replay::verdicts::latch_found(state, context, node, rule, reason, event);
    }
    reports::record_at_registration(state, context, node, rule, Some((reason, event)));
}
