//! Records the repairs of an incident, and whether they lasted.

use std::{collections::BTreeSet, sync::Arc};

use navarch_proto::api::{Incident, IncidentRepair};

use crate::{
    GPU_PARAMETER,
    incident::{
        model::{IncidentClass, RepairOutcome, TestResult},
        table::Stored,
    },
    limits::MAX_INCIDENT_REPAIRS,
    node::{
        command::{CommandState, NodeCommand},
        model::Node,
    },
    operation::{
        model::{Cause, Step, StepResult},
        repair_action::RepairAction,
    },
    state::FleetState,
    time::LogTime,
};

/// Adds the current step of the node's operation to its incident, if the step is a repair. The
/// repair appears in the histories of `gpus`. Returns whether the incident has the repair.
pub(crate) fn record(
    state: &mut FleetState,
    node: &Node,
    result: StepResult,
    gpus: &BTreeSet<Arc<str>>,
) -> bool {
    let operation = node.operation().filter(|one| is_repair(one.cause));
    let (Some(operation), Some(id)) = (operation, state.open_incident_id(node.id.as_str())) else {
        return false;
    };
    let action = match operation.step().filter(|_| result != StepResult::Skipped) {
        Some(step) if step.repair().is_some() || step == Step::HandOver => step.name(),
        Some(Step::Terminate) => RepairAction::Replace.name(),
        _ => return false,
    };
    let repair = IncidentRepair {
        action: action.to_owned(),
        operation_id: operation.id.to_string(),
        requested: operation.cause == Cause::Operator,
        started_at: operation.started_at.map(LogTime::to_timestamp),
        finished_at: Some(state.log_time.to_timestamp()),
        succeeded: result == StepResult::Succeeded,
        outcome: String::new(),
        history_keys: gpus.iter().map(ToString::to_string).collect(),
    };
    state.incidents.edit(id, |incident| add(incident, repair));
    true
}

/// Adds a repair that has outlived its operation to the incident of that time. Nothing verifies it.
pub(crate) fn record_late(state: &mut FleetState, command: &NodeCommand, end: CommandState) {
    let (node_id, issued_at) = (command.node_id.as_str(), command.issued_at);
    let operation = state.finished_operations().rev().find(|one| {
        one.node_id == command.node_id
            && one.created_at <= issued_at
            && Some(issued_at) <= one.finished_at
    });
    let operation = operation.filter(|one| is_repair(one.cause) && end != CommandState::Expired);
    let incidents = state.incidents.of_node(node_id);
    let was_open = |one: &&&Stored| {
        one.started_ms <= issued_at.as_ms() && one.ended_ms.is_none_or(|ms| issued_at.as_ms() <= ms)
    };
    let (Some(operation), Some(incident), Some(action)) =
        (operation, incidents.iter().rfind(was_open), command.repair())
    else {
        return;
    };
    // If the fault returns, this repair has failed for it.
    let only = command.parameters.get(GPU_PARAMETER);
    let keys = incident.decode().incident.faults.into_iter().map(|fault| fault.history_key);
    let is_reached = |key: &String| !key.is_empty() && only.is_none_or(|uuid| uuid == key);
    let keys: BTreeSet<_> = keys.filter(|key| state.tracks_parts() && is_reached(key)).collect();
    let id = incident.id;
    let is_restart = command.is_by_provider() && action == RepairAction::Reboot;
    let repair = IncidentRepair {
        action: if is_restart { Step::Restart.name() } else { action.name() }.to_owned(),
        operation_id: operation.id.to_string(),
        requested: operation.cause == Cause::Operator,
        started_at: Some(issued_at.to_timestamp()),
        finished_at: Some(state.log_time.to_timestamp()),
        succeeded: end == CommandState::Succeeded,
        outcome: RepairOutcome::Unknown.to_string(),
        history_keys: keys.into_iter().collect(),
    };
    state.incidents.edit(id, |incident| add(incident, repair));
}

fn is_repair(cause: Cause) -> bool {
    matches!(cause, Cause::Fault | Cause::Unreachable | Cause::Operator)
}

fn add(incident: &mut Incident, repair: IncidentRepair) {
    let is_same = |last: &IncidentRepair| {
        (&last.action, &last.operation_id) == (&repair.action, &repair.operation_id)
            && (last.finished_at == repair.finished_at || is_replacement(last))
    };
    if incident.repairs.last().is_some_and(is_same) {
        return;
    }
    settle(incident, RepairOutcome::Failed);
    if incident.repairs.len() >= MAX_INCIDENT_REPAIRS {
        incident.repairs.remove(0);
    }
    let has_failed = !repair.succeeded;
    incident.repairs.push(repair);
    if has_failed {
        settle(incident, RepairOutcome::Failed);
    }
}

fn is_replacement(repair: &IncidentRepair) -> bool {
    repair.action == RepairAction::Replace.name()
}

/// Sets the outcome of the incident's last repair, unless it has one.
fn settle(incident: &mut Incident, outcome: RepairOutcome) {
    if let Some(last) = incident.repairs.last_mut().filter(|one| one.outcome.is_empty()) {
        last.outcome = outcome.to_string();
    }
}

/// Marks the last repair as failed if the node has a fault after its verification.
pub(super) fn follow(state: &FleetState, incident: &mut Incident, node: &Node) {
    let is_verified = node
        .operation()
        .is_none_or(|one| !matches!(one.step(), Some(Step::Verify | Step::AwaitOwner)));
    let is_in_place = incident.repairs.last().is_some_and(|one| !is_replacement(one));
    if is_in_place && is_verified && node.faults().next().is_some() {
        // A restore cancels the verification, so the fault says nothing about the repair.
        let is_restored = state.adoption().is_some();
        settle(incident, if is_restored { RepairOutcome::Unknown } else { RepairOutcome::Failed });
    }
}

/// Marks the node's recent repairs as failed, if `new` is a failure or repeats their fault.
pub(super) fn note_recurrence(state: &mut FleetState, new: &Incident) {
    let class = IncidentClass::of(new);
    settle_recent(state, &new.node_id, RepairOutcome::Failed, |old| {
        class.is_failure()
            || (class != IncidentClass::Maintenance && *old.account.fault == *new.fault)
    });
}

/// Sets the outcome of the pending repairs in the closed incidents of a node and its predecessor.
pub(super) fn settle_recent(
    state: &mut FleetState,
    node_id: &str,
    outcome: RepairOutcome,
    applies: impl Fn(&Stored) -> bool,
) {
    let (table, now_ms) = (state.incidents.clone(), state.log_time.as_ms());
    for old in table.named(node_id).into_iter().filter(|one| one.ended_ms.is_some()) {
        let last = old.repairs.last().map(|(_, _, last)| last.at(old.ended_ms, now_ms));
        if last == Some(RepairOutcome::Pending) && applies(old) {
            state.incidents.edit(old.id, |incident| {
                if incident.node_id == node_id || incident.replacement_node_id == node_id {
                    settle(incident, outcome);
                }
            });
        }
    }
}

/// Returns how an incident ended whose node is back in service.
pub(super) fn resolution(incident: &Incident, node: &Node) -> &'static str {
    match incident.repairs.last().filter(|one| one.outcome.is_empty()) {
        _ if node.conditions().iter().any(|one| one.overridden_at.is_some()) => "overridden",
        _ if incident.tests.last().is_some_and(|one| one.result == TestResult::Skipped.name()) => {
            "untested"
        }
        Some(_) => "repaired",
        None => "recovered",
    }
}

/// Records the replacement of a node that has left the fleet, and returns how its incident ended.
pub(super) fn end_machine(
    state: &FleetState,
    incident: &mut Incident,
    terminated: Option<&Node>,
) -> &'static str {
    let instance = terminated.and_then(|node| state.instance_of(node));
    let successor =
        instance.and_then(|one| state.node_of_instance(one.replaced_by.as_ref()?.as_str()));
    let is_replaced = incident.repairs.last().is_some_and(is_replacement);
    if !is_replaced || successor.is_none() {
        settle(incident, RepairOutcome::Unknown);
    }
    incident.replacement_node_id = successor.map(|node| node.id.to_string()).unwrap_or_default();
    match terminated {
        _ if is_replaced || successor.is_some() => "replaced",
        Some(_) => "terminated",
        None => "removed",
    }
}
