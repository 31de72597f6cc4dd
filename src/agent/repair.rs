use std::{sync::atomic::Ordering, time::Duration};

use navarch_agent_protocol::idle_wait::{IdleWait, Processes};
use navarch_agent_protocol::{
    STOP_REASON,
    driver_report::DRIVER_GRACE,
    permit::{self, Check, Permit},
};
use navarch_client::{
    CallOptions,
    rpc::{AckCommand, PollCommands},
};
use navarch_fleet::{BY_PROVIDER, GPU_PARAMETER, RepairAction};
use navarch_host::Instant;
use navarch_proto::api::{AckCommandRequest, NodeCommand, NodeCommandType, PollCommandsRequest};

use super::{
    Diagnostic,
    command_history::Outcome,
    gpu::{DriverFaultKind, GpuError},
    machine::missing_links,
    shared::Shared,
    system::{boot_id, uptime},
};

/// Polling interval while waiting for the GPUs to become idle or to respond again.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for checking whether a command is still pending. It is short because the long poll
/// blocks if no command is pending.
const PENDING_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum time for the machine to shut down after a reboot is requested.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(900);

/// Name of the built-in GPU check. A configured diagnostic with the same name overrides it.
pub(super) const CHECK_GPUS: &str = "check-gpus";

/// Name of the diagnostic that resets one GPU. A program for all GPUs would ignore which one is meant.
pub(super) const RESET_ONE_GPU: &str = "reset-one-gpu";

/// Checks that all expected GPUs respond, and that none has fewer NVLinks than the others.
pub(super) async fn check_gpus(shared: &Shared, command: &NodeCommand) -> Outcome {
    let gpus = match wait_for_gpus(shared, command).await {
        Ok(gpus) => gpus,
        Err(why) => return Outcome::failed(why),
    };
    loop {
        let links = shared.probe.links().await.unwrap_or_default();
        let Some(why) = missing_links(&links) else { return Outcome::succeeded(gpus) };
        // Allow time after boot, because NVLinks come up only once the fabric manager has started.
        if uptime(&shared.config.proc_dir).is_none_or(|uptime| uptime >= DRIVER_GRACE) {
            return Outcome::failed(why);
        }
        shared.clock.sleep(Duration::from_secs(5)).await;
    }
}

/// Returns the repair action that a command requests, or `None` if the command is not a repair.
pub(super) fn of(command: &NodeCommand) -> Option<RepairAction> {
    let name = command.parameters.get("name")?;
    (command.r#type() == NodeCommandType::RunDiagnostic)
        .then(|| RepairAction::of_diagnostic(name))
        .flatten()
}

/// Returns the outcome of a reboot command if the machine has rebooted since the command was
/// issued, or if a reboot by the provider had no effect. Returns `None` if the command still has to
/// be executed.
pub(super) async fn after_restart(shared: &Shared, command: &NodeCommand) -> Option<Outcome> {
    let requested_boot_id = command.parameters.get("boot_id").filter(|boot| !boot.is_empty())?;
    let now = boot_id(&shared.config.proc_dir).ok()?;
    let by_provider = has(command, BY_PROVIDER.0, BY_PROVIDER.1);
    if of(command) != Some(RepairAction::Reboot) || (now == *requested_boot_id && !by_provider) {
        return None;
    }
    if now == *requested_boot_id {
        return Some(Outcome::failed("the machine is reachable again, but was not restarted"));
    }
    let uptime_ms = uptime(&shared.config.proc_dir).and_then(|one| one.as_millis().try_into().ok());
    let booted_ms = uptime_ms.map(|uptime_ms| shared.clock.wall_ms().saturating_sub(uptime_ms));
    shared.check_requests.set_repaired_ms(booted_ms);
    Some(match wait_for_gpus(shared, command).await {
        Ok(gpus) => Outcome::succeeded(format!("the machine has restarted, and {gpus}")),
        Err(why) => Outcome::failed(format!("the machine has restarted, but {why}")),
    })
}

/// Runs the repair program if the leader permits it, and then checks that the GPUs respond.
pub(super) async fn execute(
    shared: &Shared,
    command: &NodeCommand,
    action: RepairAction,
    program: &Diagnostic,
    elapsed: Duration,
) -> Outcome {
    if action == RepairAction::Reboot
        && let Err(why) = check_boot_id(shared, command)
    {
        return Outcome::could_not_run(why);
    }
    let single = match command
        .parameters
        .get(GPU_PARAMETER)
        .map(|uuid| single_reset(shared, uuid))
        .transpose()
    {
        Ok(single) => single,
        Err(why) => return Outcome::could_not_run(why),
    };
    if let Err(why) = until_idle(shared, command, elapsed).await {
        return Outcome::could_not_run(format!("the repair was not started: {why}"));
    }
    release_driver(shared).await;
    let (name, program) =
        single.as_ref().map_or((action.name(), program), |one| (RESET_ONE_GPU, one));
    let limit = shared.config.diagnostic_timeout;
    // The permit is valid only briefly, so the program does not wait for the announcement.
    let run = program.run(name, &shared.clock, limit, &command.command_id);
    let ((), mut outcome) = tokio::join!(announce(shared, command), run);
    // That the driver cannot reset the GPU alone does not show that a reset of all GPUs would fail.
    outcome.could_not_run |= single.is_some() && !outcome.succeeded;
    if action == RepairAction::Reboot && outcome.succeeded {
        // The shutdown normally kills the agent during this sleep.
        shared.clock.sleep(SHUTDOWN_TIMEOUT).await;
        let waited = SHUTDOWN_TIMEOUT.as_secs() / 60;
        outcome = Outcome::failed(format!("the machine did not shut down within {waited} min"));
    }
    shared.check_requests.set_repaired_ms(outcome.succeeded.then(|| shared.clock.wall_ms()));
    resume_driver(shared);
    with_gpu_check(shared, command, outcome).await
}

/// Reports to the control plane that the repair has begun. If that fails, it learns only the result.
async fn announce(shared: &Shared, command: &NodeCommand) {
    let request = AckCommandRequest {
        node_id: shared.config.node_id.clone(),
        command_id: command.command_id.clone(),
        has_begun: true,
        ..AckCommandRequest::default()
    };
    let options = CallOptions::within(PENDING_CHECK_TIMEOUT);
    if let Err(error) = shared.client().call::<AckCommand>(request, &options).await {
        tracing::debug!(command = command.command_id, %error, "cannot report the start of the repair");
    }
}

/// Returns the program that resets the GPU with this UUID, which becomes its last argument.
fn single_reset(shared: &Shared, uuid: &str) -> Result<Diagnostic, String> {
    let mut program = shared
        .config
        .diagnostics
        .get(RESET_ONE_GPU)
        .cloned()
        .ok_or_else(|| format!("diagnostic {RESET_ONE_GPU:?} is not allowed on this node"))?;
    let is_plain = |sign: char| sign.is_ascii_alphanumeric() || "-._".contains(sign);
    if !uuid.starts_with("GPU-") || !uuid.chars().all(is_plain) {
        return Err(format!("{uuid:?} is not the UUID of a GPU"));
    }
    program.arguments.push(uuid.to_owned());
    Ok(program)
}

/// Counts the processes that a command would disturb.
async fn count_processes(shared: &Shared, command: &NodeCommand) -> Result<u32, GpuError> {
    let Some(uuid) = command.parameters.get(GPU_PARAMETER) else {
        return shared.probe.processes().await;
    };
    match shared.probe.processes_by_gpu().await {
        Some(all) => {
            let own = all.into_iter().filter(|(gpu, _)| gpu == uuid).flat_map(|(_, pids)| pids);
            Ok(u32::try_from(own.count()).unwrap_or(u32::MAX))
        }
        None => shared.probe.processes().await,
    }
}

/// Closes the GPU driver, and suspends the health checks until [`resume_driver`] is called.
pub(super) async fn release_driver(shared: &Shared) {
    shared.resets_gpus.store(true, Ordering::Release);
    if let Err(error) = shared.probe.release().await {
        tracing::warn!(
            %error,
            "failed to close the agent's NVML handle, which may block a GPU reset or driver update"
        );
    }
}

pub(super) fn resume_driver(shared: &Shared) {
    shared.probe.source().resume();
    shared.resets_gpus.store(false, Ordering::Release);
}

/// Turns a successful outcome into a failure unless all expected GPUs respond.
pub(super) async fn with_gpu_check(
    shared: &Shared,
    command: &NodeCommand,
    outcome: Outcome,
) -> Outcome {
    if outcome.succeeded
        && let Err(why) = wait_for_gpus(shared, command).await
    {
        return Outcome { succeeded: false, error: why, ..outcome };
    }
    outcome
}

/// Checks that the machine has not rebooted since the reboot command was issued, by comparing boot
/// IDs. Fails if either ID is missing, because the agent could then reboot repeatedly for one
/// command.
fn check_boot_id(shared: &Shared, command: &NodeCommand) -> Result<(), String> {
    let requested = command.parameters.get("boot_id").filter(|boot| !boot.is_empty()).ok_or(
        "a reboot requires the current boot id; use `navarch node repair NODE --action reboot`, \
         which sends it",
    )?;
    match boot_id(&shared.config.proc_dir) {
        Ok(current) if current == *requested => Ok(()),
        Ok(_) => Err("the machine has restarted since the reboot was requested".to_owned()),
        Err(error) => Err(format!("reboot not started: cannot read the boot id: {error}")),
    }
}

/// Reports the machine's health after a repair was acknowledged: first the faults that DCGM still
/// lists, then the health check results.
pub(super) fn report_state(shared: &Shared) {
    match shared.dcgm {
        Some(_) => shared.repaired.notify_one(),
        None => shared.check_requests.polled_after(shared.check_requests.repair()),
    }
}

/// Returns why the command's program may start now. Fails with the reason for returning the command.
///
/// With a [`Permit`], the agent looks at the GPUs once. Without one, it waits until no process uses
/// them or the command's idle timeout expires, which includes the time that an earlier agent process
/// has waited. GPUs whose processes are unknown count as in use, unless the node is known to be
/// drained and this wait has seen no process.
pub(super) async fn until_idle(
    shared: &Shared,
    command: &NodeCommand,
    elapsed: Duration,
) -> Result<&'static str, String> {
    let result = poll_until_idle(shared, command, elapsed).await;
    shared.set_repair_wait(None);
    result
}

async fn poll_until_idle(
    shared: &Shared,
    command: &NodeCommand,
    elapsed: Duration,
) -> Result<&'static str, String> {
    let limit = Duration::from_secs(number(command, "idle_seconds").unwrap_or(0));
    let until = shared.clock.now() + limit.saturating_sub(elapsed);
    let (id, mut last, mut slow_look) = (&command.command_id, Ok(0), None);
    while let Some((mut current, asked_at)) = permitted(shared, command).await {
        let permit = Permit::of(&current.parameters);
        if let Some(reason) = current.parameters.remove(STOP_REASON).filter(|_| permit.is_none()) {
            return Err(reason);
        }
        let age = |at| shared.clock.now().since(at);
        let processes = match slow_look.take() {
            Some((processes, at)) if age(at) <= permit::VALID_FOR => processes,
            _ => count_processes(shared, command).await,
        };
        let seen = match processes {
            Ok(count) => Processes::Listed(count),
            Err(_) if has_no_gpus(shared, command) => Processes::NoGpus,
            Err(_) => Processes::Unknown,
        };
        match permit.map(|permit| permit.check(age(asked_at), seen)) {
            Some(Check::Run(why)) => return Ok(why),
            Some(Check::Return(why)) => return Err(why),
            // A driver that is slow to answer would outlast every permit, so its answer is kept.
            Some(Check::Expired) => {
                slow_look = Some((processes, shared.clock.now()));
                continue;
            }
            None => {}
        }
        let is_drained = last == Ok(0) && has(command, "drained", "true");
        let wait = IdleWait { is_drained, is_overdue: shared.clock.now() >= until };
        if let Some(why) = wait.end(seen) {
            return Ok(why);
        }
        match &processes {
            _ if processes == last => {}
            Ok(busy) => tracing::info!(
                command = id,
                busy,
                "the GPUs are in use; waiting for their processes to exit before the repair"
            ),
            Err(error) => tracing::warn!(
                command = id,
                %error,
                "cannot list the processes that use the GPUs; delaying the repair until the \
                 drain's deadline; see `navarch explain node`"
            ),
        }
        shared.set_repair_wait(processes.as_ref().err().map(ToString::to_string));
        last = processes;
        shared.clock.sleep(POLL_INTERVAL).await;
    }
    Err("the command was canceled".to_owned())
}

/// Returns whether the command's parameter `name` has this value.
pub(super) fn has(command: &NodeCommand, name: &str, value: &str) -> bool {
    command.parameters.get(name).is_some_and(|given| given == value)
}

/// Returns whether the driver is not running and nothing indicates that the machine has GPUs.
pub(super) fn has_no_gpus(shared: &Shared, command: &NodeCommand) -> bool {
    expects_no_driver(shared, command) && shared.probe.unread().is_none()
}

/// Returns whether the driver is not running, and no GPU is expected of it.
fn expects_no_driver(shared: &Shared, command: &NodeCommand) -> bool {
    let Some(fault) = shared.probe.source().driver_fault() else { return false };
    if shared.probe.bus().needs_no_driver() || shared.probe.without_library().is_some() {
        return true;
    }
    let by_group = shared.settings().expected_gpus.max(gpus(command, "expected_gpus"));
    let expected = match fault.kind {
        // If the driver library is not installed, the provider's GPU count is ignored, because the
        // agent may run in a container that was given no GPUs.
        DriverFaultKind::NotInstalled => gpus(command, "gpus"),
        DriverFaultKind::NotRunning => gpus(command, "gpus").max(by_group),
        DriverFaultKind::VersionMismatch => 1,
    };
    shared.config.expected_gpus.unwrap_or_else(|| expected.max(shared.probe.source().installed()))
        == 0
}

/// Fetches the command again, retrying until the control plane responds. Returns `None` if the
/// command is no longer pending. Returning a node to service cancels its repair, which would
/// otherwise kill newly started workloads.
pub(super) async fn pending(shared: &Shared, command: &NodeCommand) -> Option<NodeCommand> {
    Some(permitted(shared, command).await?.0)
}

/// Like [`pending`], and also returns when the successful poll began.
async fn permitted(shared: &Shared, command: &NodeCommand) -> Option<(NodeCommand, Instant)> {
    let (id, mut has_warned) = (&command.command_id, false);
    let options = CallOptions { tries: 1, ..CallOptions::within(PENDING_CHECK_TIMEOUT) };
    loop {
        let request = PollCommandsRequest { node_id: shared.config.node_id.clone() };
        let asked_at = shared.clock.now();
        match shared.client().call::<PollCommands>(request, &options).await {
            Ok(answer) => {
                let mut commands = answer.message.commands.into_iter();
                return commands.find(|one| one.command_id == *id).map(|one| (one, asked_at));
            }
            Err(error) if error.failure() == navarch_client::Failure::NotFound => return None,
            Err(error) if !std::mem::replace(&mut has_warned, true) => {
                tracing::warn!(command = id, %error, "cannot check whether the command was canceled; retrying");
            }
            Err(_) => {}
        }
        shared.clock.sleep(POLL_INTERVAL).await;
    }
}

/// Waits until all expected GPUs respond. Returns a message with their count, or the problem if the
/// wait times out.
async fn wait_for_gpus(shared: &Shared, command: &NodeCommand) -> Result<String, String> {
    let had = gpus(command, "gpus").max(shared.probe.source().installed());
    let until = shared.clock.now() + DRIVER_GRACE;
    loop {
        let sample = shared.probe.sample().await;
        let problem = match &sample {
            Err(error) if expects_no_driver(shared, command) => {
                return Ok(match shared.probe.unread() {
                    Some(gpus) => format!("the GPUs were not checked ({})", gpus.reason),
                    None => format!("no GPUs are expected ({error})"),
                });
            }
            Ok(found) => {
                // A GPU query that succeeds but finds no GPUs can only come from a simulated GPU
                // source. In that case, do not wait for the number of GPUs that the provider
                // reports.
                let by_group = if found.is_empty() { 0 } else { gpus(command, "expected_gpus") };
                let expected = shared.config.expected_gpus.unwrap_or(had.max(by_group));
                // The control plane takes a registration with too few GPUs for a fault.
                let is_registered = !(1..by_group).contains(&shared.settings().gpus);
                if found.len() >= expected
                    && (is_registered || found.len() < by_group || shared.clock.now() >= until)
                {
                    return Ok(format!("{} GPUs respond", found.len()));
                }
                format!("{} of {expected} GPUs respond", found.len())
            }
            Err(error) => error.to_string(),
        };
        if shared.clock.now() >= until {
            return Err(problem);
        }
        shared.clock.sleep(POLL_INTERVAL).await;
    }
}

/// Returns the GPU count in the command parameter `name`, or 0 if it is missing.
fn gpus(command: &NodeCommand, name: &str) -> usize {
    number(command, name).and_then(|count| usize::try_from(count).ok()).unwrap_or(0)
}

fn number(command: &NodeCommand, name: &str) -> Option<u64> {
    command.parameters.get(name)?.parse().ok()
}
