//! Detects from the fleet state that an operation's step, such as a drain, has finished.

use std::ops::ControlFlow;

use navarch_fleet::{
    Cause, Condition, ConditionSource, DRAIN_LIMIT_MS, FleetState, InstanceState, LogTime, Node,
    Operation, OperationState, SchedulingState, Step, StepResult, Transition, shell_command,
};
use navarch_proto::fleet::not_ready::Verdict;

/// How long a repair's verification waits for a conclusive health report, on top of the check
/// interval, before it counts as blocked: 15 minutes, longer than a GPU driver takes to start.
const VERIFY_WITHIN_MS: u64 = 900_000;
/// How much longer than the leader an operation waits for a node's scheduler, before it counts as
/// blocked: five minutes. The leader gives no verdict while it cannot poll the scheduler.
const VERDICT_WITHIN_MS: u64 = 300_000;

/// Returns the result of the operation's current step, unless a node command reports it.
pub(crate) fn step_result(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    step: Step,
    now: LogTime,
) -> Option<Transition> {
    let conclude = |result, message: &str| Some(Transition::Conclude(result, message.to_owned()));
    let is_stranded = node.is_lost() && !fleet.expects_silence(operation, now);
    match step {
        Step::LaunchReplacement if let Some(rollout) = fleet.rollout_of(operation) => {
            match fleet.replacement_result(rollout, rollout.member(node.id.as_str())?, now) {
                Some(Ok(message)) => conclude(StepResult::Succeeded, &message),
                Some(Err(message)) => conclude(StepResult::Failed, &message),
                None => overdue_replacement(fleet, node, operation, now),
            }
        }
        Step::LaunchReplacement => match serving_replacement(fleet, node) {
            Some(id) => conclude(StepResult::Succeeded, &format!("instance {id} is running")),
            None if fleet.rank(node, operation.cause, now) == (false, Cause::Interruption) => {
                conclude(
                    StepResult::Skipped,
                    "the cloud will interrupt the machine too soon to wait for a replacement",
                )
            }
            None => overdue_replacement(fleet, node, operation, now),
        },
        Step::Drain => drain_result(fleet, node, operation, now),
        Step::AwaitCloud if node.interruption(fleet.settings(), now).is_none() => {
            // The wait succeeds only if the cloud's interruption occurred, not if withdrawn.
            let has_passed = node.conditions().iter().any(|one| one.is_expired(now));
            (has_passed || node.registered_at > operation.created_at).then_some(())?;
            conclude(StepResult::Succeeded, "the cloud's interruption notice has ended")
        }
        Step::ResetGpu | Step::Reboot if is_stranded && operation.cause == Cause::Operator => {
            conclude(StepResult::Skipped, "the node sends no heartbeats")
        }
        Step::Reboot if is_stranded && operation.explains_outage() => {
            conclude(StepResult::Failed, "the node sends no heartbeats")
        }
        Step::Verify if is_stranded => conclude(StepResult::Failed, "the node sends no heartbeats"),
        Step::Verify => verification(fleet, node, operation, now),
        _ => None,
    }
}

/// Returns the ID of the node's replacement once it is running, has passed its preflight check
/// and is ready in its scheduler. A node that is serving gives way only to one that is too.
fn serving_replacement<'a>(fleet: &'a FleetState, node: &Node) -> Option<&'a str> {
    let new = fleet.instance(fleet.instance_of(node)?.replaced_by.as_ref()?.as_str())?;
    let must_serve = fleet.is_serving(node);
    let is_checked = fleet.node_of_instance(new.id.as_str()).is_none_or(|one| {
        !one.awaits_preflight
            && fleet.not_ready(one).is_none()
            && (!must_serve || fleet.is_serving(one))
    });
    (new.state == InstanceState::Running && is_checked).then_some(new.id.as_str())
}

/// Blocks an operation whose replacement machine has long been running without serving.
fn overdue_replacement(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<Transition> {
    let new = fleet.instance(fleet.instance_of(node)?.replaced_by.as_ref()?.as_str())?;
    let new_node = fleet.node_of_instance(new.id.as_str())?;
    let is_overdue = new.state == InstanceState::Running
        && !fleet.is_serving(new_node)
        && is_verdict_overdue(fleet, new_node, new.state_since, now);
    (is_overdue && operation.state != OperationState::Blocked).then(|| {
        let why = new_node.unusable().map_or("its node is unhealthy", |one| &one.reason);
        Transition::Block(format!("replacement {} cannot run jobs: {why}", new.id))
    })
}

fn is_verdict_overdue(fleet: &FleetState, node: &Node, since: LogTime, now: LogTime) -> bool {
    since.plus_ms(fleet.scheduler_wait_ms(node).saturating_add(VERDICT_WITHIN_MS)) <= now
}

/// Returns whether a verification has found the machine healthy, and waits only for the
/// scheduler to use it.
pub fn awaits_only_scheduler(fleet: &FleetState, node: &Node, now: LogTime) -> bool {
    let operation = node.operation().filter(|_| node.is_being_verified());
    operation.is_some_and(|one| health_verification(fleet, node, one, now).is_continue())
}

fn verification(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<Transition> {
    match health_verification(fleet, node, operation, now) {
        ControlFlow::Continue(()) => scheduler_verification(fleet, node, operation, now),
        ControlFlow::Break(transition) => transition,
    }
}

/// Continues if the agent has reported that the machine is healthy.
fn health_verification(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> ControlFlow<Option<Transition>> {
    let has_report = operation.is_confirmed || fleet.settings().enabled_health_checks.is_empty();
    let repairs_faults = matches!(operation.cause, Cause::Fault | Cause::Operator | Cause::Planned);
    let is_certain = |one: &&Condition| {
        one.source == ConditionSource::Event || fleet.is_confirmed(node, one, now)
    };
    let is_in_doubt = |one: &&Condition| {
        let is_watched = one.tried.is_some() || one.repair.is_some();
        one.may_be_fault() && (is_watched || operation.cause == Cause::Planned)
    };
    let doubt = node.conditions().iter().find(is_in_doubt).filter(|_| repairs_faults);
    let reason = match (node.faults().find(is_certain).filter(|_| repairs_faults), doubt) {
        _ if !has_report || node.is_lost() => "the agent has sent no health report".to_owned(),
        (Some(fault), _) => {
            let failure = Transition::Conclude(StepResult::Failed, fault.description());
            return ControlFlow::Break(Some(failure));
        }
        (None, None) => {
            return match fleet.driver_result(node, operation, now) {
                Some(Ok(())) => ControlFlow::Continue(()),
                Some(Err(why)) => {
                    ControlFlow::Break(Some(Transition::Conclude(StepResult::Failed, why)))
                }
                None => ControlFlow::Break(None),
            };
        }
        (None, Some(doubt)) => format!("health check {} has no clear result", doubt.rule),
    };
    let within_ms = VERIFY_WITHIN_MS.saturating_add(fleet.settings().health_check_interval_ms);
    let is_overdue = operation.started_at.is_some_and(|at| at.plus_ms(within_ms) <= now);
    let blocks = is_overdue && operation.state != OperationState::Blocked;
    ControlFlow::Break(blocks.then_some(Transition::Block(reason)))
}

/// Verifies a healthy node, which is serving as soon as its scheduler can use it.
fn scheduler_verification(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<Transition> {
    let Some(unusable) = node.unusable() else {
        return Some(Transition::Conclude(StepResult::Succeeded, String::new()));
    };
    // The verdict on a node that must join its scheduler becomes a condition first, so that the
    // next repair is planned for it.
    let awaits_condition = fleet.not_ready(node).is_some_and(|one| one.verdict() == Verdict::Fault)
        && node.conditions().iter().all(|one| one.source != ConditionSource::Scheduler);
    if node.unusable_for_good().is_some() && !awaits_condition {
        return Some(Transition::Conclude(StepResult::Failed, unusable.reason.clone()));
    }
    let is_overdue = is_verdict_overdue(fleet, node, operation.started_at?, now);
    (is_overdue && operation.state != OperationState::Blocked)
        .then(|| Transition::Block(unusable.reason.clone()))
}

/// Returns the drain step's result, if any. A lost node's drain without a deadline is blocked
/// after a while, so that it gets a substitute and an operator decides about its jobs.
fn drain_result(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<Transition> {
    let SchedulingState::Draining(drain) = node.scheduling_state else { return None };
    let started_at = operation.started_at?;
    if drain.drained {
        return Some(Transition::Conclude(StepResult::Succeeded, String::new()));
    }
    if operation.cause != Cause::Unreachable
        || drain.deadline.is_some()
        || operation.state == OperationState::Blocked
    {
        return None;
    }
    // Without a workload system to ask, nothing shows when the jobs have ended.
    let (wait_ms, why) = match fleet.instance_of(node) {
        Some(instance) if !fleet.has_system_witness(node) => {
            let terminate = shell_command("instance terminate", instance.id.as_str());
            let why = format!(
                "the lost node's jobs may still be running; if they are dead, run `{terminate} --force`"
            );
            (fleet.settings().heartbeat_timeout_ms, why)
        }
        _ => {
            let why = "the workload system has not reported the lost node as drained for an hour; \
                       if its jobs are dead, run `navarch instance terminate --force`";
            (DRAIN_LIMIT_MS, why.to_owned())
        }
    };
    (started_at.plus_ms(wait_ms) <= now).then_some(Transition::Block(why))
}
