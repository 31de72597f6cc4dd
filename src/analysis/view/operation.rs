//! Converts a node's conditions, cordons and operations to API messages.

use navarch_fleet::{
    Cause, Condition, FleetState, Gate, GateRule, Liveness, LogTime, Mode, Node, Operation,
    OperationState, RepairAction, ReplaceMethod, Restriction, RolloutState, SCHEDULER_RULE,
    SchedulingState, Step,
};
use navarch_proto::{
    api::{NodeCondition, NodeHold, OperationInfo, OperationStep},
    fleet::not_ready::Verdict,
};

use super::instance::termination_wait;
use crate::plan::{
    decision::{Obstacle, Wait, decide},
    permission::deadline_advice,
};

fn condition_info(condition: &Condition, now: LogTime) -> NodeCondition {
    NodeCondition {
        class: condition.class.to_string(),
        source: condition.source.to_string(),
        rule: condition.rule.to_string(),
        component: condition
            .event
            .as_ref()
            .map_or(&*condition.component, |event| &event.gpu_uuid)
            .to_owned(),
        message: condition.message.to_string(),
        unknown: condition.is_unknown,
        action: condition.action().map_or("", |action| action.name()).to_owned(),
        first_seen: Some(condition.first_seen.to_timestamp()),
        last_seen: Some(condition.last_seen.to_timestamp()),
        count: condition.count,
        interrupts_at: condition.interrupts_at().map(LogTime::to_timestamp),
        overridden: condition.is_overridden(now),
    }
}

/// Returns the reason for a cordon that the node's scheduler set automatically, if any.
fn scheduler_fault(node: &Node) -> Option<&str> {
    let status = node.scheduler.as_deref().filter(|status| status.is_automatic)?;
    Some(&*status.cordoned_by_others).filter(|reason| !reason.is_empty())
}

/// Returns all of a node's conditions, including a loss of heartbeats and a state that its
/// scheduler set.
pub fn conditions_info(fleet: &FleetState, node: &Node, now: LogTime) -> Vec<NodeCondition> {
    if node.is_gone() {
        return Vec::new();
    }
    let other = |class: &str, source: &str, message: &str| NodeCondition {
        class: class.to_owned(),
        source: source.to_owned(),
        message: message.to_owned(),
        count: 1,
        ..NodeCondition::default()
    };
    let mut all: Vec<_> = node.conditions().iter().map(|one| condition_info(one, now)).collect();
    match node.unusable() {
        Some(one) if one.verdict() == Verdict::Fault && fleet.not_ready(node).is_some() => {}
        Some(one) => all.push(NodeCondition {
            rule: SCHEDULER_RULE.to_owned(),
            first_seen: Some(LogTime::from_ms(one.since_ms).to_timestamp()),
            ..other(
                if scheduler_fault(node).is_some() { "fault" } else { "advisory" },
                "scheduler",
                &one.reason,
            )
        }),
        None => all.extend(scheduler_fault(node).map(|why| other("fault", "scheduler", why))),
    }
    if let Liveness::Lost(loss) = &node.liveness {
        let first_seen = Some(loss.at.to_timestamp());
        all.push(NodeCondition { first_seen, ..other("unreachable", "heartbeat", &loss.reason) });
    }
    all
}

/// Returns every reason for which a node accepts no work.
pub fn holds_info(fleet: &FleetState, node: &Node, now: LogTime) -> Vec<NodeHold> {
    if node.is_gone() {
        return Vec::new();
    }
    let hold = |owner: &str, name: &str, reason: &str, since: Option<LogTime>| NodeHold {
        owner: owner.to_owned(),
        name: name.to_owned(),
        reason: reason.to_owned(),
        since: since.map(LogTime::to_timestamp),
        until: None,
    };
    let mut all = Vec::from_iter(node.operator_hold().map(|one| NodeHold {
        until: one.until.map(LogTime::to_timestamp),
        ..hold("operator", &one.actor, &one.reason, Some(one.since))
    }));
    if let (Some(status), since @ Some(_)) =
        (&node.scheduler, node.lifecycle().scheduler_hold_since)
    {
        all.push(hold("scheduler", "", &status.cordoned_by_others, since));
    }
    let may_cordon = fleet.mode_of(node) > Mode::Observe;
    let conditions =
        node.conditions().iter().filter(|one| may_cordon && one.holds(fleet.settings(), now));
    all.extend(
        conditions.map(|one| hold("condition", &one.rule, &one.message, Some(one.first_seen))),
    );
    all.extend(scheduler_fault(node).map(|reason| hold("condition", "scheduler", reason, None)));
    if let Some(one) = node.operation().filter(|one| may_cordon && one.holds_node()) {
        all.push(hold("operation", &one.id.to_string(), &one.reason, Some(one.created_at)));
    }
    let spare = |since| hold("spare", "", &node.scheduling_reason, Some(since));
    all.extend(node.spare_since.map(spare));
    all
}

/// Returns an operation's API message. Reuse `gate` across a response: it caches pool scans.
pub fn operation_info(
    fleet: &FleetState,
    operation: &Operation,
    gate: &mut Gate<'_>,
) -> OperationInfo {
    let mut info = OperationInfo { jobs: fleet.jobs_of(operation.id), ..record_info(operation) };
    let node = fleet.node(operation.node_id.as_str()).filter(|_| operation.finished_at.is_none());
    let Some((node, step)) = node.zip(operation.step()) else { return info };
    info.pool = node.pool.as_ref().map(ToString::to_string).unwrap_or_default();
    info.step = step.to_string();
    let wait = decide(gate, node, None).wait();
    let is_draining = step == Step::Drain && operation.started_at.is_some();
    if is_draining || wait.as_ref().is_some_and(|one| one.on == Obstacle::Result) {
        let (message, deadline) = activity(fleet, node, operation, step);
        if operation.state != OperationState::Blocked || operation.message.is_empty() {
            info.message = message;
        }
        info.deadline = deadline.map(LogTime::to_timestamp);
        if let Some(current) = info.steps.get_mut(operation.done.len()) {
            "running".clone_into(&mut current.state);
            current.at = operation.started_at.map(LogTime::to_timestamp);
        }
        return info;
    }
    if operation.state == OperationState::Running {
        "waiting".clone_into(&mut info.state);
    }
    let Some(Wait { on, until, .. }) = wait else {
        return OperationInfo { message: format!("{step} is about to start"), ..info };
    };
    let until = until.map(LogTime::to_timestamp);
    match on {
        Obstacle::Gate(denial)
            if let Some(plan) = withheld_plan(fleet, node, operation, denial.rule) =>
        {
            let note = unallowed_repair(fleet, node, operation).unwrap_or_default();
            info.message = format!("would run {plan}, but {denial}{note}");
        }
        Obstacle::Gate(denial) => (info.message, info.next_at) = (denial.reason, until),
        Obstacle::Result => {}
        other => (info.message, info.deadline) = (other.logged_text().to_owned(), until),
    }
    info
}

/// Names a milder repair that would come first if the node's agent allowed it.
fn unallowed_repair(fleet: &FleetState, node: &Node, operation: &Operation) -> Option<String> {
    let least = node.faults().map(Condition::least_repair).max()?;
    let repair = [RepairAction::ResetGpu, RepairAction::Reboot].into_iter().find(|one| {
        least <= *one
            && Step::of_repair(*one) < operation.goal
            && fleet.enables_repair(node, *one)
            && !node.allows_repair(*one)
    });
    let name = repair.filter(|_| operation.cause == Cause::Fault)?.name();
    Some(format!(
        "; {name} would be tried first if the agent allowed it with `--diagnostic {name}=PROGRAM`"
    ))
}

/// Lists what Navarch would do to the node, if a pool's mode is the rule that stops it.
fn withheld_plan(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    rule: GateRule,
) -> Option<String> {
    let restriction = fleet.restriction(node).filter(|_| rule == GateRule::Observe)?;
    let cordon = (fleet.mode_of(node) == Mode::Observe).then_some("cordon");
    let steps = cordon.into_iter().chain(operation.plan.iter().map(|step| step.name()));
    let is_provider = matches!(restriction, Restriction::Provider(_));
    (!is_provider).then(|| steps.collect::<Vec<_>>().join(", "))
}

/// Describes a drain that waits for `work`, and returns its deadline.
fn drain_activity(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    work: &str,
) -> (String, Option<LogTime>) {
    let is_known = !work.is_empty();
    let work = if is_known { work } else { "the node's work" };
    let own = operation.drain.and_then(|one| one.deadline);
    let deadline = fleet.operation_deadline(node, operation, fleet.log_time());
    let stop = own.filter(|_| deadline.is_none());
    let paused = fleet.rollout_of(operation).filter(|one| one.state == RolloutState::Paused);
    let paused = paused.map(|one| format!("rollout {} is paused", one.id));
    let stop = stop.and_then(|_| fleet.stop_reason(node, fleet.log_time()).or(paused));
    let note = stop.map(|why| format!("; the drain's deadline is suspended: {why}"));
    let note = note.or_else(|| {
        let advice = deadline_advice(fleet, node).filter(|_| deadline.is_none() && is_known)?;
        Some(format!("; {advice}"))
    });
    let text = format!("waiting for {work} to end{}", note.unwrap_or_default());
    (text, deadline)
}

/// Describes a step that the agent performs on idle GPUs, and whose command `expires`.
fn agent_activity(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    step: Step,
    expires: Option<LogTime>,
) -> (String, Option<LogTime>) {
    let has_rebooted = operation.started_at < node.lifecycle().rebooted_at;
    if step == Step::Reboot && has_rebooted && !node.is_lost() {
        let text = "the machine has rebooted; waiting up to 10 minutes for all of its GPUs";
        return (text.to_owned(), expires);
    }
    let command = operation.command.as_ref().and_then(|id| fleet.command(id.as_str()));
    if command.is_some_and(|one| one.is_under_way()) {
        let what = if step == Step::Reboot {
            "the machine to return from its reboot"
        } else {
            "the reset of the GPUs to end"
        };
        return (format!("waiting for {what}"), expires);
    }
    let work = node.scheduler.as_ref().map_or("", |status| &status.waits_for);
    let may_wait = !node.is_lost() && !fleet.is_past_deadline(node, fleet.log_time());
    let has_work =
        !node.is_lost() && !work.is_empty() && node.scheduling_state.unfinished_drain().is_some();
    if may_wait && has_work {
        let (text, of_jobs) = drain_activity(fleet, node, operation, work);
        return (text, of_jobs.or(expires));
    }
    let action = match step {
        Step::Reboot if node.is_lost() => "the machine to return from its reboot",
        Step::Reboot => "the agent to reboot the machine",
        Step::ResetGpu => "the agent to reset the GPUs",
        _ => "the agent to finish the rollout's program",
    };
    let of_jobs = fleet.operation_deadline(node, operation, fleet.log_time());
    // The work ends as soon as the agent begins, so its deadline is shown, not the command's.
    if has_work && step != Step::Run {
        return (format!("waiting for {action}, which ends {work}"), of_jobs.or(expires));
    }
    // An agent that reports no processes waits for them itself.
    if may_wait && step != Step::Run && !node.reports_gpu_processes() {
        let of_jobs = fleet.agent_wait_deadline(node, operation);
        let text = format!("waiting for {action}, once the GPUs are idle");
        return (text, of_jobs.into_iter().chain(expires).min());
    }
    (format!("waiting for {action}"), expires)
}

/// Describes a running step, and returns its deadline.
fn activity(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    step: Step,
) -> (String, Option<LogTime>) {
    let command = operation.command.as_ref().and_then(|id| fleet.command(id.as_str()));
    let deadline = command.map(|command| command.deadline);
    let work = node.scheduler.as_ref().map_or("", |status| &status.waits_for);
    let text = match (step, node.scheduling_state) {
        (Step::Drain, _) if operation.cause == Cause::NotJoined && work.is_empty() => {
            "waiting for the scheduler to confirm that the machine runs no work"
        }
        (Step::Drain, SchedulingState::Draining(_)) => {
            return drain_activity(fleet, node, operation, work);
        }
        (Step::LaunchReplacement, _) => {
            let id = fleet.instance_of(node).and_then(|one| one.replaced_by.as_ref());
            let id = id.map_or("", |id| id.as_str());
            let why = fleet.node_of_instance(id).and_then(|new| new.unusable());
            let why = why.map(|one| format!(": {}", one.reason)).unwrap_or_default();
            &format!("waiting for instance {id} to accept work{why}")
        }
        (Step::Drain, _) => "waiting for the node's work to end",
        (Step::AwaitIdle, _) => {
            let text = "waiting until no process uses the GPUs".to_owned();
            return (text, operation.drain.and_then(|drain| drain.deadline));
        }
        (Step::Run | Step::ResetGpu | Step::Reboot, _) => {
            return agent_activity(fleet, node, operation, step, deadline);
        }
        (Step::Preflight, _) => "waiting for the agent to finish the preflight check",
        (Step::Check, _) => "waiting for the result of the active check",
        (Step::Restart, _) if node.instance_id.is_none() => {
            "waiting for the machine to boot after its power cycle"
        }
        (Step::Restart, _) => "waiting for the provider to restart the machine",
        (Step::RepairHost, _) => "waiting for the provider to repair the host",
        (Step::AwaitCloud, _) => {
            let text = "waiting for the cloud's announced interruption to end".to_owned();
            let holds = |one: &&Condition| one.holds(fleet.settings(), fleet.log_time());
            let notices = node.conditions().iter().filter(holds);
            let over_at = notices.filter_map(Condition::over_at).max();
            return (text, over_at.filter(|at| fleet.log_time() < *at));
        }
        (Step::Verify, _) if fleet.driver_result(node, operation, fleet.log_time()).is_none() => {
            "waiting for the agent to report the GPU driver's version"
        }
        (Step::Verify, _) if let Some(one) = node.unusable() => {
            &format!("waiting until the scheduler can use the node: {}", one.reason)
        }
        (Step::Verify, _) => "waiting for a health report",
        (Step::HandOver, _) => "asking the machine's owner to replace it",
        (Step::AwaitOwner, _) => {
            operation.replace_method().map_or("", |one| owner_wait(fleet, node, one))
        }
        (Step::Terminate, _) => {
            let text = fleet.instance_of(node).map_or_default(|one| termination_wait(fleet, one));
            let deadline = fleet.operation_deadline(node, operation, fleet.log_time());
            return (format!("waiting for {text}"), deadline.filter(|_| node.delays_termination()));
        }
    };
    (text.to_owned(), deadline)
}

/// Builds the API message from the operation record alone, without reading the fleet state.
fn record_info(operation: &Operation) -> OperationInfo {
    let done = operation.done.iter().map(|one| OperationStep {
        name: one.step.to_string(),
        state: one.result.to_string(),
        at: Some(one.at.to_timestamp()),
        message: one.message.to_string(),
    });
    let planned = operation.plan.iter().map(|step| OperationStep {
        name: step.to_string(),
        state: "pending".to_owned(),
        ..OperationStep::default()
    });
    OperationInfo {
        id: operation.id.to_string(),
        node_id: operation.node_id.to_string(),
        pool: operation.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
        cause: operation.cause.to_string(),
        rollout_id: operation.rollout.map(|id| id.to_string()).unwrap_or_default(),
        actor: operation.actor.to_string(),
        reason: operation.reason.to_string(),
        conditions: operation.conditions.clone(),
        state: operation.state.to_string(),
        steps: done.chain(planned).collect(),
        message: operation.message.to_string(),
        attempts: operation.attempts,
        created_at: Some(operation.created_at.to_timestamp()),
        finished_at: operation.finished_at.map(LogTime::to_timestamp),
        ..OperationInfo::default()
    }
}

/// Describes the wait for a machine's owner. It advises no reboot that would leave the fault.
pub(crate) fn owner_wait(fleet: &FleetState, node: &Node, method: ReplaceMethod) -> &'static str {
    match method {
        ReplaceMethod::Manual
            if fleet.tracks_parts() && node.faults().any(Condition::outlasts_boots) =>
        {
            "waiting for an operator to replace or repair the machine"
        }
        _ => method.wait(),
    }
}
