//! How faults ended below feature level 5. Each edit of a node raises its revision, so these rules
//! must not add one.

use super::feature::Feature;
use crate::{
    health::condition::{Condition, ConditionClass, ConditionSource},
    node::model::Node,
    operation::{
        apply::lifecycle::edit,
        lifecycle::Lifecycle,
        model::{Cause, Operation},
        repair_action::RepairAction,
    },
    state::FleetState,
    time::LogTime,
};

/// Ends the events for which the node's step is meant, except those from `booted_at` on.
pub(crate) fn after_step(
    lifecycle: &mut Lifecycle,
    operation: &Operation,
    booted_at: Option<LogTime>,
) {
    let Some(action) = operation.step().and_then(|step| step.repair()) else { return };
    let stays = |one: &Condition| {
        one.source != ConditionSource::Event
            || booted_at.is_some_and(|at| at <= one.last_seen)
            || !one.is_meant_by(action, operation.cause == Cause::Operator)
    };
    lifecycle.conditions.retain(stays);
}

/// Ends the events of earlier boots after a clear report, if Navarch may not repair the node itself.
pub(crate) fn after_boot(state: &mut FleetState, node: &Node, seen: &[Condition]) {
    let is_clear = seen.iter().all(|one| one.class == ConditionClass::Advisory && !one.is_unknown);
    let is_over = |fault: &Condition| {
        (fault.class, fault.source) == (ConditionClass::Fault, ConditionSource::Event)
            && node.lifecycle().rebooted_at.is_some_and(|at| fault.last_seen < at)
    };
    if is_clear && node.conditions().iter().any(is_over) && state.leaves_repairs_to_others(node) {
        edit(state, node.id.as_str(), |lifecycle| lifecycle.conditions.retain(|one| !is_over(one)));
    }
}

/// Returns the conditions that remain after the boot with which an owner has returned a machine.
pub(crate) fn after_hand_over(
    state: &FleetState,
    node: &Node,
    operation: &Operation,
) -> Vec<Condition> {
    let has_effects = state.supports(Feature::Effects);
    // A boot during maintenance need not be the repair that a provider or a controller was asked for.
    let is_in_doubt =
        has_effects && operation.is_bound_to_owner() && node.maintenance_since().is_some();
    let Some(lifecycle) = state.nodes.get(node.id.as_str()).map(|one| one.lifecycle()) else {
        return Vec::new();
    };
    // An agent can report a fault in the same millisecond in which it registers.
    let new_from = lifecycle.rebooted_at.unwrap_or_default().plus_ms((!has_effects).into());
    let stays = |one: &&Condition| {
        one.source != ConditionSource::Event
            || one.last_seen >= new_from
            || (is_in_doubt && one.least_repair() > RepairAction::Reboot)
    };
    lifecycle.conditions.iter().filter(stays).cloned().collect()
}
