//! Records whether an operation's step succeeded, failed, or could not be executed.

use std::{collections::BTreeSet, sync::Arc};

use navarch_proto::api::GpuIncidentKind;

use super::{
    hand_overs,
    lifecycle::{edit, edit_operation},
    operations::event,
    step_commands::has_given_up_early,
};
use crate::{
    event::{Context, EventKind},
    health::{
        apply::{gpu_records, repaired},
        condition::{Condition, ConditionSource},
    },
    incident::apply::repairs,
    limits::{MAX_FINISHED_STEPS, MAX_REASON_BYTES},
    node::{
        apply::commands,
        command::{CommandState, NodeCommand},
        model::Node,
    },
    operation::{
        lifecycle::Lifecycle,
        model::{Cause, FinishedStep, Operation, OperationState, Step, StepResult},
        repair_action::RepairAction,
    },
    replay::{self, feature::Feature},
    scheduler::apply::{jobs, record_scheduler_nodes},
    state::FleetState,
    text::stored,
    time::LogTime,
};

/// The pauses before a step that could not run is retried. After the last one, the operation is
/// blocked.
const PAUSES_MS: [u64; 4] = [5_000, 15_000, 45_000, 120_000];
/// The pause between the retries of a blocked operation: 10 minutes.
const BLOCKED_PAUSE_MS: u64 = 600_000;

/// How a command ended.
pub(crate) struct CommandEnd<'a> {
    /// The command's record from before it ended.
    pub(crate) command: &'a NodeCommand,
    pub(crate) state: CommandState,
    pub(crate) could_not_run: bool,
    pub(crate) error: &'a str,
}

impl CommandEnd<'_> {
    /// Returns the node whose operation issued the command, if one did.
    pub(crate) fn owner(&self, state: &FleetState) -> Option<Arc<Node>> {
        let node = state.nodes.get(self.command.node_id.as_str())?;
        (node.operation()?.command.as_ref() == Some(&self.command.id)).then(|| Arc::clone(node))
    }

    /// Remembers that the command's program had started, and may have changed the machine.
    pub(crate) fn record_start(&self, state: &mut FleetState) {
        if let Some(node) = self.owner(state) {
            edit_operation(state, node.id.as_str(), |operation| operation.program_started = true);
        }
    }

    /// Returns why a command that the agent reported as done has not had its effect.
    fn void_success(&self, state: &FleetState, node: &Node) -> Option<&'static str> {
        match node.operation().and_then(Operation::step)? {
            _ if self.state != CommandState::Succeeded => None,
            // A node that has rebooted since the restore would have registered again.
            Step::Reboot
                if node.registered_at.as_ms() < state.restored_ms && state.records_machines() =>
            {
                Some(
                    "the agent did not reboot, because the restored snapshot has an earlier boot ID for the node",
                )
            }
            Step::Reboot if node.registered_at.as_ms() < state.restored_ms => Some(
                "the agent did not reboot, because the restored snapshot has an earlier boot ID \
                 for the node; restart the agent, so that it registers again",
            ),
            Step::AwaitIdle if has_given_up_early(state, node, self.command) => {
                Some("the agent stopped waiting at a deadline that has since been postponed")
            }
            _ => None,
        }
    }

    /// Returns the step's result, or `None` if the step could not run.
    fn result(&self, state: &FleetState, node: &Node) -> Option<StepResult> {
        let operation = node.operation().filter(|_| self.void_success(state, node).is_none())?;
        let was_delivered = self.command.state == CommandState::Delivered;
        // A command timeout fails the step only if the machine went down and did not come back.
        let stays_down = match operation.step()? {
            // A dead machine would not fetch the next command either.
            Step::ResetGpu | Step::Reboot if state.records_machines() => node.is_lost(),
            Step::Run | Step::Reboot => was_delivered && node.is_lost(),
            // A power cycle that has not restarted the machine may have hit another one.
            Step::Restart => {
                operation.is_confirmed && (node.is_lost() || self.command.awaits_boot(node))
            }
            Step::RepairHost => was_delivered,
            _ => false,
        };
        match self.state {
            CommandState::Succeeded => Some(StepResult::Succeeded),
            CommandState::Failed => (!self.could_not_run).then_some(StepResult::Failed),
            _ => stays_down.then_some(StepResult::Failed),
        }
    }

    /// Adds the repair to each faulty GPU's history, and returns the repair and the first such GPU.
    pub(crate) fn record_incidents(
        &self,
        state: &mut FleetState,
        context: &Context<'_>,
        node: &Node,
    ) -> Option<(RepairAction, Arc<str>)> {
        let is_planned = node.operation().is_some_and(|one| one.cause == Cause::Planned);
        let action = self.command.repair().filter(|_| !is_planned)?;
        let result = self.result(state, node)?;
        let kind = match result {
            StepResult::Succeeded => GpuIncidentKind::Repaired,
            _ if self.command.is_by_provider() && action == RepairAction::Reboot => return None,
            _ => GpuIncidentKind::RepairFailed,
        };
        let key = |fault: &Condition| {
            state.gpu_record_key(node, state.gpu_of(node, fault.event.as_deref()))
        };
        // A repair that is too weak for a fault has neither repaired its GPU nor failed for it.
        let ended = repaired::ended_by_step(state, node, None);
        let is_left = |fault: &Condition| {
            kind == GpuIncidentKind::Repaired
                && state.tracks_parts()
                && fault.source == ConditionSource::Event
                && !ended.contains(&fault)
        };
        let first = node.faults().map(key).min();
        let gpus: BTreeSet<Arc<str>> = node.faults().filter(|one| !is_left(one)).map(key).collect();
        let is_in_incident = repairs::record(state, node, result, &gpus);
        for gpu in gpus.iter().filter(|_| !is_in_incident) {
            gpu_records::record_incident(
                state,
                context,
                gpu,
                kind,
                node.id.as_str(),
                action.name(),
            );
        }
        Some((action, first?))
    }

    /// Records the result of the step that issued the command.
    pub(crate) fn conclude(&self, state: &mut FleetState, context: &mut Context<'_>, node: &Node) {
        let error = self.error.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
        match self.result(state, node) {
            // A health check's operation stays open until all nodes tested together have a result.
            Some(_) if node.is_being_checked() => {}
            None if node.is_being_checked() => {
                let error = if error.is_empty() { "the check could not run" } else { error };
                let error = stored(error, MAX_REASON_BYTES);
                edit_operation(state, node.id.as_str(), |operation| operation.message = error);
            }
            Some(StepResult::Succeeded) => {
                conclude(state, context, node, StepResult::Succeeded, "")
            }
            Some(result) => conclude(state, context, node, result, error),
            None => {
                let error = self.void_success(state, node).unwrap_or(error);
                postpone(state, context, node, error, 0);
            }
        }
    }
}

/// Records whether a repair has ended the node's jobs.
fn settle_jobs(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    (step, result): (Step, StepResult),
) {
    let id = node.id.as_str();
    match result {
        _ if step.repair().is_none() => {}
        StepResult::Succeeded => jobs::record_ended(state, context, id),
        StepResult::Failed if step == Step::ResetGpu && state.supports(Feature::LeaderPlans) => {
            jobs::spare(state, id);
        }
        StepResult::Failed if node.is_lost() => jobs::record_ended(state, context, id),
        StepResult::Failed | StepResult::Skipped => jobs::spare(state, id),
    }
}

/// Ends the current step of a node's operation.
pub(crate) fn conclude(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    result: StepResult,
    message: &str,
) {
    let Some((operation, step)) = node.operation().and_then(|one| Some((one, one.step()?))) else {
        return;
    };
    let (id, now) = (node.id.as_str(), context.now);
    let finished = event(EventKind::OperationStepFinished, operation, message);
    context.emit(finished.change("step", "", step).change("result", "", result));
    repairs::record(state, node, result, &BTreeSet::new());
    cancel_command(state, context, operation, message);
    // A lost node whose agent reported this failure is alive, so it gets time to send a heartbeat.
    let is_just_back =
        node.is_lost() && result == StepResult::Failed && context.actor.starts_with("agent");
    let retry_at = is_just_back.then(|| now.plus_ms(state.settings.heartbeat_timeout_ms));
    let is_external = state.external_pool_of(node).is_some();
    // A webhook answers only during a drain, and may have started a job on the cordoned machine.
    let asks_webhook = state.supports(Feature::LeaderPlans) && state.has_webhook(node);
    let booted_at = new_boot(state, node, operation);
    settle_jobs(state, context, node, (step, result));
    let (tracks_parts, action) = (state.tracks_parts(), state.current_repair(node));
    if result == StepResult::Succeeded && tracks_parts {
        repaired::after_step(state, context, node, booted_at);
    }
    edit(state, id, |lifecycle| {
        if result == StepResult::Succeeded && !tracks_parts {
            replay::faults::after_step(lifecycle, operation, booted_at);
        }
        remember(lifecycle, action, (step, result), now);
        let Some(operation) = &mut lifecycle.operation else { return };
        if operation.done.len() == MAX_FINISHED_STEPS {
            operation.done.remove(0);
        }
        operation.done.push(FinishedStep {
            step,
            result,
            at: now,
            message: stored(message, MAX_REASON_BYTES),
        });
        operation.plan = match (step, result) {
            (Step::LaunchReplacement, StepResult::Skipped) | (_, StepResult::Succeeded) => {
                operation.plan.split_off(1)
            }
            (Step::Preflight, _) if !is_external && asks_webhook => {
                vec![Step::Drain, Step::Terminate]
            }
            (Step::Preflight, _) if !is_external => vec![Step::Terminate],
            _ => Vec::new(),
        };
        operation.retry_at = retry_at;
        let has_report =
            (step, result) == (Step::RepairHost, StepResult::Succeeded) && operation.is_confirmed;
        operation.begin_step(now);
        operation.is_confirmed = has_report;
    });
    if step == Step::Preflight && (result == StepResult::Succeeded || is_external) {
        state.nodes.update(id, |record| record.awaits_preflight = false);
    }
    hand_overs::follow_step(state, context, node, result);
    let next = state.nodes.get(id).and_then(|node| node.operation()?.step());
    if next == Some(Step::Verify) && state.supports(Feature::Serving) {
        await_scheduler(state, context, node, operation.cause);
    }
}

/// Discards what the scheduler reported about a node before its machine was changed, so that the
/// verification relies on a later poll.
fn await_scheduler(state: &mut FleetState, context: &Context<'_>, node: &Node, cause: Cause) {
    // A restart after a loss or an interruption is no reason to reconsider a verdict.
    if node.unusable_for_good().is_some()
        && !matches!(cause, Cause::Planned | Cause::Operator | Cause::Fault)
    {
        return;
    }
    let id = node.id.as_str();
    let reason = "the workload scheduler has not been polled since the machine was changed";
    record_scheduler_nodes::await_poll(state, context, id, reason, false);
    edit(state, id, |lifecycle| {
        lifecycle.conditions.retain(|one| one.source != ConditionSource::Scheduler);
    });
}

/// Cancels the command of a step that has ended without the agent, which must not find it on its return.
fn cancel_command(
    state: &mut FleetState,
    context: &mut Context<'_>,
    operation: &Operation,
    why: &str,
) {
    if let Some(command) = &operation.command
        && operation.step().is_some_and(Step::needs_idle_gpus)
        && state.supports(Feature::Effects)
    {
        commands::cancel(state, context, command.as_str(), &format!("canceled: {why}"));
    }
}

/// Returns when the machine came back from a host repair or a restart. The agent does not know of that
/// repair, so it reports the faults of the new boot before the result, and only once.
fn new_boot(state: &FleetState, node: &Node, operation: &Operation) -> Option<LogTime> {
    let applies = match operation.step()? {
        Step::RepairHost => state.supports(Feature::Effects),
        step => step == Step::Restart && state.tracks_parts(),
    };
    node.lifecycle().rebooted_at.filter(|at| applies && operation.started_at <= Some(*at))
}

/// Records a repair on the faults that it has left, so that they get a stronger one.
fn remember(
    lifecycle: &mut Lifecycle,
    action: Option<RepairAction>,
    (step, result): (Step, StepResult),
    now: LogTime,
) {
    let Some(action) = action else { return };
    let has_succeeded = result == StepResult::Succeeded;
    if step == Step::Restart || (step == Step::RepairHost && result == StepResult::Failed) {
        lifecycle.restarted_at = Some(now);
    }
    if step == Step::RepairHost {
        lifecycle.host_reported_at = Some(now);
    }
    let by_operator = lifecycle.operation.as_ref().is_some_and(|one| one.cause == Cause::Operator);
    let was_tried = match step {
        Step::RepairHost => true,
        Step::Restart if action == RepairAction::Reboot => has_succeeded,
        _ => result != StepResult::Skipped,
    };
    for condition in lifecycle.conditions.iter_mut().filter(|_| was_tried) {
        if condition.is_meant_by(action, by_operator) {
            condition.tried = condition.tried.max(Some(action));
        }
    }
}

/// Gives up a GPU reset that keeps being refused, so that the operation plans a reboot.
pub(super) fn skip_reset(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    reason: &str,
) {
    conclude(state, context, node, StepResult::Skipped, reason);
    edit(state, node.id.as_str(), |lifecycle| {
        let failure = (Step::ResetGpu, StepResult::Failed);
        remember(lifecycle, Some(RepairAction::ResetGpu), failure, context.now);
    });
}

/// Schedules the retry of a step that could not run, after at least `least_pause_ms`.
pub(crate) fn postpone(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    error: &str,
    least_pause_ms: u64,
) {
    let Some((operation, step)) = node.operation().and_then(|one| Some((one, one.step()?))) else {
        return;
    };
    let error = if error.is_empty() { "no reason was given" } else { error };
    let pause_ms = PAUSES_MS.get(operation.attempts as usize).copied();
    let retry_at = context.now.plus_ms(pause_ms.unwrap_or(BLOCKED_PAUSE_MS).max(least_pause_ms));
    let postponed = event(EventKind::OperationStepFinished, operation, error);
    context.emit(postponed.change("step", "", step).change("result", "", "could-not-run"));
    jobs::spare(state, node.id.as_str());
    edit_operation(state, node.id.as_str(), |operation| {
        operation.attempts = operation.attempts.saturating_add(1);
        (operation.started_at, operation.command, operation.is_confirmed) = (None, None, false);
        operation.retry_at = Some(retry_at);
        operation.message = stored(error, MAX_REASON_BYTES);
    });
    if pause_ms.is_none() && operation.state != OperationState::Blocked {
        block(state, context, node.id.as_str(), error);
    }
}

pub(super) fn block(state: &mut FleetState, context: &mut Context<'_>, id: &str, reason: &str) {
    edit_operation(state, id, |operation| {
        let blocked = event(EventKind::OperationBlocked, operation, reason);
        context.emit(blocked.change("state", operation.state, OperationState::Blocked));
        operation.state = OperationState::Blocked;
        operation.message = stored(reason, MAX_REASON_BYTES);
    });
}
