//! Detects machines with fewer GPUs than their provider specifies or than they had before, which would
//! fail full-node jobs. Does nothing at level 0.

use navarch_proto::{api::DecidingEvent, fleet::NodeInventory};

use super::reports;
use crate::{
    event::Context,
    health::condition::Condition,
    ids::NodeId,
    node::{inventory, model::Node},
    operation::apply::lifecycle::edit,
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
    let launched_with = instance.map_or(0, |instance| instance.gpu_count);
    let expected = launched_with.max(state.earlier_gpus(&node));
    let found = node.gpu_count;
    if state.has_operations() && found >= expected {
        return reports::record_at_registration(state, context, &node, RULE, None);
    }
    let is_known = !state.has_operations() && node.health.is_found_by(RULE);
    if !state.supports(Feature::GpuRecords) || found == 0 || found >= expected || is_known {
        return;
    }
    let source = if expected > launched_with { "; the machine had them earlier" } else { "" };
    let reason = format!("{found} of {expected} expected GPUs found{source}");
    latch(state, context, &node, RULE, &reason, None);
}

/// Stops expecting the GPUs that a node had earlier, once an operator has cleared that fault.
pub(crate) fn accept(state: &mut FleetState, id: &str) {
    let is_cleared = |one: &Condition| *one.rule == *RULE && one.overridden_at.is_some();
    let node = state.nodes.get(id).filter(|node| node.conditions().iter().any(is_cleared));
    let Some(node) = node.filter(|_| state.tracks_parts()) else { return };
    let launched_with = state.instance_of(node).map_or(0, |instance| instance.gpu_count);
    let is_whole = node.gpu_count >= launched_with;
    let listed = NodeInventory { missing: Vec::new(), ..node.inventory() };
    state.nodes.update(id, |node| node.inventory = inventory::pack(listed).into());
    edit(state, id, |lifecycle| lifecycle.conditions.retain(|one| !is_whole || !is_cleared(one)));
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
