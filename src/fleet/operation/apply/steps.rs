//! Starts the steps of operations. This is the only code that drains a node, sends a repair command
//! or terminates a working machine on Navarch's own initiative.

use std::{collections::BTreeSet, sync::Arc};

use navarch_proto::fleet::{Accepted, AdvanceOperation, FailureKind, advance_operation::Change};

use super::{
    hand_overs,
    lifecycle::{Note, edit_operation, settle_from},
    operations::{event, finish},
    results, stale_drains,
    step_commands::send,
};
use crate::{
    event::{Context, EventKind},
    health::{
        apply::quarantined_gpus,
        condition::{Condition, ConditionSource},
        model::GPU_DRIVER_CHECK,
    },
    incident::apply::repairs,
    instance::{
        apply::{fail_instance, launch_failures, terminate_instance, withdraw_termination},
        model::Instance,
        state::InstanceState,
    },
    machine::apply::acts,
    node::{apply::commands, model::Node},
    operation::{
        gate::Permit,
        hold::DrainRequest,
        model::{Cause, Operation, OperationState, Step, StepResult},
    },
    outcome::Refusal,
    proposal::shared,
    replay::{self, feature::Feature},
    scheduler::{
        apply::jobs,
        occupancy::{removal::JobRule, witnesses::FRESH_MS},
    },
    state::FleetState,
    time::LogTime,
};

/// How long an agent's report of idle GPUs allows a rollout's action to start, in milliseconds.
const IDLE_REPORT_MS: u64 = 60_000;

pub(crate) fn advance(
    proposal: &AdvanceOperation,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let (operation, step) = current(state, context, &node, proposal)?;
    match proposal.change() {
        Change::Start if operation.started_at.is_none() => {
            start_if_allowed(proposal, state, context, &node, operation, step)?;
        }
        Change::Skip
            if matches!(step, Step::LaunchReplacement | Step::Restart | Step::RepairHost) =>
        {
            if let Some(command) = &operation.command {
                commands::cancel(state, context, command.as_str(), &proposal.reason);
            }
            results::conclude(state, context, &node, StepResult::Skipped, &proposal.reason);
        }
        Change::Skip if step == Step::Preflight && state.external_pool_of(&node).is_some() => {
            let (id, end) = (node.id.as_str(), OperationState::Canceled);
            state.nodes.update(id, |record| record.awaits_preflight = false);
            finish(state, context, id, end, &proposal.reason);
        }
        Change::Skip if may_skip_reset(state, &node, operation) => {
            results::skip_reset(state, context, &node, &proposal.reason);
        }
        // The drain stops waiting for work that the operation may end. The node is not drained.
        Change::Skip
            if step == Step::Drain
                && operation.started_at.is_some()
                && state.supports(Feature::Occupancy) =>
        {
            require_fresh(state, context, proposal)?;
            if !state.permits(&node, proposal.witness(), context.now) {
                return Err(Refusal::stale(format!("{} may not end work yet", operation.id)));
            }
            results::conclude(state, context, &node, StepResult::Succeeded, &proposal.reason);
        }
        Change::Confirm | Change::Refuse | Change::Postpone if operation.hand_over.is_some() => {
            hand_overs::record_response(proposal, state, context, &node)?;
        }
        Change::Confirm if let Some(id) = &operation.command => {
            if let Some(command) =
                state.command(id.as_str()).filter(|one| one.state.is_open()).cloned()
            {
                acts::accept(state, &command);
            }
            edit_operation(state, node.id.as_str(), |operation| operation.is_confirmed = true);
        }
        change => {
            let change = change.as_str_name();
            return Err(Refusal::stale(format!(
                "{change} does not apply to step {step} of operation {} in its current state",
                operation.id
            )));
        }
    }
    settle_from(state, context, &node, Note::default());
    Ok(shared::accepted_node(state, node.id.as_str()))
}

/// Returns whether a GPU reset can be given up. From feature level 4 on, the leader decides when.
fn may_skip_reset(state: &FleetState, node: &Node, operation: &Operation) -> bool {
    match state.supports(Feature::LeaderPlans) {
        true => operation.step() == Some(Step::ResetGpu) && operation.started_at.is_none(),
        false => state.may_skip_reset(node),
    }
}

fn start_if_allowed(
    proposal: &AdvanceOperation,
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    operation: &Operation,
    step: Step,
) -> Result<(), Refusal> {
    let permit = state.gate(context.now).check(node, step, proposal.witness());
    let permit = permit.map_err(|denial| Refusal::stale(denial.reason))?;
    if step.ends_work() {
        require_fresh(state, context, proposal)?;
    }
    match has_stale_idle_report(state, context, node, operation) {
        true => edit_operation(state, node.id.as_str(), |one| one.plan.insert(0, Step::AwaitIdle)),
        false => start(state, context, node, (step, proposal), &permit)?,
    }
    Ok(())
}

/// Rejects a proposal that took so long to commit that its observation is outdated.
fn require_fresh(
    state: &FleetState,
    context: &Context<'_>,
    proposal: &AdvanceOperation,
) -> Result<(), Refusal> {
    let is_outdated = proposal.observed_ms.saturating_add(FRESH_MS) < context.now.as_ms();
    match is_outdated && state.supports(Feature::Occupancy) {
        true => Err(Refusal::stale(format!(
            "the observation of the work on node {} is outdated; observe it again",
            proposal.node_id
        ))),
        false => Ok(()),
    }
}

/// Returns the operation and step that the proposal names, or a rejection if they are outdated.
fn current<'a>(
    state: &FleetState,
    context: &Context<'_>,
    node: &'a Node,
    proposal: &AdvanceOperation,
) -> Result<(&'a Operation, Step), Refusal> {
    let operation = node.operation().filter(|one| one.id.0 == proposal.operation_id);
    let current = operation.and_then(|one| Some((one, one.step()?)));
    let current = current.filter(|(_, step)| step.name() == proposal.step);
    let is_planned = match state.supports(Feature::LeaderPlans) {
        true if proposal.change() == Change::Start => {
            proposal.node_revision == node.revision.0 || !JobRule::Revision.is_enforced()
        }
        true => true,
        false => replay::planner::next_transition(state, node, context.now).is_none(),
    };
    current.filter(|_| is_planned).ok_or_else(|| {
        Refusal::stale(format!(
            "node {} is no longer at step {:?} of operation op-{}; read it again",
            node.id, proposal.step, proposal.operation_id
        ))
    })
}

/// Returns whether an agent that is no witness must wait for idle GPUs again, for example after a
/// pause. Without a workload system, a cordon does not keep new jobs off the node.
fn has_stale_idle_report(
    state: &FleetState,
    context: &Context<'_>,
    node: &Node,
    operation: &Operation,
) -> bool {
    let report = operation.done.last().filter(|one| one.step == Step::AwaitIdle);
    report.is_some_and(|one| one.at.plus_ms(IDLE_REPORT_MS) < context.now)
        && operation.step().is_some_and(Step::ends_work)
        && operation.attempts == 0
        && !state.has_workload_system(node)
}

fn start(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    (step, proposal): (Step, &AdvanceOperation),
    permit: &Permit,
) -> Result<(), Refusal> {
    let Some(operation) = node.operation() else { return Ok(()) };
    let (now, mut drain, mut command) = (context.now, operation.drain, None);
    match step {
        Step::Drain => {
            let new = || DrainRequest::until(state.new_drain_deadline(node, operation, now));
            drain = Some(drain.filter(|drain| drain.deadline.is_some()).unwrap_or_else(new));
            stale_drains::request(state, context, node, &operation.reason);
        }
        Step::AwaitIdle
        | Step::Preflight
        | Step::Run
        | Step::ResetGpu
        | Step::Reboot
        | Step::Restart
        | Step::RepairHost => {
            command = Some(send(state, context, node, (step, proposal), permit)?);
        }
        Step::Terminate => {
            let running = state.instance_of(node).filter(|one| one.state == InstanceState::Running);
            let instance = running.cloned().ok_or_else(|| {
                Refusal::stale(format!("node {} has no running instance", node.id))
            })?;
            terminate(state, context, node, &instance, permit);
            jobs::note_termination(state, node, proposal.witness());
            withdraw_termination::set_revocable(state, &instance, true);
        }
        Step::HandOver => hand_overs::start(proposal, state, node, permit)?,
        Step::LaunchReplacement
        | Step::AwaitCloud
        | Step::AwaitOwner
        | Step::Verify
        | Step::Check => {
            return Err(Refusal::invalid(format!("step {step} cannot be started directly")));
        }
    }
    let started = event(EventKind::OperationStepStarted, operation, &operation.reason);
    context.emit(started.change("step", "", step));
    jobs::put_at_stake(state, context, node, &proposal.jobs, &operation.reason);
    edit_operation(state, node.id.as_str(), |operation| {
        (operation.started_at, operation.retry_at) = (Some(now), None);
        (operation.drain, operation.command, operation.waits_for) =
            (drain, command, Arc::default());
    });
    Ok(())
}

/// Marks a broken instance as failed, and any other instance as terminating.
fn terminate(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    instance: &Instance,
    permit: &Permit,
) {
    let Some(operation) = node.operation() else { return };
    repairs::record(state, node, StepResult::Succeeded, &BTreeSet::new());
    let is_faulty = node.faults().next().is_some();
    let failed_check = operation.done.iter().rfind(|one| one.step != Step::Drain);
    let failed_check = failed_check.filter(|_| operation.cause == Cause::Preflight);
    let reason = match failed_check {
        Some(check) => match preflight_name(state, node, operation) {
            Some(name) => format!("preflight check {name} failed: {}", check.message),
            None => format!("the preflight check failed: {}", check.message),
        },
        None if operation.cause == Cause::Fault && !is_faulty => {
            format!(
                "{}; the fault is no longer reported, but the replacement had begun",
                operation.reason
            )
        }
        None => operation.reason.to_string(),
    };
    let failure = match operation.cause {
        Cause::Preflight => Some(FailureKind::Preflight),
        Cause::NotJoined => Some(FailureKind::NotJoined),
        Cause::Unreachable => Some(FailureKind::NodeLost),
        Cause::Fault | Cause::Operator if is_faulty => Some(FailureKind::NodeUnhealthy),
        _ => None,
    };
    match failure {
        Some(kind) => {
            fail_instance::fail(state, context, instance, kind, InstanceState::Failed, &reason)
        }
        None => terminate_instance::terminate(state, context, instance, &reason, permit),
    }
    match operation.cause {
        Cause::Preflight | Cause::NotJoined => {
            launch_failures::record_failure(state, context, instance, &reason)
        }
        Cause::Fault | Cause::Unreachable => {
            fail_instance::count_replacement(state, context, instance)
        }
        _ => {}
    }
    let is_condemned = failed_check.is_some() && is_proven_check(state, node, operation);
    let gpus = broken_gpus(state, context, node, is_condemned);
    quarantined_gpus::quarantine(state, context, instance, gpus, &reason);
}

/// Returns the name of the preflight check that an operation has run, if that is known.
fn preflight_name<'a>(state: &'a FleetState, node: &Node, check: &'a Operation) -> Option<&'a str> {
    match state.supports(Feature::TypedReasons) {
        true => Some(&*check.preflight_check).filter(|name| !name.is_empty()),
        false => replay::messages::preflight_check(state, node, check),
    }
}

/// Returns whether a preflight check is known to work: it is built into the agent, or another
/// machine of the pool has passed it. A check that no machine has passed may just be misspelled.
pub(crate) fn is_proven_check(state: &FleetState, node: &Node, check: &Operation) -> bool {
    let name = preflight_name(state, node, check);
    let is_same = |one: &Operation| match state.supports(Feature::TypedReasons) {
        true => name == Some(&*one.preflight_check),
        false => replay::messages::is_same_check(one, check),
    };
    let has_passed = |one: &Arc<Operation>| {
        one.has_done(Step::Preflight) && one.pool == node.pool && is_same(one)
    };
    name == Some("check-gpus") || state.finished_operations().rev().any(has_passed)
}

/// How long after a restore a failed check may be due to maintenance that the snapshot lacks.
const FIRST_REPORT_MS: u64 = 600_000;

/// Returns the GPUs with confirmed hardware faults, or all GPUs if such a fault names none.
fn broken_gpus(
    state: &FleetState,
    context: &Context<'_>,
    node: &Node,
    failed_preflight: bool,
) -> Vec<String> {
    // A missing driver, a scheduler fault or a fault during maintenance does not imply broken
    // hardware.
    let is_driver = |fault: &Condition| *fault.rule == *GPU_DRIVER_CHECK;
    let restored_at =
        LogTime::optional(state.restored_ms()).filter(|_| state.supports(Feature::Effects));
    let may_be_from_maintenance = |fault: &Condition| {
        let is_first_report =
            |at: LogTime| (at..at.plus_ms(FIRST_REPORT_MS)).contains(&fault.first_seen);
        fault.in_maintenance || (fault.event.is_none() && restored_at.is_some_and(is_first_report))
    };
    let is_hardware = |fault: &&Condition| {
        let is_confirmed = fault.event.is_some() || state.is_confirmed(node, fault, context.now);
        is_confirmed
            && !may_be_from_maintenance(fault)
            && !is_driver(fault)
            && fault.source != ConditionSource::Scheduler
    };
    let named: Vec<_> = node
        .faults()
        .filter(is_hardware)
        .map(|fault| state.gpu_of(node, fault.event.as_deref()))
        .collect();
    let condemns_all = named.iter().any(|gpu| **gpu == *node.id.as_str())
        || (failed_preflight && !node.conditions().iter().any(is_driver));
    let mut gpus = quarantined_gpus::uuids(node);
    gpus.retain(|uuid| condemns_all || named.iter().any(|gpu| **gpu == **uuid));
    gpus
}
