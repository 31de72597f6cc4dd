use std::{sync::atomic::Ordering, time::Duration};

use navarch_fleet::{BY_PROVIDER, RepairAction};
use navarch_proto::api::{NodeCommand, NodeCommandType, PollCommandsRequest};

use super::{Diagnostic, memory::Outcome, shared::Shared, system::boot_id};
use crate::client::{CallOptions, rpc::PollCommands};

/// Between two looks whether the GPUs are idle, or there again.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// How long the group may take to say whether a command is still wanted: it waits for others where it is not.
const LONGEST_LOOK: Duration = Duration::from_secs(3);
/// How long the GPUs may take until they answer after a repair: the driver is loaded late on some machines.
const LONGEST_START: Duration = Duration::from_secs(300);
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
) -> Outcome {
    let is_known = command.parameters.get("boot_id").is_some_and(|boot| !boot.is_empty());
    if action == RepairAction::Reboot && !is_known {
        // Nobody could tell after the restart that this command was the one that asked for it, and it would ask again.
        return Outcome::failed(
            "a restart needs the id of the present boot, as `navarch node repair NODE --action reboot` sends it",
        );
    }
    if !until_idle(shared, command).await {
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

/// Waits until no program uses the GPUs, for as long as the command allows; whether the repair is still wanted then.
async fn until_idle(shared: &Shared, command: &NodeCommand) -> bool {
    let patience = Duration::from_secs(number(command, "idle_seconds").unwrap_or(0));
    let until = shared.clock.now() + patience;
    let mut processes = 0;
    while is_wanted(shared, command).await {
        // A driver that does not answer has nobody to wait for.
        let busy = shared.probe.processes().await.unwrap_or(0);
        if busy == 0 || shared.clock.now() >= until {
            return true;
        }
        if busy != processes {
            tracing::info!(command = command.command_id, busy, "the GPUs are in use: waiting");
            processes = busy;
        }
        shared.clock.sleep(LOOK_EVERY).await;
    }
    false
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
    let had = number(command, "gpus").and_then(|gpus| usize::try_from(gpus).ok());
    let expected = shared.config.expected_gpus.or(had).unwrap_or(0);
    let until = shared.clock.now() + LONGEST_START;
    loop {
        let sample = shared.probe.sample().await;
        let problem = match &sample {
            Ok(gpus) if gpus.len() >= expected => return Ok(format!("{} GPUs answer", gpus.len())),
            Ok(gpus) => format!("{} of {expected} GPUs answer", gpus.len()),
            Err(error) => error.to_string(),
        };
        if shared.clock.now() >= until {
            return Err(problem);
        }
        shared.clock.sleep(LOOK_EVERY).await;
    }
}

fn number(command: &NodeCommand, name: &str) -> Option<u64> {
    command.parameters.get(name)?.parse().ok()
}
