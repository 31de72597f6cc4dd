//! Executes the node commands of a rollout: waiting for idle GPUs and running the rollout's
//! program.

use std::time::Duration;

use navarch_agent_protocol::command_failure::program_is_retried;
use navarch_fleet::AWAIT_IDLE;
use navarch_proto::api::NodeCommand;

use super::{
    Diagnostic,
    command_history::Outcome,
    repair::{self, has},
    shared::Shared,
};

/// Returns whether the command only waits until the GPUs are idle.
pub(super) fn is_wait(command: &NodeCommand) -> bool {
    has(command, "for", "rollout") && has(command, "name", AWAIT_IDLE)
}

/// Returns whether the command runs a rollout's program.
pub(super) fn is_program(command: &NodeCommand) -> bool {
    has(command, "for", "rollout") && !is_wait(command)
}

/// Waits until no process uses the GPUs. If the processes cannot be listed, it is enough that the
/// workload system has reported the node as drained.
pub(super) async fn await_idle(
    shared: &Shared,
    command: &NodeCommand,
    elapsed: Duration,
) -> Outcome {
    match repair::until_idle(shared, command, elapsed).await {
        Ok(why) => Outcome::succeeded(why),
        Err(why) => Outcome::could_not_run(why),
    }
}

/// Runs a rollout's program. The agent releases its GPU driver handles first, so that the program
/// can unload the driver.
pub(super) async fn run(
    shared: &Shared,
    command: &NodeCommand,
    name: &str,
    program: &Diagnostic,
) -> Outcome {
    if let Err(why) = repair::until_idle(shared, command, Duration::ZERO).await {
        return Outcome::could_not_run(format!("the rollout's program was not started: {why}"));
    }
    repair::release_driver(shared).await;
    let limit = shared.config.diagnostic_timeout;
    let mut outcome = program.run(name, &shared.clock, limit, &command.command_id).await;
    outcome.could_not_run &= program_is_retried(&outcome.error);
    // Running a rollout's program is not a repair and clears no faults. Record no repair time, so
    // that no health events are resent afterward.
    shared.check_requests.set_repaired_ms(None);
    repair::resume_driver(shared);
    // Skip the GPU check if a reboot follows, because a new driver may not work until then.
    match has(command, "then_reboot", "true") {
        true => outcome,
        false => repair::with_gpu_check(shared, command, outcome).await,
    }
}
