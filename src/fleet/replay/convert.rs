//! Migrates node health, cordons and repairs in progress to the records of feature level 2.

use std::sync::Arc;

use crate::{
    event::Context,
    health::{
        apply::{missing_gpus, reports},
        condition::{Condition, ConditionClass, ConditionSource},
        model::HealthFinding,
    },
    node::{
        command::{CommandState, NodeCommand},
        model::Node,
        scheduling_state::SchedulingState,
    },
    operation::{
        apply::{
            holds,
            lifecycle::{Note, edit, edit_operation, keep_machine, settle_from},
            operations, results,
        },
        hold::{DrainRequest, OperatorHold},
        model::{Cause, Step, StepResult},
        need::Need,
        repair_action::RepairAction,
    },
    state::FleetState,
    time::LogTime,
    topology,
};

/// The health rule name that feature levels below 2 use to start the host repair of a lost node.
const SILENT_HOST: &str = "silent-host";

pub(crate) fn convert(state: &mut FleetState, context: &mut Context<'_>) {
    let located = state.nodes.iter().filter(|node| node.location_by_agent().is_some());
    for id in located.map(|node| node.id.clone()).collect::<Vec<_>>() {
        topology::apply::follow_agent(state, context, id.as_str());
    }
    let is_affected = |node: &&Arc<Node>| {
        let has_commands = !state.commands_of(node.id.as_str()).is_empty();
        !node.is_gone() && (node.wants_attention() || node.scheduler.is_some() || has_commands)
    };
    let nodes: Vec<Arc<Node>> = state.nodes.iter().filter(is_affected).cloned().collect();
    for node in nodes {
        let id = node.id.as_str();
        convert_records(state, context, &node);
        convert_operation(state, context, &node);
        let reason =
            "the node accepts work until shortly before the cloud interrupts it".to_owned();
        settle_from(state, context, &node, Note { kind: None, reason });
        holds::follow_scheduler(state, context, id);
        keep_machine(state, context, id, "the instance's node no longer needs a replacement");
    }
}

fn findings(node: &Node) -> Vec<HealthFinding> {
    let health = &node.health;
    let first = health.latched.then(|| HealthFinding {
        rule: Arc::clone(&health.rule),
        reason: Arc::clone(&health.reason),
        event: health.event.clone(),
        at: health.latched_at.unwrap_or_default(),
    });
    first.into_iter().chain(health.also.iter().cloned()).collect()
}

fn is_request(finding: &HealthFinding) -> bool {
    finding.event.as_ref().is_some_and(|event| !event.requested_by.is_empty())
}

/// Returns the cause of a drain that a controller started for a healthy node. Earlier levels record
/// that only in the drain's reason.
fn removal(node: &Node) -> Option<Cause> {
    let SchedulingState::Draining(_) = node.scheduling_state else { return None };
    let (reason, pool) =
        (&node.scheduling_reason, node.pool.as_ref().map_or("", |pool| pool.as_str()));
    let of_pool = |text| reason.starts_with(&format!("pool {pool} {text}"));
    if of_pool("is above its target") || of_pool("is being removed") {
        return Some(Cause::ScaleDown);
    }
    (node.instance_id.is_none()
        && reason.contains("has this cluster's label but no active instance record"))
    .then_some(Cause::Orphan)
}

/// Migrates the node's health verdicts, operator cordon and last restart to its lifecycle record.
fn convert_records(state: &mut FleetState, context: &Context<'_>, node: &Node) {
    let now = context.now;
    let has_begun = matches!(node.scheduling_state, SchedulingState::Draining(drain) if drain.for_verdict)
        || state.instance_of(node).is_some_and(|instance| instance.is_being_replaced());
    let reports = node.health.unhealthy_reports.max(if has_begun {
        state.reports_to_confirm(node)
    } else {
        0
    });
    let condition = |finding: HealthFinding| {
        let (source, class) = match &finding.event {
            Some(event) if event.leaves_at.is_some() => {
                (ConditionSource::Event, ConditionClass::Interruption)
            }
            Some(_) => (ConditionSource::Event, ConditionClass::Fault),
            None if *finding.rule == *missing_gpus::RULE => {
                (ConditionSource::Inventory, ConditionClass::Fault)
            }
            None => (ConditionSource::Check, ConditionClass::Fault),
        };
        let (at, condition) = (finding.at, Condition::new(source, class, finding));
        let count = if source == ConditionSource::Check { reports } else { 1 };
        Condition { count, ..reports::with_past(state, node, condition, at) }
    };
    let findings = findings(node);
    let is_silent_host = findings.iter().any(|one| *one.rule == *SILENT_HOST);
    let findings = findings.into_iter().filter(|one| !is_request(one) && *one.rule != *SILENT_HOST);
    let conditions: Vec<Condition> = findings.map(condition).collect();
    let commands = state.commands_of(node.id.as_str());
    let restart = commands.iter().rfind(|one| step_of(one) == Some(Step::Restart));
    let restarted_at = restart.and_then(|one| one.finished_at).or(is_silent_host.then_some(now));
    let hold = operator_hold(node, now);
    edit(state, node.id.as_str(), |lifecycle| {
        for condition in conditions {
            reports::merge(lifecycle, Condition { in_maintenance: hold.is_some(), ..condition });
        }
        (lifecycle.hold, lifecycle.restarted_at) = (hold, restarted_at);
    });
}

fn operator_hold(node: &Node, now: LogTime) -> Option<OperatorHold> {
    let hold = OperatorHold::cordon("operator", &node.scheduling_reason, now);
    match node.scheduling_state {
        SchedulingState::Cordoned if !node.awaits_preflight && node.spare_since.is_none() => {
            Some(hold)
        }
        SchedulingState::Draining(drain) if !drain.for_verdict && removal(node).is_none() => {
            let request = DrainRequest::until(drain.deadline);
            Some(OperatorHold { cordons: drain.cordoned_before, drain: Some(request), ..hold })
        }
        SchedulingState::Draining(drain) if drain.cordoned_before => {
            Some(OperatorHold::cordon("operator", "the node was cordoned before its drain", now))
        }
        _ => None,
    }
}

fn step_of(command: &NodeCommand) -> Option<Step> {
    match command.repair() {
        Some(RepairAction::Reboot) if command.is_by_provider() => Some(Step::Restart),
        Some(RepairAction::Replace) => None,
        Some(action) => Some(Step::of_repair(action)),
        None => (command.parameters.get("for")? == "preflight").then_some(Step::Preflight),
    }
}

/// Returns the command of the repair or preflight check that is in progress, with its step.
fn last_command(
    state: &FleetState,
    node: &Node,
    since: Option<LogTime>,
) -> Option<(Arc<NodeCommand>, Step)> {
    let commands = state.commands_of(node.id.as_str()).into_iter().rev();
    commands.filter_map(|one| step_of(&one).map(|step| (one, step))).find(
        |(one, step)| match step {
            Step::Preflight => one.state.is_open() && node.awaits_preflight,
            Step::Restart => one.state.is_open(),
            _ => since.is_some_and(|since| one.issued_at >= since),
        },
    )
}

/// Creates an operation that continues a repair or drain that began below feature level 2.
fn convert_operation(state: &mut FleetState, context: &mut Context<'_>, before: &Node) {
    let id = before.id.as_str();
    let Some(node) = state.nodes.get(id).filter(|node| !state.is_leaving(node)).cloned() else {
        return;
    };
    let findings = findings(before);
    let request = findings.iter().rfind(|one| is_request(one));
    let command =
        last_command(state, before, request.map(|one| one.at).or(before.health.latched_at));
    let reason = before.scheduling_reason.to_string();
    let need = match (request, &command, removal(before)) {
        (Some(request), _, _) => {
            let action =
                request.event.as_ref().and_then(|event| RepairAction::named(&event.action));
            action.map(|action| {
                Need::new(Cause::Operator, Step::of_repair(action), request.reason.to_string())
            })
        }
        (None, Some((_, step)), _) => Some(match step {
            Step::Preflight => Need::new(Cause::Preflight, *step, reason),
            _ if *step == Step::Restart || node.faults().next().is_none() => {
                Need::new(Cause::Unreachable, *step, format!("node {id} is lost"))
            }
            _ => Need::new(Cause::Fault, *step, before.replacement_reason().to_string()),
        }),
        (None, None, Some(cause)) => Some(Need::new(cause, Step::Terminate, reason)),
        (None, None, None) => super::planner::need(state, &node, context.now),
    };
    let Some(need) = need else { return };
    let may_drain = need.cause != Cause::Interruption
        || node.is_interruption_near(&state.settings, context.now);
    operations::create(state, context, &node, need);
    if let SchedulingState::Draining(drain) = before.scheduling_state
        && may_drain
        && (drain.for_verdict || command.is_some() || removal(before).is_some())
    {
        edit_operation(state, id, |one| one.drain = Some(DrainRequest::until(drain.deadline)));
    }
    if let Some((command, step)) = command {
        resume(state, context, id, &command, step);
    }
}

/// Moves a new operation to the step of `command`, and concludes the step if the command has ended.
fn resume(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: &str,
    command: &NodeCommand,
    step: Step,
) {
    while let Some(node) = state.nodes.get(id).cloned()
        && node.operation().is_some_and(|one| one.step() != Some(step) && one.plan.contains(&step))
    {
        results::conclude(state, context, &node, StepResult::Succeeded, "");
    }
    let is_current =
        |node: &&Arc<Node>| node.operation().is_some_and(|one| one.step() == Some(step));
    let Some(node) = state.nodes.get(id).filter(is_current).cloned() else { return };
    let error = command.error.lines().next().unwrap_or_default();
    match command.state {
        CommandState::Queued | CommandState::Delivered => edit_operation(state, id, |operation| {
            (operation.started_at, operation.command) =
                (Some(command.issued_at), Some(command.id.clone()));
            operation.is_confirmed =
                step == Step::Restart && command.state == CommandState::Delivered;
        }),
        CommandState::Succeeded => {
            results::conclude(state, context, &node, StepResult::Succeeded, "")
        }
        CommandState::Failed | CommandState::Expired => {
            results::conclude(state, context, &node, StepResult::Failed, error)
        }
    }
}
