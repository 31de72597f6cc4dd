//! The invariants about external pools and their owners.

use navarch_fleet::{FleetState, LogTime};

use super::{Finding, Invariant, Oracle, REACTION};
use crate::swarm::{
    setup::{Mode, Owner},
    time::MINUTE,
    world::{Act, Disruption, Machine, World},
};

/// How long a failure or a removal can contribute to a breaker's opening.
const RECENT: u64 = 15 * MINUTE;
/// How old a notification may be when a new leader repeats it.
const REPEATED: u64 = 2 * MINUTE;

impl Oracle {
    pub(super) fn judge_external(&mut self, world: &World, fleet: &FleetState) -> Vec<Finding> {
        let mut findings = Vec::new();
        for machine in world.live().filter(|one| one.is_external()) {
            findings.extend(self.writes_in_observe_mode(machine, world));
            findings.extend(takes_work_with_owner(machine, world));
        }
        // Only a scheduler can show that a silent node was removed.
        if world.has_scheduler() && self.impaired_at + RECENT < world.now {
            findings.extend(mistakes_removal(world, fleet));
        }
        findings
    }

    fn writes_in_observe_mode(&mut self, machine: &Machine, world: &World) -> Option<Finding> {
        if world.setup.mode(machine.pool) != Mode::Observe {
            self.untouched_since.remove(&machine.number);
            return None;
        }
        if !machine.is_marked() && !may_stay_marked(machine, world) {
            self.untouched_since.entry(machine.number).or_insert(world.now);
        }
        let (at, what) = machine.custody.last_write?;
        // "A notification may be delivered twice" to a webhook (docs/workload-system.md).
        let grace = if world.has_scheduler() { 0 } else { REPEATED };
        let is_late = *self.untouched_since.get(&machine.number)? + grace < at;
        let message = || format!("Navarch wrote {what} for {} in observe mode", machine.id);
        is_late.then(|| (Invariant::ObserveModeOnlyObserves, message()))
    }
}

/// Returns whether something outlasts the change to observe mode: an operator's cordon, a reset, a
/// reboot or a hand-over.
fn may_stay_marked(machine: &Machine, world: &World) -> bool {
    is_cordoned(machine)
        || machine.task.is_some()
        || machine.is_with_owner()
        || (machine.custody.last_write.is_some() && !machine.has_live_agent(world.now))
}

/// Returns whether an operator has cordoned the node in Navarch, which also keeps its record.
fn is_cordoned(machine: &Machine) -> bool {
    machine.hold.is_some_and(|hold| !hold.is_in_scheduler)
}

fn takes_work_with_owner(machine: &Machine, world: &World) -> Option<Finding> {
    let is_wrong = machine.is_with_owner()
        && machine.custody.owner != Some(Owner::Manual)
        && machine.job.is_some_and(|job| job.since == world.now && !job.is_stray)
        && machine.held_in_scheduler_at + REACTION < world.now
        && !machine.has_stale_record;
    let message = || format!("{} took a job after it was handed over", machine.id);
    is_wrong.then(|| (Invariant::HandOversHappenOnce, message()))
}

/// Checks an action against what the machine's owner may do at the same time.
pub(super) fn conflict_with_owner(
    Disruption { act, machine, sent_at }: &Disruption,
    world: &World,
) -> Option<(Invariant, &'static str)> {
    let is_exposed = machine.is_external()
        && world.setup.is_kubernetes()
        && world.setup.mode(machine.pool) == Mode::Repair
        && world.scheduler_down_until + REACTION < *sent_at
        && !machine.custody.is_protected
        && machine.custody.removal_at.is_none();
    match act {
        _ if machine.has_stale_record => None,
        Act::HandOver if machine.custody.is_repeated => {
            Some((Invariant::HandOversHappenOnce, "a second time"))
        }
        Act::Repair(_) | Act::Run if is_exposed => {
            Some((Invariant::SafeguardsApply, "without protecting it from its autoscaler"))
        }
        _ => None,
    }
}

/// Finds a loss or an open breaker that only the removal of working machines can have caused.
fn mistakes_removal(world: &World, fleet: &FleetState) -> Option<Finding> {
    let (now, is_recent) = (LogTime::from_ms(world.now), |at: u64| world.now < at + RECENT);
    let has_failed = |one: &Machine| {
        let was_silent = one.first_registered_at.is_some_and(|at| at < one.silent_at);
        (was_silent && is_recent(one.silent_at))
            || is_recent(one.faulty_at.max(one.disk_full_until).max(one.driver_unloaded_until))
            || (one.terminated_at.is_some() && one.custody.removal_at.is_none())
    };
    let removed = || {
        let machines = world.machines.iter().filter(|one| !has_failed(one));
        machines.filter(|one| one.terminated_at.is_some_and(is_recent))
    };
    removed().next()?;
    let is_lost = |one: &&Machine| fleet.node(&one.id).is_some_and(|node| node.is_lost());
    let message = match removed().find(is_lost) {
        Some(one) => format!("{} was declared lost after its owner had removed it", one.id),
        None if world.machines.iter().any(has_failed) => return None,
        None => {
            let mut automatic = fleet.breakers().filter(|(_, one)| one.force(now).is_none());
            let (key, _) = automatic.find(|(_, one)| one.open_since(now) >= Some(now))?;
            format!("the breaker of {key} opened, although machines were only removed")
        }
    };
    Some((Invariant::RemovalsAreNotFailures, message))
}

/// Finds the record of a removed node, or a mark on a node in observe mode.
pub(super) fn leftover(machine: &Machine, world: &World, fleet: &FleetState) -> Option<Finding> {
    let id = &machine.id;
    if machine.terminated_at.is_some() {
        // "A node that the leader has never seen in a listing is declared lost instead"
        // (docs/owners.md).
        let is_kept = machine.custody.removal_at.is_some()
            && machine.custody.was_listed
            && !is_cordoned(machine)
            && world.has_scheduler()
            && fleet.node(id).is_some();
        let message = || format!("{id} has been listed after its removal");
        return is_kept.then(|| (Invariant::RemovalsAreNotFailures, message()));
    }
    let is_kept = world.setup.mode(machine.pool) == Mode::Observe
        && machine.is_marked()
        && !may_stay_marked(machine, world)
        && !machine.has_stale_record;
    let message = || format!("{id} has kept a cordon or another mark in observe mode");
    is_kept.then(|| (Invariant::ObserveModeOnlyObserves, message()))
}
