//! Starts check runs whose nodes are cordoned and idle, and collects the results of finished runs.

use std::sync::Arc;

use navarch_agent_protocol::check_output::{CheckOutput, parse};
use navarch_fleet::{CommandState, FleetState, LogTime, Node, NodeCommand};
use navarch_proto::{
    api::{ActiveCheck, CheckRun, CheckRunState, Measurement, Sweep},
    fleet::AdvanceSweep,
    timestamp::to_unix_ms,
};

use super::workload::Workload;

/// How long a scheduler may take to confirm a cordon.
const CONFIRM_WITHIN_MS: u64 = 120_000;

/// Returns a check run's new state, without the run's number.
fn outcome(state: CheckRunState, message: String) -> CheckRun {
    CheckRun { state: state.into(), message, ..CheckRun::default() }
}

fn no_result(message: String) -> CheckRun {
    outcome(CheckRunState::NoResult, message)
}

pub(super) fn is_open(run: &CheckRun) -> bool {
    matches!(run.state(), CheckRunState::Preparing | CheckRunState::Running)
}

/// Returns the state changes of the unfinished check runs in `sweep`, if there are any.
pub(super) fn advance(
    fleet: &FleetState,
    sweep: &Sweep,
    workload: &dyn Workload,
    now: LogTime,
) -> Option<AdvanceSweep> {
    let (mut change, check) = (AdvanceSweep::default(), sweep.check.as_ref()?);
    for run in sweep.runs.iter().filter(|run| is_open(run)) {
        let held = |id: &String| participant(fleet, id, now);
        let outcome = match run.node_ids.iter().map(held).collect::<Result<Vec<_>, _>>() {
            Err(why) => Some(no_result(why)),
            Ok(nodes) if run.state() == CheckRunState::Running => result(fleet, check, &nodes),
            Ok(nodes) => preparation(fleet, run, &nodes, workload, now),
        };
        match outcome {
            Some(new) if new.state() == CheckRunState::Running => change.start.push(run.number),
            Some(new) => change.results.push(CheckRun { number: run.number, ..new }),
            None => {}
        }
    }
    (change != AdvanceSweep::default()).then_some(change)
}

/// Looks up a node that takes part in a check run. Returns the reason as an error if the
/// node cannot continue. An open breaker ends the run, because measurements during a mass failure
/// are not evidence about individual nodes.
fn participant<'a>(fleet: &'a FleetState, id: &str, now: LogTime) -> Result<&'a Arc<Node>, String> {
    let why = match fleet.node(id) {
        Some(node) if node.is_lost() => "sends no heartbeats",
        Some(node) if fleet.stopped_by(node, now).is_some() => {
            "is affected by an open circuit breaker"
        }
        Some(node) if node.is_being_checked() => return Ok(node),
        _ => "is no longer reserved for the check",
    };
    Err(format!("node {id} {why}"))
}

/// Starts a check run once all its cordoned nodes are confirmed idle. If a job started just before
/// the cordon, the job keeps running and the run has no result.
fn preparation(
    fleet: &FleetState,
    run: &CheckRun,
    nodes: &[&Arc<Node>],
    workload: &dyn Workload,
    now: LogTime,
) -> Option<CheckRun> {
    let is_late = run.created_at.as_ref().map_or(0, to_unix_ms) + CONFIRM_WITHIN_MS <= now.as_ms();
    for node in nodes {
        let why = match workload.stays_idle(fleet, node, now) {
            Some(true) => continue,
            Some(false) => "is no longer idle",
            None if is_late => "was not cordoned in its scheduler in time",
            None => return None,
        };
        return Some(no_result(format!("node {} {why}", node.id)));
    }
    Some(outcome(CheckRunState::Running, String::new()))
}

fn result(fleet: &FleetState, check: &ActiveCheck, nodes: &[&Arc<Node>]) -> Option<CheckRun> {
    let mut commands = Vec::new();
    for node in nodes {
        let operation = node.operation()?;
        let command = operation.command.as_ref().and_then(|id| fleet.command(id.as_str()));
        match command {
            // The check could not run on this node. End the run now, because the partner node would
            // otherwise wait until its timeout.
            _ if !operation.message.is_empty() => {
                return Some(no_result(format!(
                    "could not run on {}: {}",
                    node.id, operation.message
                )));
            }
            None => {
                return Some(no_result(format!(
                    "the record of the command sent to {} no longer exists",
                    node.id
                )));
            }
            Some(command) => commands.push(&**command),
        }
    }
    let distance = match nodes {
        [one, two] => one.distance(two),
        _ => 0,
    };
    commands
        .iter()
        .all(|one| one.finished_at.is_some())
        .then(|| evaluate(check, &commands, distance))
}

/// Derives the outcome of a check run from the completed commands of its nodes.
fn evaluate(check: &ActiveCheck, commands: &[&NodeCommand], distance: u32) -> CheckRun {
    let outputs: Vec<_> = commands.iter().map(|command| parse(&command.output)).collect();
    let (mut slowest, mut incomplete) = (None::<Measurement>, None);
    for output in outputs {
        match output {
            CheckOutput::Wrong(what) => {
                return CheckRun { wrong_values: true, ..outcome(CheckRunState::Failed, what) };
            }
            CheckOutput::Measured { bytes_per_second, size_bytes } => {
                let measurement = Measurement { bytes_per_second, size_bytes, distance };
                slowest =
                    slowest.into_iter().chain([measurement]).min_by_key(|one| one.bytes_per_second);
            }
            CheckOutput::Incomplete(why) => incomplete = Some(why),
            CheckOutput::Nothing => {}
        }
    }
    if let Some(failed) = commands.iter().find(|command| command.state == CommandState::Failed) {
        let error = failed.error.split_whitespace().collect::<Vec<_>>().join(" ");
        return outcome(CheckRunState::Failed, format!("on {}: {error}", failed.node_id));
    }
    match (slowest, incomplete) {
        (Some(_), _) => {
            CheckRun { measurement: slowest, ..outcome(CheckRunState::Measured, String::new()) }
        }
        (None, Some(why)) => no_result(why),
        (None, None) if check.nodes == 1 && check.min_bytes_per_second == 0 => {
            outcome(CheckRunState::Passed, "the program succeeded".to_owned())
        }
        (None, None) => no_result(
            "the check's program printed neither an nccl-tests result table nor a JSON line with \
             `busbw`"
                .to_owned(),
        ),
    }
}
