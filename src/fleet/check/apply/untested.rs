//! Places and ends the hold for the test before a node returns to service.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    health::{
        condition::{Condition, ConditionClass, ConditionSource, UNPROVEN_RULE, UNTESTED_RULE},
        model::HealthFinding,
    },
    incident::{apply::findings, model::TestResult},
    node::model::Node,
    operation::{apply::lifecycle::edit, lifecycle::Lifecycle, repair_action::RepairAction},
    state::FleetState,
    time::LogTime,
};

const MESSAGE: &str = "the node takes no job until it has passed its test";

/// Returns whether a test follows the end of this condition. A check that fails because of the work
/// on a machine is no fault of it, and a scheduler's verdict says nothing about the hardware.
fn is_standing(one: &Condition) -> bool {
    one.class == ConditionClass::Fault
        && one.overridden_at.is_none()
        && one.source != ConditionSource::Scheduler
        && !(one.in_maintenance && one.event.is_none())
}

/// Returns the node's hold, which is new or begins again. That voids the tests that have begun.
fn renewed(lifecycle: &mut Lifecycle, now: LogTime) -> &mut Condition {
    let conditions = &mut lifecycle.conditions;
    let index = conditions.iter().position(Condition::is_untested).unwrap_or_else(|| {
        let (rule, reason) = (UNTESTED_RULE.into(), MESSAGE.into());
        let finding = HealthFinding { rule, reason, event: None, at: now };
        conditions.push(Condition::new(ConditionSource::Event, ConditionClass::Hold, finding));
        conditions.len() - 1
    });
    conditions[index].last_seen = now;
    &mut conditions[index]
}

/// Adds the hold to `changed` if that ends a fault of `node`. Every change of a node's conditions
/// comes through here, so no way of ending a fault skips the test.
pub(crate) fn follow(state: &FleetState, node: &Node, changed: &mut Lifecycle) {
    let remains = |fault: &Condition| {
        changed.conditions.iter().any(|one| is_standing(one) && one.is_same(fault))
    };
    let ended = node.conditions().iter().filter(|one| is_standing(one) && !remains(one));
    let ended: Vec<_> = ended.collect();
    if ended.is_empty() || (node.test_hold().is_none() && state.tests_of(node).next().is_none()) {
        return;
    }
    // After an exchange, the fault's index belongs to another GPU.
    let gpu_of = |fault: &&Condition| match fault.event.as_deref() {
        Some(event) if !event.gpu_uuid.is_empty() => Arc::from(&*event.gpu_uuid),
        event => state.gpu_of(node, event),
    };
    let mut gpus: BTreeSet<_> = ended.iter().map(gpu_of).collect();
    gpus.extend(
        node.test_hold().map(|hold| &hold.component).filter(|gpu| !gpu.is_empty()).cloned(),
    );
    let hold = renewed(changed, state.log_time);
    hold.tried = ended.iter().map(|fault| fault.tried).fold(hold.tried, Ord::max);
    // With several GPUs, the node's ID stands for all of them.
    hold.component = match gpus.pop_first() {
        Some(only) if gpus.is_empty() => only,
        _ => Arc::from(node.id.as_str()),
    };
}

/// Follows a repair that has succeeded, and has ended the faults `ended`.
pub(crate) fn note_repair(
    state: &mut FleetState,
    node: &Node,
    action: Option<RepairAction>,
    ended: &[&Condition],
) {
    let is_in_place = action.is_some_and(|action| action <= RepairAction::Restart);
    let needs_proof = is_in_place && ended.iter().any(|fault| fault.needs_proof());
    if !needs_proof && state.tests_of(node).next().is_none() {
        return;
    }
    let now = state.log_time;
    edit(state, node.id.as_str(), |lifecycle| {
        let hold = renewed(lifecycle, now);
        hold.tried = hold.tried.max(action);
        if needs_proof {
            hold.rule = UNPROVEN_RULE.into();
        }
    });
}

/// Forgets the repairs of a GPU that `is_gone`, because its successor starts clean.
pub(crate) fn note_exchange(state: &mut FleetState, id: &str, is_gone: impl Fn(&str) -> bool) {
    let now = state.log_time;
    edit(state, id, |lifecycle| {
        if lifecycle.conditions.iter().any(Condition::is_untested) {
            let hold = renewed(lifecycle, now);
            if is_gone(&hold.component) {
                (hold.rule, hold.component) = (UNTESTED_RULE.into(), Arc::default());
                hold.tried = None;
            }
        }
    });
}

/// Ends the hold, and records why in the node's incident.
pub(crate) fn end(state: &mut FleetState, id: &str, result: TestResult, reason: &str) {
    if state.nodes.get(id).is_some_and(|node| node.awaits_test()) {
        findings::record_test(state, id, result, reason);
        edit(state, id, |lifecycle| lifecycle.conditions.retain(|one| !one.is_untested()));
    }
}
