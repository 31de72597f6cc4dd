//! Starts and ends runs of an active health check. A run cordons its nodes but never drains them.

use std::{collections::BTreeSet, sync::Arc};

use navarch_proto::{
    api::{CheckRun, CheckRunState, Sweep},
    fleet::Witness,
    timestamp::to_unix_ms,
};
use navarch_util::truncated;

use super::wrong_runs;
use crate::{
    check::queries::sweep_name,
    event::{Context, EventKind},
    limits::{MAX_RUN_MESSAGE_BYTES, MAX_SWEEP_RUNS},
    node::model::Node,
    operation::{
        apply::{
            lifecycle::{Note, edit_operation, settle_from},
            operations, step_commands,
        },
        model::{Cause, OperationState, Step},
        need::Need,
    },
    state::FleetState,
};

/// The time for a command to reach its agent and for the result to return.
const DELIVERY_MS: u64 = 120_000;

fn is_open(run: &CheckRun) -> bool {
    matches!(run.state(), CheckRunState::Preparing | CheckRunState::Running)
}

fn index_of(sweep: &Sweep, number: u32) -> Option<usize> {
    (number as usize).checked_sub(1).filter(|index| *index < sweep.runs.len())
}

/// Returns the nodes that are still reserved for the check run.
fn held(state: &FleetState, run: &CheckRun) -> Vec<Arc<Node>> {
    let nodes = run.node_ids.iter().filter_map(|id| state.nodes.get(id));
    nodes.filter(|node| node.is_being_checked()).cloned().collect()
}

/// Adds a health check run and cordons its nodes, unless one of them has become unavailable.
pub(super) fn prepare(
    state: &mut FleetState,
    context: &mut Context<'_>,
    sweep: &mut Sweep,
    run: CheckRun,
) {
    let check = sweep.check.clone().unwrap_or_default();
    let is_available = |node: &&Arc<Node>| {
        node.pool.as_ref().is_some_and(|pool| pool.as_str() == sweep.pool)
            && state.obstacle_in(sweep, node, context.now).is_none()
    };
    let ids: BTreeSet<_> = run.node_ids.iter().collect();
    let nodes = ids.into_iter().filter_map(|id| state.nodes.get(id)).filter(is_available);
    let nodes: Vec<_> = nodes.cloned().collect();
    let is_complete = [nodes.len(), run.node_ids.len()] == [check.nodes as usize; 2];
    if !is_complete || sweep.runs.len() >= MAX_SWEEP_RUNS {
        return;
    }
    let reason = format!("active check {} ({})", check.name, sweep_name(sweep.id));
    for node in nodes {
        let need = Need::new(Cause::Check, Step::Check, reason.clone());
        operations::create(state, context, &node, need);
        settle_from(state, context, &node, Note::default());
    }
    sweep.runs.push(CheckRun {
        number: u32::try_from(sweep.runs.len() + 1).unwrap_or(u32::MAX),
        pass: sweep.pass,
        round: run.round,
        node_ids: run.node_ids,
        state: CheckRunState::Preparing.into(),
        created_at: Some(context.now.to_timestamp()),
        ..CheckRun::default()
    });
}

/// Sends the health check commands to a run's nodes, or ends the run if that is not possible.
pub(super) fn start(
    state: &mut FleetState,
    context: &mut Context<'_>,
    sweep: &mut Sweep,
    number: u32,
) {
    let index = index_of(sweep, number);
    let Some(index) = index.filter(|at| sweep.runs[*at].state() == CheckRunState::Preparing) else {
        return;
    };
    match send(state, context, sweep, &sweep.runs[index]) {
        Ok(()) => sweep.runs[index].set_state(CheckRunState::Running),
        Err(message) => record(state, context, sweep, no_result(number, &message)),
    }
}

fn send(
    state: &mut FleetState,
    context: &mut Context<'_>,
    sweep: &Sweep,
    run: &CheckRun,
) -> Result<(), String> {
    let (check, nodes, now) =
        (sweep.check.clone().unwrap_or_default(), held(state, run), context.now);
    if nodes.len() != run.node_ids.len() {
        return Err("a node is no longer available for this health check".to_owned());
    }
    let address = |node: &Arc<Node>| {
        let metadata = node.metadata();
        if metadata.internal_ip.is_empty() { metadata.hostname } else { metadata.internal_ip }
    };
    let peers = nodes.iter().map(address).collect::<Vec<_>>().join(",");
    for (rank, node) in nodes.iter().enumerate() {
        let permit = state.gate(now).check(node, Step::Check, Witness::Idle);
        let permit = permit.map_err(|denial| denial.reason)?;
        let parameters = vec![
            ("name", check.diagnostic.clone()),
            ("for", "check".to_owned()),
            ("rank", rank.to_string()),
            ("peers", peers.clone()),
            ("port", check.port.to_string()),
            ("timeout_ms", check.timeout_ms.to_string()),
        ];
        let id = format!("{}-{}-{rank}-{}", sweep_name(sweep.id), run.number, now.as_ms());
        let details = (parameters, check.timeout_ms.saturating_add(DELIVERY_MS));
        let command = step_commands::queue(state, context, node, (&id, details), &permit);
        let command = command.map_err(|refusal| refusal.rejection.message)?;
        edit_operation(state, node.id.as_str(), |operation| {
            let started = operations::event(EventKind::OperationStepStarted, operation, "");
            context.emit(started.reason(&operation.reason).change("step", "", Step::Check));
            (operation.started_at, operation.command) = (Some(now), Some(command));
        });
    }
    Ok(())
}

fn no_result(number: u32, message: &str) -> CheckRun {
    let (state, message) = (CheckRunState::NoResult.into(), message.to_owned());
    CheckRun { number, state, message, ..CheckRun::default() }
}

/// Records a check run's result and releases its nodes, or grades a run's earlier measurement.
pub(super) fn record(
    state: &mut FleetState,
    context: &mut Context<'_>,
    sweep: &mut Sweep,
    result: CheckRun,
) {
    let Some(run) = index_of(sweep, result.number).map(|index| &mut sweep.runs[index]) else {
        return;
    };
    let (was_open, now) = (is_open(run), context.now);
    let is_result = result.state() > CheckRunState::Running;
    if !is_result || !(was_open || run.state() == CheckRunState::Measured) {
        return;
    }
    run.set_state(result.state());
    run.measurement = result.measurement;
    truncated(&result.message, MAX_RUN_MESSAGE_BYTES).clone_into(&mut run.message);
    if !was_open {
        return;
    }
    (run.finished_at, run.wrong_values) = (Some(now.to_timestamp()), result.wrong_values);
    let (end, message) = match run.state() {
        CheckRunState::NoResult => (OperationState::Canceled, run.message.as_str()),
        CheckRunState::Failed => (OperationState::Failed, run.message.as_str()),
        _ => (OperationState::Succeeded, "the active health check has finished"),
    };
    let took_ms = now.as_ms().saturating_sub(run.created_at.as_ref().map_or(0, to_unix_ms));
    for node in held(state, run) {
        if let Some(pool) = state.pools.get_mut(sweep.pool.as_str()).map(Arc::make_mut) {
            let gpu_ms = took_ms.saturating_mul(node.gpu_count.into());
            pool.check_gpu_ms = pool.check_gpu_ms.saturating_add(gpu_ms);
        }
        operations::finish(state, context, node.id.as_str(), end, message);
        let reason = format!("a health check run of {} has ended", sweep_name(sweep.id));
        settle_from(state, context, &node, Note { kind: None, reason });
    }
    if run.wrong_values {
        let node_ids = run.node_ids.clone();
        wrong_runs::remember(state, sweep, &node_ids, now);
    }
}

/// Ends the health check runs that are still unfinished when their sweep ends.
pub(super) fn abandon_all(
    state: &mut FleetState,
    context: &mut Context<'_>,
    sweep: &mut Sweep,
    message: &str,
) {
    let open: Vec<_> = sweep.runs.iter().filter(|run| is_open(run)).map(|run| run.number).collect();
    for number in open {
        record(state, context, sweep, no_result(number, message));
    }
}
