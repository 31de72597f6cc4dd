//! Records as conditions the problems that no agent reports, such as a failed active check.

use navarch_proto::{
    api::{DecidingEvent, GpuIncidentKind, GpuInfo},
    fleet::{Accepted, RecordMachineEnd, ReportFault, not_ready::Verdict},
};

use super::{
    gpu_records,
    reports::{finding, follow_conditions, merge, with_past},
};
use crate::{
    event::{Context, Event, EventKind, Subject},
    health::condition::{
        Condition, ConditionClass, ConditionSource, REPORTED_RULE, WRONG_VALUES_RULE,
    },
    incident::{apply::findings, model::TestResult},
    limits::MAX_REASON_BYTES,
    node::model::Node,
    operation::{apply::lifecycle::edit, model::Operation, repair_action::RepairAction},
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    scheduler::readiness::SCHEDULER_RULE,
    state::FleetState,
    text::stored,
    time::LogTime,
};

/// The name of the condition for the scheduled expiry of a machine's time-limited capacity.
const END_RULE: &str = "capacity-end";
/// The name of the condition for a failed active check.
pub(super) const CHECK_RULE: &str = "active-check";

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
    // A failed test continues the fault before it, with that GPU and the next repair.
    let hold = node.test_hold();
    let gpu =
        node.inventory().gpus.into_iter().find(|gpu| {
            hold.is_some_and(|hold| !gpu.uuid.is_empty() && *hold.component == *gpu.uuid)
        });
    let event = DecidingEvent { action, ..event_about(gpu) };
    let finding = finding(CHECK_RULE, reason, Some(&event), context.now);
    let fault = Condition::new(ConditionSource::Event, ConditionClass::Fault, finding);
    let mut fault = with_past(state, &node, fault, context.now);
    if let Some(hold) = hold {
        fault.tried = fault.tried.max(hold.tried);
        findings::record_test(state, id, TestResult::Failed, reason);
    }
    edit(state, id, |lifecycle| merge(lifecycle, fault));
    follow_conditions(state, context, &node);
}

fn event_about(gpu: Option<GpuInfo>) -> DecidingEvent {
    let (gpu_index, gpu_uuid) = gpu.map_or((-1, String::new()), |gpu| (gpu.index, gpu.uuid));
    DecidingEvent { gpu_index, gpu_uuid, ..DecidingEvent::default() }
}

/// Records a fault that an operator or a site's script has found.
pub(crate) fn report(
    proposal: ReportFault,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let ReportFault { node_id: id, message, gpu, repair: name, needs_proof } = proposal;
    let node = shared::node(state, &id)?;
    let repair = RepairAction::named(&name);
    let repair = repair.ok_or_else(|| Refusal::invalid("the fault's repair is unknown"))?;
    if state.is_leaving(&node) {
        return Err(Refusal::precondition(format!(
            "the machine of node {id} is terminated or being terminated"
        )));
    }
    let action = if needs_proof { String::new() } else { name };
    let event = DecidingEvent { action, ..event_about(gpu) };
    let finding = finding(REPORTED_RULE, &message, Some(&event), context.now);
    let reported = Event::new(EventKind::NodeFaultReported, Subject::Node(&id));
    context.emit(reported.reason(&finding.reason).change("gpu", "", &event.gpu_uuid));
    let gpu = state.gpu_record_key(&node, state.gpu_of(&node, Some(&event)));
    gpu_records::record_incident(state, context, &gpu, GpuIncidentKind::Fault, &id, REPORTED_RULE);
    let fault = Condition::new(ConditionSource::Event, ConditionClass::Fault, finding);
    let fault = with_past(state, &node, fault, context.now);
    // An operator often cordons a node first, which did not cause its fault.
    let fault = Condition { repair: Some(repair), in_maintenance: false, ..fault };
    edit(state, &id, |lifecycle| {
        let known = lifecycle.conditions.iter_mut().find(|one| one.is_same(&fault));
        if let Some(known) = known.filter(|one| !one.message.contains(&*fault.message)) {
            let both = format!("{}; {}", known.message, fault.message);
            known.message = stored(&both, MAX_REASON_BYTES);
        }
        merge(lifecycle, fault);
    });
    follow_conditions(state, context, &node);
    Ok(shared::accepted_node(state, &id))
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
