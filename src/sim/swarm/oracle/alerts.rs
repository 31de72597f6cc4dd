//! The invariants about alerts: a page has a cause when it is sent, and what needs an operator gets
//! an alert.

use std::collections::BTreeMap;

use navarch_analysis::Severity;
use navarch_fleet::{Alert, FleetState};

use super::{Finding, Invariant, REACTION, displays::Displays};
use crate::swarm::world::{Machine, World};

/// Reports the pages of this step for which the world has no cause.
pub(super) fn needless_pages(world: &World, fleet: &FleetState) -> impl Iterator<Item = Finding> {
    let new = pages(fleet).filter(|one| one.since.as_ms() >= world.now);
    new.filter(|one| !has_cause(one, world, fleet)).map(|one| {
        let message =
            format!("the page {} was sent without a current cause: {}", one.key, one.text);
        (Invariant::PagesAreNeeded, message)
    })
}

/// Reports what has no alert. Each finding is a violation only if it lasts.
pub(super) fn missing(world: &World, fleet: &FleetState, displays: &Displays<'_>) -> Vec<Finding> {
    // "A leader change ... restarts the delays of those that have not fired" (docs/monitoring.md).
    let session = fleet.session().id.0;
    let quiet = displays.problems().iter().filter(|one| {
        let mut keys = one.parts.iter().chain([&one.key]);
        !one.nodes.is_empty() && !keys.any(|key| fleet.firing_since(key).is_some())
    });
    let quiet = quiet.map(|one| {
        let message = format!("the problem {} has had no alert in session {session}", one.key);
        (Invariant::ProblemsAreAlerted, message)
    });
    let is_paged = |kind: &str| pages(fleet).any(|one| one.key.starts_with(kind));
    let mut outages = Vec::new();
    if world.now < world.scheduler_down_until && !is_paged("scheduler") {
        outages.push("the scheduler".to_owned());
    }
    // An operator who has opened a breaker knows about the outage.
    let is_known = world.pools.iter().any(|pool| world.now < pool.breaker_open.1);
    if !is_known && !is_paged("breaker") {
        outages.extend(dark_racks(world).map(|rack| format!("rack {rack}")));
    }
    let unpaged = outages.into_iter().map(|what| {
        (
            Invariant::OutagesPage,
            format!("{what} has been down without a page in session {session}"),
        )
    });
    quiet.chain(unpaged).collect()
}

fn pages(fleet: &FleetState) -> impl Iterator<Item = &Alert> {
    let firing = fleet.alerts().map(|one| &**one).filter(|one| one.over.is_none());
    firing.filter(|one| Severity::of_alert(&one.key) == Severity::Critical)
}

fn has_cause(page: &Alert, world: &World, fleet: &FleetState) -> bool {
    let is_recent = |at: u64| at > 0 && world.now < at + REACTION;
    let mut nodes =
        world.machines.iter().filter(|one| fleet.node(&one.id).is_some_and(|node| !node.is_gone()));
    let is_unlisted =
        |one: &Machine| one.is_removed_from_scheduler || world.join_defect(one).is_some();
    // Only an operator can clear a fault whose end Navarch cannot see.
    let is_failing = |one: &&Machine| {
        !one.is_sound(world.now)
            || is_recent(one.silent_at.max(one.faulty_at))
            || one.is_fixed_unseen
            || is_unlisted(one)
    };
    match page.key.split('/').next() {
        // One failing node does not keep a breaker open (docs/safeguards.md).
        Some("breaker") => nodes.filter(is_failing).count() > 1,
        Some("scheduler") => is_recent(world.scheduler_down_until) || nodes.any(is_unlisted),
        _ => false,
    }
}

/// Returns the racks of at least four machines that all became unreachable together, with no other
/// explanation.
fn dark_racks(world: &World) -> impl Iterator<Item = usize> {
    let mut racks = BTreeMap::<_, Vec<_>>::new();
    for (rack, machine) in world.live().filter_map(|one| Some((one.rack?, one))) {
        racks.entry(rack).or_default().push(machine);
    }
    let is_dark = |one: &&Machine| {
        one.dark_since.is_some_and(|at| one.held_at < at)
            && world.now < one.partitioned_until
            && one.notices.is_empty()
            && !one.has_stale_record
    };
    let dark = racks.into_iter().filter(move |(_, all)| all.len() >= 4 && all.iter().all(is_dark));
    dark.map(|(rack, _)| rack)
}
