//! Finds what has come up since Navarch requested a termination that the provider has not accepted.

use navarch_fleet::{Cause, Feature, FleetState, Instance, LogTime, Occupancy};

use crate::scheduler::schedulers::Schedulers;

/// For how long the checks that preceded a termination still count, in milliseconds.
const CHECKED_MS: u64 = 10_000;

/// Returns what has changed since an operation requested the instance's termination, and would have
/// kept it from doing so.
pub(crate) fn of_operation(
    fleet: &FleetState,
    instance: &Instance,
    now: LogTime,
) -> Option<String> {
    let node =
        fleet.node_being_terminated(instance).filter(|_| fleet.supports(Feature::Effects))?;
    let is_needed = || {
        let Some(pool) = fleet.pool(instance.pool.as_str()) else { return false };
        // The machine would tie its pool to a zone that a launch group has left.
        let mut left = pool.active_group().into_iter().flat_map(|group| &group.full_zones);
        // As in a scale-down, launches count only once the provider has confirmed them.
        let counts = fleet.pool_counts(pool.name.as_str());
        counts.size().saturating_sub(counts.provisioning) < fleet.wanted_size(pool)
            && !left.any(|one| *one.region == *instance.region && *one.zone == *instance.zone)
    };
    let change = match node.operation()?.cause {
        // An orphan stays `terminating`, and the check of its work comes before each request.
        Cause::Orphan => return fleet.objection_to_termination(node, now),
        _ if node.delays_termination() => "work has started on the node",
        Cause::ScaleDown if is_needed() => "the pool needs the machine again",
        // A free node's replacement continues, so that a flapping check cannot start it over and over.
        Cause::Fault if node.faults().next().is_none() && !node.terminates_if_free() => {
            "the node's fault has cleared"
        }
        Cause::Unreachable if !node.is_lost() => "the node sends heartbeats again",
        _ => return fleet.objection_to_termination(node, now),
    };
    Some(change.to_owned())
}

/// Returns why a machine that no operation has drained must stay for now, such as one without a node.
/// It has no state to return to, so its termination only waits.
pub(super) fn without_operation(
    fleet: &FleetState,
    schedulers: &Schedulers,
    instance: &Instance,
    now: LogTime,
) -> Option<String> {
    if !instance.is_revocable
        || fleet.node_being_terminated(instance).is_some()
        || now <= instance.state_since.plus_ms(CHECKED_MS)
    {
        return None;
    }
    let (provider, pool) = (instance.provider.as_str(), instance.pool.as_str());
    if let Some(denial) = fleet.gate(now).orphan_denial(provider, pool, None) {
        return Some(denial.reason);
    }
    // An agent that registers during the termination is not linked to the instance.
    let node = fleet.node_of_instance(instance.id.as_str()).or_else(|| {
        fleet.node(instance.provider_ref.as_ref()?.as_str()).filter(|one| one.instance_id.is_none())
    });
    let Some(node) = node.filter(|node| !node.is_gone()) else {
        return schedulers.work_without_agent(fleet, instance, now.as_ms());
    };
    let seen = schedulers.observe(fleet, node, now);
    (matches!(seen.occupancy, Occupancy::Busy(_)) && !seen.is_dead)
        .then(|| format!("node {} runs {}", node.id, seen.occupancy.work()))
}
