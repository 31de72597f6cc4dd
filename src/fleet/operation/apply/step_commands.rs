//! Builds the commands with which agents and providers perform steps.

use navarch_proto::{
    api::NodeCommandType,
    fleet::{AdvanceOperation, QueueCommand, Witness},
};

use super::lifecycle::edit_operation;
use crate::{
    event::Context,
    ids::CommandId,
    node::{apply::queue_command, command::NodeCommand, model::Node},
    operation::{
        gate::Permit,
        model::{Cause, Operation, Step},
        repair_action::RepairAction,
        repairs::AT_DEADLINE,
        restarts::{BY_PROVIDER, POWER_CYCLE},
    },
    outcome::Refusal,
    replay::{self, feature::Feature},
    rollout::turn::AWAIT_IDLE,
    scheduler::occupancy::scope::GPU_PARAMETER,
    state::FleetState,
    time::{DAY_MS, LogTime},
};

/// The timeout for a GPU reset, which waits for other commands, or a provider restart: 15 minutes.
const SHORT_STEP_MS: u64 = 900_000;
/// The timeout for a reboot, including a memory test, or the longer DCGM diagnostics: 30 minutes.
const LONG_STEP_MS: u64 = 1_800_000;
/// The default time for a provider to repair a host: one day.
const HOST_REPAIR_MS: u64 = 86_400_000;
/// The timeout for a rollout's program: two hours. The agent's `--diagnostic-timeout` also applies.
const PROGRAM_MS: u64 = 7_200_000;
/// How long a rollout without a deadline waits for idle GPUs. Agents require a finite timeout.
const NO_DEADLINE_MS: u64 = 3_650 * DAY_MS;

/// A command's parameters, and its timeout in milliseconds.
type Details = (Vec<(&'static str, String)>, u64);

/// Queues the command of a step for the node's agent or provider.
pub(super) fn send(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    (step, proposal): (Step, &AdvanceOperation),
    permit: &Permit,
) -> Result<CommandId, Refusal> {
    let (now, witness) = (context.now, proposal.witness());
    let (mut parameters, takes_ms) = details(state, node, step, witness, now);
    parameters.push(("gpus", node.gpu_count.to_string()));
    if let Some(action) = step.repair() {
        parameters.extend([("name", action.name().to_owned()), ("boot_id", node.boot_id())]);
    }
    let is_for_loss = node.operation().is_some_and(|one| one.cause == Cause::Unreachable);
    if step == Step::Restart && !is_for_loss && state.tracks_parts() {
        parameters.push((POWER_CYCLE, "true".to_owned()));
    }
    if state.supports(Feature::Effects) && matches!(witness, Witness::Busy | Witness::Dead) {
        parameters.push((AT_DEADLINE, "true".to_owned()));
    }
    if step == Step::ResetGpu && !proposal.gpu_uuid.is_empty() {
        parameters.push((GPU_PARAMETER, proposal.gpu_uuid.clone()));
    }
    // Agents deduplicate commands by ID. Log indexes repeat after a restore, so the time is added.
    let id = format!("{step}-{}-{}", context.index, now.as_ms());
    let command = queue(state, context, node, (&id, (parameters, takes_ms)), permit)?;
    if step == Step::Preflight && state.supports(Feature::TypedReasons) {
        let name = state.spec_of(node).map_or("", |spec| &spec.preflight).into();
        edit_operation(state, node.id.as_str(), |operation| operation.preflight_check = name);
    }
    Ok(command)
}

pub(crate) fn queue(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    (id, (parameters, takes_ms)): (&str, Details),
    _: &Permit,
) -> Result<CommandId, Refusal> {
    let (id, now) = (CommandId::new(id)?, context.now);
    let command = QueueCommand {
        command_id: id.to_string(),
        node_id: node.id.to_string(),
        r#type: NodeCommandType::RunDiagnostic.into(),
        parameters: parameters.into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
        deadline_ms: now.plus_ms(takes_ms).as_ms(),
    };
    queue_command::apply(command, state, context).map(|_| id)
}

/// Returns how long a repair of Navarch's may take once it has begun. Operators set their own limits.
pub(crate) fn time_limit_ms(command: &NodeCommand) -> Option<u64> {
    Some(match command.repair().filter(|_| command.actor.starts_with("controller:"))? {
        RepairAction::Reboot if !command.is_by_provider() => LONG_STEP_MS,
        RepairAction::ResetGpu | RepairAction::Reboot => SHORT_STEP_MS,
        RepairAction::Restart => LONG_STEP_MS,
        _ => command.deadline.as_ms().saturating_sub(command.issued_at.as_ms()),
    })
}

/// Returns how long the node's work may still run, or `None` if its drain has no deadline.
fn left_ms(state: &FleetState, node: &Node, witness: Witness, now: LogTime) -> Option<u64> {
    if witness == Witness::Dead && state.supports(Feature::Occupancy) {
        return Some(0);
    }
    let drain = node.operation()?.drain?;
    Some(drain.deadline?.as_ms().saturating_sub(drain.suspended_at.unwrap_or(now).as_ms()))
}

/// Returns whether the time that a command gave the node's work is over, but the drain's is not. A
/// pause stops only the drain's countdown.
pub(super) fn has_given_up_early(state: &FleetState, node: &Node, command: &NodeCommand) -> bool {
    let now = state.log_time();
    state.supports(Feature::Occupancy)
        && command.wait_ends_at().is_some_and(|at| at <= now)
        && left_ms(state, node, Witness::Unspecified, now) >= Some(1_000)
}

fn details(state: &FleetState, node: &Node, step: Step, witness: Witness, now: LogTime) -> Details {
    let spec = state.spec_of(node);
    let rollout = node.operation().and_then(|operation| state.rollout_of(operation));
    let left_ms = left_ms(state, node, witness, now);
    // An agent that is a witness also waits for processes that start after the leader's decision.
    let is_watched = state.is_watched(node);
    // After a rollout has run its update program, the agent may be unable to list GPU processes, so
    // the node is assumed to be still drained. An attempt that only waited does not count.
    let has_run = |one: &Operation| match state.supports(Feature::TypedReasons) {
        true => one.has_tried_repair() || one.program_started,
        false => one.has_tried_repair() || replay::messages::program_started(one),
    };
    let member = rollout.and_then(|rollout| rollout.member(node.id.as_str()));
    let is_drained = state.has_workload_system(node)
        || node.operation().is_some_and(|one| one.explains_outage() && has_run(one))
        || member.is_some_and(|member| member.is_retry);
    let awaits_idle_gpus =
        step == Step::AwaitIdle || (step == Step::Run && !state.has_workload_system(node));
    // An agent that reports GPU processes returns a command that would have to wait for them. Any
    // other agent waits, which extends the command's timeout. Rollouts wait in a separate step.
    let returns_command = state.supports(Feature::Effects) && node.reports_gpu_processes();
    let (idle_ms, extra_ms) = match (rollout, step) {
        (None, _) if returns_command => (left_ms.unwrap_or(0), 0),
        (None, _) => (left_ms.unwrap_or(0), left_ms.unwrap_or(0)),
        _ if is_drained && !awaits_idle_gpus && !is_watched => (0, 0),
        (Some(_), _) => (left_ms.unwrap_or(NO_DEADLINE_MS), 0),
    };
    let text = |key, value: &str| (key, value.to_owned());
    let idle = ("idle_seconds", (idle_ms / 1_000).to_string());
    let (by_provider, for_rollout) = (text(BY_PROVIDER.0, BY_PROVIDER.1), text("for", "rollout"));
    let drained = ("drained", is_drained.to_string());
    match (step, rollout) {
        (Step::AwaitIdle, _) => {
            (vec![text("name", AWAIT_IDLE), for_rollout, idle, drained], idle_ms + SHORT_STEP_MS)
        }
        (Step::Run, Some(rollout)) => {
            let reboots = ("then_reboot", rollout.spec.then_reboot.to_string());
            let name = text("name", &rollout.spec.program);
            (vec![name, for_rollout, idle, drained, reboots], PROGRAM_MS)
        }
        (Step::ResetGpu | Step::Reboot, _) => {
            let takes_ms = if step == Step::Reboot { LONG_STEP_MS } else { SHORT_STEP_MS };
            let may_be_blind = is_watched && (is_drained || state.expects_blind_agent(node));
            let drained = may_be_blind.then(|| text("drained", "true"));
            ([idle].into_iter().chain(drained).collect(), extra_ms + takes_ms)
        }
        (Step::Restart, _) => (vec![by_provider], SHORT_STEP_MS),
        (Step::RepairHost, _) => {
            let limit_ms = spec.map(|spec| spec.host_repair_timeout_ms).filter(|ms| *ms > 0);
            (vec![by_provider], limit_ms.unwrap_or(HOST_REPAIR_MS))
        }
        _ => {
            let name = text("name", spec.map_or("", |spec| &spec.preflight));
            // This is separate from `gpus`, which older agents would enforce even without NVML.
            let expected = ("expected_gpus", state.expected_gpus(node).to_string());
            (vec![name, text("for", "preflight"), expected], LONG_STEP_MS)
        }
    }
}
