//! Compares the dry run of `navarch pool scale` with the scale-down that follows it.

use navarch_fleet::{Cause, FleetState, InstanceState};

use super::{Finding, Invariant, REACTION, queries::target};
use crate::swarm::world::{DryRun, Machine, World};

/// Reports a scale-down that drains a machine which its dry run did not name, while it keeps an idle
/// one that it did name, although nothing has happened to either.
pub(super) fn judge(world: &mut World, fleet: &FleetState, pool: usize) -> Option<Finding> {
    let mut dry_run = world.pools[pool].dry_run.take().filter(|one| {
        one.target as usize == target(fleet, pool)
            && world.applied_at.max(fleet.restored_ms()) < one.at
    })?;
    let is_busy = |one: &Machine| one.all_jobs().next().is_some();
    dry_run.busy.extend(world.members(pool).filter(|one| is_busy(one)).map(|one| one.number));
    let kept = world.members(pool).find(|one| is_kept(one, &dry_run, fleet));
    // A job that has ended since makes its machine as good a choice as any.
    let removed = world.members(pool).find(|one| {
        !dry_run.named.contains(&one.number)
            && is_busy(one) == dry_run.busy.contains(&one.number)
            && is_unchanged(one, &dry_run)
            && is_being_removed(one, &dry_run, fleet)
    });
    let finding = kept.zip(removed).map(|(kept, removed)| {
        let (kept, removed) = (&kept.id, &removed.id);
        let message = format!("the dry run named {kept}, but the scale-down removes {removed}");
        (Invariant::DryRunsAreTrue, message)
    });
    world.pools[pool].dry_run = Some(dry_run);
    finding
}

/// Returns whether a named machine has stayed idle, and nothing is being done to it.
fn is_kept(machine: &Machine, dry_run: &DryRun, fleet: &FleetState) -> bool {
    dry_run.named.contains(&machine.number)
        && !dry_run.busy.contains(&machine.number)
        && is_unchanged(machine, dry_run)
        && fleet.node(&machine.id).is_some_and(|node| {
            node.operation().is_none()
                && fleet.instance_of(node).is_some_and(|one| one.state == InstanceState::Running)
        })
}

fn is_being_removed(machine: &Machine, dry_run: &DryRun, fleet: &FleetState) -> bool {
    let operation = fleet.node(&machine.id).and_then(|node| node.operation());
    operation.is_some_and(|one| {
        one.cause == Cause::ScaleDown && one.drain.is_some() && one.created_at.as_ms() >= dry_run.at
    })
}

/// Returns whether the machine has had no fault, outage, notice, new cordon or uncordon since shortly
/// before the dry run.
fn is_unchanged(machine: &Machine, dry_run: &DryRun) -> bool {
    let has_same_hold = match machine.hold {
        Some(hold) if hold.is_in_scheduler => hold.since + REACTION < dry_run.at,
        Some(hold) => hold.since < dry_run.at,
        None => machine.held_at < dry_run.at,
    };
    machine.launched_at.max(machine.faulty_at).max(machine.silent_at) + REACTION < dry_run.at
        && machine.notices.is_empty()
        && has_same_hold
}
