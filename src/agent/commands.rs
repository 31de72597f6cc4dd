use std::{sync::atomic::Ordering, time::Duration};

use navarch_client::{Backoff, CallError, CallOptions, Failure, rpc::AckCommand};
use navarch_proto::api::{AckCommandRequest, CommandResult, NodeCommand, NodeCommandType};

use super::{
    active_check, closed_driver,
    command_history::{CommandHistory, CommandStatus, Outcome},
    polls::Poller,
    repair, rollout,
    shared::Shared,
};

/// A poll that returns no commands in less than this time is followed by a backoff.
const MIN_POLL_DURATION: Duration = Duration::from_secs(1);
/// Initial and maximum backoff after a poll that returned early or a failed acknowledgment.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));
/// Initial and maximum backoff after a failed poll. When a replica exits, all its pending polls
/// fail together, and their retries must not hit the other replicas simultaneously.
const FAILURE_BACKOFF_RANGE: (Duration, Duration) =
    (Duration::from_secs(5), Duration::from_secs(30));
/// How often a command that is safe to repeat is started again. It may be what ends the agent.
const MAX_RESTARTS: u32 = 2;
/// Time that an in-flight acknowledgment has to complete when the agent stops.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(1_500);

/// Polls for commands and executes them sequentially, in delivery order, until the agent stops.
pub(super) async fn run(shared: &Shared, mut history: CommandHistory) {
    let mut idle = Backoff::new(BACKOFF_RANGE.0, BACKOFF_RANGE.1);
    let mut failing = Backoff::new(FAILURE_BACKOFF_RANGE.0, FAILURE_BACKOFF_RANGE.1);
    let mut poller = Poller::new();
    loop {
        let started = shared.clock.now();
        let Some(polled) = shared.until_stopped(poller.poll(shared)).await else {
            return;
        };
        let pause = match polled {
            None => Some(failing.next_delay(rand::random())),
            Some(commands) => {
                failing.reset();
                let useful = match commands.is_empty() {
                    true => shared.clock.now().since(started) >= MIN_POLL_DURATION,
                    false => execute_all(shared, &mut history, commands).await,
                };
                if useful {
                    idle.reset()
                }
                (!useful).then(|| idle.next_delay(rand::random()))
            }
        };
        if let Some(pause) = pause {
            shared.pause(pause).await;
        }
        if shared.stop.is_cancelled() {
            return;
        }
    }
}

/// Executes and acknowledges the commands. Returns `false` if an acknowledgment failed, in which
/// case that command will be redelivered.
async fn execute_all(
    shared: &Shared,
    history: &mut CommandHistory,
    commands: Vec<NodeCommand>,
) -> bool {
    for command in commands {
        if shared.stop.is_cancelled() {
            return true;
        }
        let _driver = closed_driver::keep_open(shared).await;
        let Some(outcome) = outcome(shared, history, &command).await else {
            return true;
        };
        let is_repair = repair::of(&command).is_some() || rollout::is_program(&command);
        if is_repair {
            shared.check_requests.hold_for_repair().await;
        }
        // The control plane trusts the driver version of any registration after the result, and of
        // no earlier one, so the flag is set on both sides of the acknowledgment.
        let may_change_driver =
            rollout::is_program(&command) && !repair::has(&command, "then_reboot", "true");
        shared.may_have_new_driver.fetch_or(may_change_driver, Ordering::Release);
        let acknowledged = acknowledge(shared, &command, outcome).await;
        // Report the node's health after a repair even if the acknowledgment returned an error,
        // because the control plane may still have received it.
        if is_repair {
            repair::report_state(shared);
        }
        shared.may_have_new_driver.fetch_or(may_change_driver, Ordering::Release);
        if let Err(error) = acknowledged {
            let id = &command.command_id;
            tracing::warn!(command = id, %error, "failed to acknowledge command; it will be redelivered");
            // Stop after a failed acknowledgment, so that later commands do not run before the
            // unacknowledged command is redelivered.
            return false;
        }
        if command.r#type() == NodeCommandType::Terminate {
            tracing::info!(
                command = command.command_id,
                "received terminate command; stopping the agent"
            );
            shared.stop.cancel();
        }
    }
    true
}

/// Executes the command, or returns its stored outcome if it was redelivered. Returns `None` if the
/// agent is stopping and the next agent process will resume the command.
async fn outcome(
    shared: &Shared,
    history: &mut CommandHistory,
    command: &NodeCommand,
) -> Option<Outcome> {
    let id = &command.command_id;
    let is_repeatable = is_repeatable(command);
    let may_have_run = history.take_loss();
    match history.status(id) {
        CommandStatus::Done(outcome) => return Some(outcome),
        CommandStatus::Interrupted if !is_repeatable => {
            let text = "the agent exited while running this command; the command was not restarted";
            return Some(Outcome::could_not_run(text));
        }
        CommandStatus::Interrupted | CommandStatus::New => {}
    }
    let restarted = Box::pin(repair::after_restart(shared, command));
    if let Some(restarted) = shared.until_stopped(restarted).await? {
        return Some(restarted);
    }
    if history.restarts(id) >= MAX_RESTARTS && !rollout::is_wait(command) {
        let text = "the agent exited each time that it ran this command; read the agent's log";
        return Some(finish(history, id, Outcome::could_not_run(text)));
    }
    let elapsed = match history.begin(id, shared.clock.wall_ms()) {
        Ok(elapsed) => elapsed,
        Err(error) if is_repeatable => {
            tracing::warn!(command = id, %error, "cannot record the command in --state-dir; executing it anyway");
            Duration::ZERO
        }
        Err(error) => {
            let text = format!("command not started: cannot record it in --state-dir: {error}");
            return Some(finish(history, id, Outcome::could_not_run(text)));
        }
    };
    if may_have_run && !is_repeatable {
        let text = "command not started: the command history in --state-dir was corrupt, so the \
                    command may have run already; send it again if it has not";
        return Some(finish(history, id, Outcome::could_not_run(text)));
    }
    tracing::info!(command = id, kind = ?command.r#type(), "executing command");
    let work = Box::pin(execute(shared, command, elapsed));
    let outcome = match shared.until_stopped(work).await {
        Some(outcome) => outcome,
        // Report no failure for an interrupted command that is safe to repeat. For example, a
        // successful reboot also stops the agent.
        None if is_repeatable => return None,
        None => Outcome::could_not_run("the agent was stopped while running this command"),
    };
    Some(finish(history, id, outcome))
}

/// Returns whether a command is safe to execute twice: a preflight check, a wait for idle GPUs or a
/// repair. A reboot cannot repeat, because it runs only during the boot for which it was requested.
fn is_repeatable(command: &NodeCommand) -> bool {
    repair::of(command).is_some()
        || rollout::is_wait(command)
        || command.parameters.get("for").is_some_and(|purpose| purpose == "preflight")
}

fn finish(history: &mut CommandHistory, id: &str, outcome: Outcome) -> Outcome {
    if let Err(error) = history.finish(id, &outcome) {
        tracing::error!(command = id, %error, "failed to persist the command outcome; keeping it in memory only");
    }
    outcome
}

/// Executes a command. `elapsed` is the time since an earlier agent process first started the
/// command, or zero for a new command.
async fn execute(shared: &Shared, command: &NodeCommand, elapsed: Duration) -> Outcome {
    match command.r#type() {
        NodeCommandType::RunDiagnostic => diagnose(shared, command, elapsed).await,
        NodeCommandType::Terminate => Outcome::succeeded("the agent is stopping"),
        NodeCommandType::Cordon | NodeCommandType::Drain | NodeCommandType::Uncordon => {
            Outcome::failed(
                "the control plane executes this command itself; nothing to do on the node",
            )
        }
        NodeCommandType::Unknown => Outcome::could_not_run(format!(
            "unknown command type {}; this agent may be too old",
            command.r#type
        )),
    }
}

async fn diagnose(shared: &Shared, command: &NodeCommand, elapsed: Duration) -> Outcome {
    let allowed = &shared.config.diagnostics;
    let name = command.parameters.get("name").map_or("", String::as_str);
    if name == repair::CHECK_GPUS && !allowed.contains_key(name) {
        return repair::check_gpus(shared, command).await;
    }
    if rollout::is_wait(command) {
        return rollout::await_idle(shared, command, elapsed).await;
    }
    if allowed.is_empty() {
        return Outcome::could_not_run(
            "no diagnostics are allowed on this node; allow some with --diagnostic NAME=/PROGRAM",
        );
    }
    match allowed.get(name) {
        Some(_) if name == repair::RESET_ONE_GPU => Outcome::could_not_run(format!(
            "{name} runs only as part of an automatic repair, which names the GPU"
        )),
        Some(program) if active_check::is_check(command) && repair::of(command).is_none() => {
            Box::pin(active_check::run(shared, command, program)).await
        }
        Some(program) if let Some(action) = repair::of(command) => {
            Box::pin(repair::execute(shared, command, action, program, elapsed)).await
        }
        Some(program) if rollout::is_program(command) => {
            Box::pin(rollout::run(shared, command, name, program)).await
        }
        Some(diagnostic) => {
            let limit = shared.config.diagnostic_timeout;
            diagnostic.run(name, &shared.clock, limit, &command.command_id).await
        }
        None => {
            let names: Vec<_> = allowed.keys().map(String::as_str).collect();
            Outcome::could_not_run(format!(
                "diagnostic {name:?} is not allowed on this node; set name=... to one of {}",
                names.join(", ")
            ))
        }
    }
}

/// Reports a command's outcome to the control plane. A `NotFound` response counts as success.
async fn acknowledge(
    shared: &Shared,
    command: &NodeCommand,
    outcome: Outcome,
) -> Result<(), CallError> {
    let result = match outcome.succeeded {
        true => CommandResult::Succeeded,
        false => CommandResult::Failed,
    };
    let request = AckCommandRequest {
        node_id: shared.config.node_id.clone(),
        command_id: command.command_id.clone(),
        result: result.into(),
        output: outcome.output,
        error: outcome.error,
        could_not_run: outcome.could_not_run,
        has_begun: false,
    };
    let options = CallOptions::default();
    let client = shared.client();
    let call = client.call::<AckCommand>(request, &options);
    let end = async {
        shared.stop.cancelled().await;
        shared.clock.sleep(SHUTDOWN_GRACE).await;
    };
    tokio::select! {
        biased;
        answer = call => match answer {
            Err(error) if error.failure() != Failure::NotFound => Err(error),
            Ok(_) | Err(_) => Ok(()),
        },
        // The agent is stopping. The unacknowledged command stays queued, and the next agent
        // process on this node acknowledges it.
        () = end => Ok(()),
    }
}
