use std::{sync::atomic::Ordering, time::Duration};

use navarch_client::{CallOptions, rpc::PollCommands};
use navarch_fleet::{BY_PROVIDER, RepairAction};
use navarch_proto::api::{NodeCommand, NodeCommandType, PollCommandsRequest};
use navarch_reports::driver_report::DRIVER_GRACE;

use super::{Diagnostic, gpu::DriverFaultKind, memory::Outcome, shared::Shared, system::boot_id};

/// Between two looks whether the GPUs are idle, or there again.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// How long the group may take to say whether a command is still wanted: it waits for others where it is not.
const LONGEST_LOOK: Duration = Duration::from_secs(3);
/// How long a machine may take until it goes down for its restart.
const LONGEST_SHUTDOWN: Duration = Duration::from_secs(900);

/// The diagnostic that every agent has, unless it was given a program of that name.
pub(super) const CHECK_GPUS: &str = "check-gpus";

/// Looks whether all GPUs answer.
pub(super) async fn check_gpus(shared: &Shared, command: &NodeCommand) -> Outcome {
    match gpus_answer(shared, command).await {
        Ok(gpus) => Outcome::succeeded(gpus),
        Err(why) => Outcome::failed(why),
    }
}

/// The repair that a command asks for; none: it is another diagnostic.
pub(super) fn of(command: &NodeCommand) -> Option<RepairAction> {
    let name = command.parameters.get("name")?;
    (command.r#type() == NodeCommandType::RunDiagnostic)
        .then(|| RepairAction::named(name))
        .flatten()
}

/// What came of a restart that this command asked for, if the machine has restarted since: then this agent is another one than
/// that which was told.
pub(super) async fn after_restart(shared: &Shared, command: &NodeCommand) -> Option<Outcome> {
    let asked_in = command.parameters.get("boot_id").filter(|boot| !boot.is_empty())?;
    let now = boot_id(&shared.config.proc_dir).ok()?;
    let by_provider = command.parameters.get(BY_PROVIDER.0).is_some_and(|by| by == BY_PROVIDER.1);
    if of(command) != Some(RepairAction::Reboot) || (now == *asked_in && !by_provider) {
        return None;
    }
    if now == *asked_in {
        return Some(Outcome::failed("the machine is heard from again, and was not restarted"));
    }
    Some(match gpus_answer(shared, command).await {
        Ok(gpus) => Outcome::succeeded(format!("the machine has restarted, and {gpus}")),
        Err(why) => Outcome::failed(format!("the machine has restarted, but {why}")),
    })
}

/// Makes a repair with the program that is allowed for it, once nobody uses the GPUs any more, and looks whether they answer.
pub(super) async fn make(
    shared: &Shared,
    command: &NodeCommand,
    (action, program): (RepairAction, &Diagnostic),
    elapsed: Duration,
) -> Outcome {
    let is_known = command.parameters.get("boot_id").is_some_and(|boot| !boot.is_empty());
    if action == RepairAction::Reboot && !is_known {
        // Nobody could tell after the restart that this command was the one that asked for it, and it would ask again.
        return Outcome::failed(
            "a restart needs the id of the present boot, as `navarch node repair NODE --action reboot` sends it",
        );
    }
    let is_wanted = until_idle(shared, command, elapsed).await;
    shared.set_repair_wait(None);
    if !is_wanted {
        return Outcome::failed("called off: the node takes work again");
    }
    shared.resets_gpus.store(true, Ordering::Release);
    if let Err(error) = shared.probe.release().await {
        tracing::warn!(%error, "the GPU driver may be in use by this agent");
    }
    let limit = shared.config.diagnostic_timeout;
    let clock = (&shared.clock, limit);
    let mut outcome = program.run(action.name(), clock, &command.command_id).await;
    if action == RepairAction::Reboot && outcome.succeeded {
        // The end of the machine ends this, too.
        shared.clock.sleep(LONGEST_SHUTDOWN).await;
        let waited = LONGEST_SHUTDOWN.as_secs() / 60;
        outcome = Outcome::failed(format!("the machine did not go down within {waited} min"));
    }
    shared.probe.source().resume();
    shared.resets_gpus.store(false, Ordering::Release);
    if outcome.succeeded
        && let Err(why) = gpus_answer(shared, command).await
    {
        outcome = Outcome { succeeded: false, error: why, ..outcome };
    }
    shared.repaired.notify_one();
    outcome
}

/// Waits until no process uses the GPUs, for as long as the command allows, and returns whether the repair is still wanted. GPUs whose
/// processes are unknown count as in use. The time that an earlier agent waited counts too, or the command would expire as a failure.
async fn until_idle(shared: &Shared, command: &NodeCommand, elapsed: Duration) -> bool {
    let limit = Duration::from_secs(number(command, "idle_seconds").unwrap_or(0));
    let until = shared.clock.now() + limit.saturating_sub(elapsed);
    let (id, mut last) = (&command.command_id, Ok(0));
    while is_wanted(shared, command).await {
        let processes = match shared.probe.processes().await {
            Err(_) if has_no_gpus(shared, command) => Ok(0),
            processes => processes,
        };
        if processes == Ok(0) || shared.clock.now() >= until {
            return true;
        }
        match &processes {
            _ if processes == last => {}
            Ok(busy) => tracing::info!(command = id, busy, "the GPUs are in use: waiting"),
            Err(error) => tracing::warn!(
                command = id,
                %error,
                "the GPU processes are unknown: waiting until the drain's deadline; see `navarch explain node`"
            ),
        }
        shared.set_repair_wait(processes.as_ref().err().map(ToString::to_string));
        last = processes;
        shared.clock.sleep(LOOK_EVERY).await;
    }
    false
}

/// Whether the driver is not running and nothing indicates that the machine has GPUs.
fn has_no_gpus(shared: &Shared, command: &NodeCommand) -> bool {
    let Some(fault) = shared.probe.source().driver_fault() else { return false };
    let by_group = shared.settings().expected_gpus.max(gpus(command, "expected_gpus"));
    let expected = match fault.kind {
        // The provider's count does not apply without the library: a container may have been given no GPUs.
        DriverFaultKind::NotInstalled => gpus(command, "gpus"),
        DriverFaultKind::NotRunning => gpus(command, "gpus").max(by_group),
        DriverFaultKind::VersionMismatch => 1,
    };
    shared.config.expected_gpus.unwrap_or(expected) == 0
}

/// Whether a command still waits for its end. An operator who takes the node back into service calls it off, and work that began since
/// must not end with it.
async fn is_wanted(shared: &Shared, command: &NodeCommand) -> bool {
    let request = PollCommandsRequest { node_id: shared.config.node_id.clone() };
    let options = CallOptions { tries: 1, ..CallOptions::within(LONGEST_LOOK) };
    match shared.client().call::<PollCommands>(request, &options).await {
        Ok(answer) => {
            let mut open = answer.message.commands.iter();
            open.any(|one| one.command_id == command.command_id)
        }
        // Nobody says otherwise.
        Err(_) => true,
    }
}

/// Waits until all GPUs that the node had answer; says how many, or what is wrong.
async fn gpus_answer(shared: &Shared, command: &NodeCommand) -> Result<String, String> {
    let had = gpus(command, "gpus");
    let until = shared.clock.now() + DRIVER_GRACE;
    loop {
        let sample = shared.probe.sample().await;
        let problem = match &sample {
            Err(error) if has_no_gpus(shared, command) => {
                return Ok(format!("no GPUs are expected ({error})"));
            }
            Ok(found) => {
                // A source that works and has no GPUs at all is simulated, whatever the provider reports.
                let by_group = if found.is_empty() { 0 } else { gpus(command, "expected_gpus") };
                let expected = shared.config.expected_gpus.unwrap_or(had.max(by_group));
                if found.len() >= expected {
                    return Ok(format!("{} GPUs answer", found.len()));
                }
                format!("{} of {expected} GPUs answer", found.len())
            }
            Err(error) => error.to_string(),
        };
        if shared.clock.now() >= until {
            return Err(problem);
        }
        shared.clock.sleep(LOOK_EVERY).await;
    }
}

/// Returns a GPU count among the parameters, or 0.
fn gpus(command: &NodeCommand, name: &str) -> usize {
    number(command, name).and_then(|count| usize::try_from(count).ok()).unwrap_or(0)
}

fn number(command: &NodeCommand, name: &str) -> Option<u64> {
    command.parameters.get(name)?.parse().ok()
}
