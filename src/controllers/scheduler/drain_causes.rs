//! Decides whether an operation has removed the cause of a drain that Slurm or a site's script has set.

use std::collections::BTreeSet;

use navarch_fleet::{Cause, FleetState, LogTime, Operation, RepairAction, Step, StepResult};
use navarch_proto::{api::Incident, timestamp::to_unix_ms};
use navarch_scheduler::{LiftableCordon, SchedulerNode};

/// How much earlier than Navarch a health check can have noticed the same fault.
const CHECK_LEAD_MS: u64 = 3_000;
/// The same for an epilog, which runs as soon as the fault has ended a job.
const SCRIPT_LEAD_MS: u64 = 60_000;
/// The words with which health checks name the GPUs or their driver.
const GPU_WORDS: [&str; 6] = ["gpu", "nvidia", "nvsmi", "nvlink", "dcgm", "xid"];

/// Returns whether the cause of `cordon` is over once `operation` has been verified.
pub(super) fn is_over(
    fleet: &FleetState,
    operation: &Operation,
    seen: &SchedulerNode,
    cordon: LiftableCordon,
    now: LogTime,
) -> bool {
    let succeeded = operation.done.iter().filter(|one| one.result == StepResult::Succeeded);
    let incident = fleet.open_incident_id(operation.node_id.as_str());
    let incident = incident.and_then(|id| fleet.incident(id, now));
    let repair = succeeded.filter_map(|one| match one.step {
        Step::AwaitOwner => owners_repair(fleet, operation, incident.as_ref()),
        step => step.repair(),
    });
    let repair = repair.max();
    let began_within = |lead_ms: u64, since_ms: Option<u64>| {
        since_ms.is_none_or(|since_ms| operation.created_at.minus_ms(lead_ms).as_ms() <= since_ms)
    };
    if repair == Some(RepairAction::RepairHost) {
        return true;
    }
    if !cordon.is_from_check {
        // Slurm drains the node again if it finds the same at its next registration.
        return repair.is_some() || began_within(CHECK_LEAD_MS, cordon.since_ms);
    }
    let text = seen.cordoned_by_others.as_deref().unwrap_or_default().to_lowercase();
    let names_gpu = GPU_WORDS.iter().any(|word| text.contains(word));
    match (operation.cause, repair) {
        (_, None) | (Cause::Planned, _) => false,
        (Cause::Operator, Some(repair)) => {
            repair >= RepairAction::Reboot || names_gpu || !cordon.names_cause
        }
        _ if cordon.names_cause => {
            began_within(CHECK_LEAD_MS, cordon.since_ms.or(Some(0)))
                || (names_gpu && is_about_same_gpu(&text, &operation.conditions))
        }
        // Slurm keeps the time of an earlier reason, so the incident shows when such a drain began.
        _ => {
            let started_at = incident.and_then(|one| one.started_at);
            let since_ms = cordon.since_ms.max(started_at.as_ref().map(to_unix_ms));
            began_within(SCRIPT_LEAD_MS, since_ms.or(Some(0)))
        }
    }
}

/// Returns the repair that the machine shows when its owner returns it. Only new GPUs in all slots
/// show more than a boot.
fn owners_repair(
    fleet: &FleetState,
    operation: &Operation,
    incident: Option<&Incident>,
) -> Option<RepairAction> {
    let node = fleet.node(operation.node_id.as_str())?;
    let parts = incident.into_iter().flat_map(|one| &one.parts);
    let slots: BTreeSet<_> =
        parts.map(|one| &one.slot).filter(|slot| slot.starts_with("GPU")).collect();
    if !slots.is_empty() && slots.len() >= node.inventory().gpus.len() {
        return Some(RepairAction::RepairHost);
    }
    node.has_booted_since_hand_over().then_some(RepairAction::Reboot)
}

/// Returns whether a repair was for a fault of the GPUs, and of each one that `text` numbers.
fn is_about_same_gpu(text: &str, faults: &[String]) -> bool {
    let faults = faults.join("; ").to_lowercase();
    GPU_WORDS.iter().any(|word| faults.contains(word))
        && gpu_numbers(text).all(|number| gpu_numbers(&faults).any(|one| one == number))
}

/// Iterates over the numbers in words such as `gpu 3` and `gpu3`.
fn gpu_numbers(text: &str) -> impl Iterator<Item = u32> {
    text.split("gpu").skip(1).filter_map(|rest| {
        rest.trim_start().split(|sign: char| !sign.is_ascii_digit()).next()?.parse().ok()
    })
}
