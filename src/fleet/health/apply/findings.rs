//! Records node problems that the leader detects, such as a failed active check, as conditions.

use navarch_proto::{
    api::DecidingEvent,
    fleet::{Accepted, RecordMachineEnd, not_ready::Verdict},
};

use super::reports::{finding, follow_conditions, merge, with_past};
use crate::{
    event::Context,
    health::condition::{Condition, ConditionClass, ConditionSource, WRONG_VALUES_RULE},
    node::model::Node,
    operation::{apply::lifecycle::edit, model::Operation, repair_action::RepairAction},
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    scheduler::readiness::SCHEDULER_RULE,
    state::FleetState,
    time::LogTime,
};

/// The name of the condition for the scheduled expiry of a machine's time-limited capacity.
const END_RULE: &str = "capacity-end";
/// The name of the condition for a failed active check.
const CHECK_RULE: &str = "active-check";

/// Sets or clears the node's scheduler fault after a change in whether its scheduler can use it.
pub(crate) fn follow_readiness(state: &mut FleetState, context: &mut Context<'_>, node: &Node) {
    let (id, now) = (node.id.as_str(), context.now);
    let fault = state.not_ready(node).filter(|one| one.verdict() == Verdict::Fault).map(|one| {
        let finding = finding(SCHEDULER_RULE, &one.reason, None, now);
        // A rollout that caused the fault may try again, instead of a repair.
        let in_maintenance = state.supports(Feature::Serving)
            && node.operation().is_some_and(Operation::explains_outage);
        let fault = Condition::new(ConditionSource::Scheduler, ConditionClass::Fault, finding);
        Condition { in_maintenance, ..fault }
    });
    edit(state, id, |lifecycle| match fault {
        Some(fault) => merge(lifecycle, fault),
        None => lifecycle.conditions.retain(|one| one.source != ConditionSource::Scheduler),
    });
    follow_conditions(state, context, node);
}

/// Sets or clears the time at which the provider will reclaim a node's machine.
pub(crate) fn record_end(
    proposal: &RecordMachineEnd,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (node, now) = (shared::node(state, &proposal.node_id)?, context.now);
    let at = LogTime::optional(proposal.at_ms);
    if node.machine_end() != at && state.instance_of(&node).is_some_and(|one| one.is_live()) {
        let end = at.map(|at| {
            let leaves_at = Some(at.to_timestamp());
            let event = DecidingEvent { gpu_index: -1, leaves_at, ..DecidingEvent::default() };
            let finding = finding(END_RULE, &proposal.reason, Some(&event), now);
            Condition::new(ConditionSource::Provider, ConditionClass::Interruption, finding)
        });
        edit(state, node.id.as_str(), |lifecycle| {
            lifecycle.conditions.retain(|one| one.source != ConditionSource::Provider);
            end.into_iter().for_each(|end| merge(lifecycle, end));
        });
        follow_conditions(state, context, &node);
    }
    Ok(Accepted::default())
}

/// Records a failed active check as a fault of the node. The first repair is a reboot, which
/// retrains the node's links.
pub(crate) fn record_failed_check(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    reason: &str,
) {
    let Some(node) = state.nodes.get(id).filter(|node| !state.is_leaving(node)).cloned() else {
        return;
    };
    let action = RepairAction::Reboot.name().to_owned();
    let event = DecidingEvent { gpu_index: -1, action, ..DecidingEvent::default() };
    let finding = finding(CHECK_RULE, reason, Some(&event), context.now);
    let fault = Condition::new(ConditionSource::Event, ConditionClass::Fault, finding);
    let fault = with_past(state, &node, fault, context.now);
    edit(state, id, |lifecycle| merge(lifecycle, fault));
    follow_conditions(state, context, &node);
}

/// Keeps work off a node whose wrong values are intermittent. Nothing is repaired, because no later
/// run could show that a repair has helped.
pub(crate) fn hold_for_wrong_values(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    reason: &str,
) {
    let Some(node) = state.nodes.get(id).filter(|node| !state.is_leaving(node)).cloned() else {
        return;
    };
    let reason = format!("{reason}; replace the machine, or fix it and uncordon it");
    let finding = finding(WRONG_VALUES_RULE, &reason, None, context.now);
    let hold = Condition::new(ConditionSource::Event, ConditionClass::Hold, finding);
    edit(state, id, |lifecycle| merge(lifecycle, hold));
    follow_conditions(state, context, &node);
}
