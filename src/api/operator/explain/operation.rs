//! Describes a node's repair or other operation, or why a faulty node has none.

use navarch_analysis::{Remedy, decide, needs_refresh, operation_info};
use navarch_fleet::{FleetState, LogTime, Node, Step};
use navarch_proto::api::{Finding, OperationInfo, OperationStep};

use super::lines::{finding, log_time, relative_to};

/// Explains the node's current operation, such as a repair. If there is none, returns the reason
/// for that and the result of the last operation.
pub(super) fn findings(fleet: &FleetState, node: &Node, now: LogTime) -> Vec<Finding> {
    let mut gate = fleet.gate(now);
    let Some(operation) = node.operation() else {
        let last = fleet.finished_operations().rfind(|one| one.node_id == node.id).map(|one| {
            let info = operation_info(fleet, one, &mut gate);
            let at = relative_to(info.finished_at.as_ref(), now).unwrap_or_default();
            let OperationInfo { id, cause, state, message, .. } = info;
            finding("last operation", format!("{id} ({cause}) ended as {state} {at}: {message}"))
        });
        let none = why_no_operation(fleet, node, now)
            .map(|why| finding("operation", format!("none: {why}")));
        return none.into_iter().chain(last).collect();
    };
    let info = operation_info(fleet, operation, &mut gate);
    let created = relative_to(info.created_at.as_ref(), now).unwrap_or_default();
    let OperationInfo { id, cause, state, reason, .. } = &info;
    let headline = format!("{id} ({cause}) is {state}, created {created}: {reason}");
    let mut findings = vec![finding("operation", headline)];
    let done = info.steps.iter().take(operation.done.len());
    findings.extend(done.map(|step| finding("finished step", finished(step, now))));
    let remedy = decide(&mut gate, node, None).wait().and_then(|wait| wait.remedy);
    findings.extend(operation.step().map(|_| finding("current step", current(&info, remedy, now))));
    findings
        .extend(info.jobs.iter().map(|job| finding("job", navarch_fleet::describe_outcome(job))));
    findings.extend(later_steps(&info).map(|steps| finding("next steps", steps)));
    findings
}

fn finished(step: &OperationStep, now: LogTime) -> String {
    let at = relative_to(step.at.as_ref(), now).unwrap_or_default();
    let separator = if step.message.is_empty() { "" } else { ": " };
    let state = if step.state == "skipped" { "was skipped" } else { &step.state };
    format!("{} {state} {at}{separator}{}", step.name, step.message)
}

/// Describes what the current step of a node operation does or waits for, and until when.
fn current(info: &OperationInfo, remedy: Option<Remedy>, now: LogTime) -> String {
    let mut parts = vec![format!("{}: {}", info.step, info.message)];
    parts.extend(
        (info.attempts > 0)
            .then(|| format!("attempts in which the step could not run: {}", info.attempts)),
    );
    parts.extend(relative_to(info.next_at.as_ref(), now).map(|at| format!("this wait ends {at}")));
    parts.extend(
        info.deadline
            .as_ref()
            .map(|at| format!("the {}", super::lines::deadline(log_time(at), now))),
    );
    parts.extend(remedy.map(|one| one.to_string()).filter(|text| !info.message.contains(text)));
    parts.join("; ")
}

/// Lists the planned steps after the current one, if there are any.
pub(super) fn later_steps(info: &OperationInfo) -> Option<String> {
    let open =
        info.steps.iter().filter(|step| matches!(step.state.as_str(), "running" | "pending"));
    let names: Vec<_> = open.skip(1).map(|step| step.name.as_str()).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Describes in one line what an operation is doing and what follows, or how it ended.
pub(crate) fn outlook(info: &OperationInfo) -> String {
    let has_started = info.steps.iter().any(|step| step.state == "running");
    match later_steps(info) {
        Some(steps) if !has_started && !info.message.contains(&info.step) => {
            format!("{}: {}; then {steps}", info.step, info.message)
        }
        Some(steps) => format!("{}; then {steps}", info.message),
        None => info.message.clone(),
    }
}

/// Returns why a faulty or lost node has no operation. Returns `None` for any other node.
pub(super) fn why_no_operation(fleet: &FleetState, node: &Node, now: LogTime) -> Option<String> {
    if node.is_gone() || (node.faults().next().is_none() && !node.is_lost()) {
        return None;
    }
    let instance = fleet.instance_of(node);
    if instance.is_some_and(|one| !one.is_live()) {
        return Some("the machine is being terminated".to_owned());
    }
    if fleet.is_kept(node, now) {
        return Some("the node is in maintenance".to_owned());
    }
    let limit = match instance.map(|one| one.pool.as_str()) {
        _ if fleet.offers(node, Step::Terminate) => None,
        _ if node.is_being_removed() => Some("the machine's owner is removing it".to_owned()),
        _ if fleet.offers(node, Step::HandOver) => node.is_lost().then(|| {
            if let Some(restriction) = fleet.restriction(node) {
                return format!("it is not handed over, because {restriction}");
            }
            "it is handed over only if its scheduler cannot reach it either, after 15 minutes"
                .to_owned()
        }),
        None if fleet.external_pool_of(node).is_some() => {
            Some("its pool does not hand machines over for replacement".to_owned())
        }
        None => Some(
            "the node is standalone (not launched by Navarch), so it is not replaced".to_owned(),
        ),
        Some(pool) if fleet.is_retiring(pool) => Some(format!("pool {pool} is being removed")),
        Some(pool) if fleet.pool_spec(pool).is_some_and(|spec| !spec.auto_replace) => {
            Some(format!("auto_replace is off in pool {pool}"))
        }
        Some(pool) => Some(format!("the node's instance is not running in pool {pool}")),
    };
    let is_confirmed =
        node.is_lost() || node.faults().any(|one| fleet.is_confirmed(node, one, now));
    Some(match (is_confirmed, limit) {
        (false, None) => "the fault is not confirmed yet".to_owned(),
        (false, Some(limit)) => format!("the fault is not confirmed yet, and {limit}"),
        (true, Some(limit)) if !needs_refresh(fleet, node, now) => {
            format!("no remaining repair is both enabled and possible on this node, and {limit}")
        }
        (true, _) => "the leader is about to decide whether the node needs a repair".to_owned(),
    })
}
