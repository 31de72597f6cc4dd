use std::{
    env, num::NonZero, os::unix::process::ExitStatusExt as _, process::Stdio, thread,
    time::Duration,
};

use navarch_host::{planted::VARIABLE, with_deep_stack};
use rustix::process::{Resource, Rlimit, Signal, setrlimit};
use tokio::process::Command;

use crate::{
    error::ChaosError,
    host::Host,
    sim::{Entropy, SeedOptions, SeedOutcome, run_seed},
};

/// CPU time limit for one seed, in seconds. Hangs are detected by CPU time so that a busy or
/// suspended machine does not cause false failures.
const LIMIT_S: u64 = 300;
/// Wall-clock time limit for one seed, which catches deadlocks that use no CPU.
const WALL_CLOCK_LIMIT: Duration = Duration::from_secs(3_600);
/// Stack size of the simulation thread, whose futures are deeply nested.
const STACK_BYTES: usize = 64 << 20;
/// Environment variable that marks a child process, which prints only its outcome as JSON.
const CHILD: &str = "NAVARCH_SIM_CHILD";

/// Returns whether this process was started by [`run_in_child`] or [`replay`] to simulate a seed.
fn is_child() -> bool {
    env::var_os(CHILD).is_some()
}

/// Simulates the seed if this is a child process that was started for that purpose. Returns `None`
/// in the parent process.
///
/// # Errors
///
/// Returns the errors of [`run_seed`].
pub fn run_in_process(options: &SeedOptions) -> Result<Option<SeedOutcome>, ChaosError> {
    if !is_child() {
        return Ok(None);
    }
    let options = SeedOptions { verbose: verbose(), ..options.clone() };
    let limit = Rlimit { current: Some(LIMIT_S), maximum: Some(LIMIT_S + 1) };
    setrlimit(Resource::Cpu, limit)
        .map_err(|error| ChaosError::system("set the simulation's CPU limit")(error.into()))?;
    let run = with_deep_stack("simulation", STACK_BYTES, || run_seed(&options));
    run.map_err(ChaosError::system("run a simulation"))?.map(Some)
}

/// Runs one seed in a child process that logs its progress to stderr.
///
/// # Errors
///
/// Fails if the child cannot be started or does not finish.
pub async fn replay(host: &Host, options: &SeedOptions) -> Result<SeedOutcome, ChaosError> {
    run_in_child(host, &Entropy::compile().await?, options).await
}

/// Runs one seed in a child process.
pub(super) async fn run_in_child(
    host: &Host,
    entropy: &Entropy,
    options: &SeedOptions,
) -> Result<SeedOutcome, ChaosError> {
    let program = env::current_exe().map_err(ChaosError::system("find the current executable"))?;
    let mut command = std::process::Command::new(program);
    entropy.seed(&mut command, options.seed);
    command.args(["sim", "--output", "json", "--seed", &options.seed.to_string()]);
    if let Some(only) = &options.only {
        command.args(["--only", &only.to_string()]);
    }
    if let Some(trace) = &options.trace {
        command.arg("--trace").arg(trace);
    }
    if let Some(bug) = options.bug {
        command.env(VARIABLE, bug.name());
    }
    // API tokens inherited from the user's environment would make the simulated replicas reject the
    // test's clients.
    command.env_remove("NAVARCH_AUTH_TOKEN").env_remove("NAVARCH_AGENT_TOKEN");
    command.env(CHILD, if options.verbose { "verbose" } else { "silent" });
    let stderr = if options.verbose { Stdio::inherit() } else { Stdio::piped() };
    let mut command = Command::from(command);
    let child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(stderr).kill_on_drop(true);
    let child = child.spawn().map_err(ChaosError::system("start a simulation"))?;
    let tool =
        |problem: String| ChaosError::Tool { program: format!("seed {}", options.seed), problem };
    let ended = host.clock.timeout(WALL_CLOCK_LIMIT, child.wait_with_output()).await;
    let output = ended
        .map_err(|_| tool(format!("the simulation did not finish within {WALL_CLOCK_LIMIT:?}")))?;
    let output = output.map_err(ChaosError::system("wait for the simulation process to exit"))?;
    if output.status.signal() == Some(Signal::XCPU.as_raw()) {
        return Err(tool(format!("the simulation did not finish within {LIMIT_S} s of CPU time")));
    }
    serde_json::from_slice(&output.stdout).map_err(|error| {
        let stderr = String::from_utf8_lossy(&output.stderr);
        let last: Vec<_> = stderr.lines().rev().take(12).collect();
        let last = last.into_iter().rev().collect::<Vec<_>>().join("\n");
        tool(format!("no outcome ({error}; {}):\n{last}", output.status))
    })
}

/// Returns the number of available CPUs.
pub(super) fn processors() -> usize {
    thread::available_parallelism().map_or(1, NonZero::get)
}

/// Returns whether this child process should log its progress.
fn verbose() -> bool {
    env::var(CHILD).is_ok_and(|value| value == "verbose")
}
