//! Finds what has come up since Navarch requested a termination that the provider has not accepted.

use navarch_fleet::{Cause, FleetState, Instance, InstanceState, LogTime, Occupancy};
use navarch_proto::fleet::{Act, act::State};

use crate::scheduler::schedulers::Schedulers;

/// For how long the checks that preceded a termination still count, in milliseconds.
const CHECKED_MS: u64 = 10_000;

/// How long a pool waits for the outcome of an unclear request, in milliseconds. The terminator needs
/// two minutes to find that it had no effect.
const SETTLED_MS: u64 = 180_000;

const NEEDED: &str = "the pool needs the machine again";

/// Counts the machines that a pool gets back if it needs them, because the provider has not accepted
/// their termination.
pub(super) fn returning(fleet: &FleetState, pool: &str) -> u32 {
    let may_return = |act: &Act| match act.state() {
        State::Refused => true,
        State::Sent => fleet.log_time_ms() <= act.since_ms.saturating_add(SETTLED_MS),
        State::Wanted | State::Accepted => false,
    };
    let is_surplus = |one: &Instance| {
        let operation = fleet.node_being_terminated(one).and_then(|node| node.operation());
        (one.is_revocable && one.act().is_surplus)
            || operation.is_some_and(|one| one.cause == Cause::ScaleDown)
    };
    let all = fleet.instances_in_state(InstanceState::Terminating).filter(|one| {
        one.pool.as_str() == pool
            && one.logged_act().is_some_and(may_return)
            && is_surplus(one)
            && is_needed(fleet, one)
    });
    u32::try_from(all.count()).unwrap_or(u32::MAX)
}

/// Returns what has changed since an operation or a scale-down requested the instance's termination,
/// and would have kept it from doing so.
pub(crate) fn of_operation(
    fleet: &FleetState,
    instance: &Instance,
    now: LogTime,
) -> Option<String> {
    if instance.is_revocable && instance.act().is_surplus {
        return is_needed(fleet, instance).then(|| NEEDED.to_owned());
    }
    let node = fleet.node_being_terminated(instance)?;
    let change = match node.operation()?.cause {
        // An orphan stays `terminating`, and the check of its work comes before each request.
        Cause::Orphan => return fleet.objection_to_termination(node, now),
        // The clearance of the request waits for new work on a node that cannot return to service.
        _ if node.delays_termination() && !is_final(fleet, instance) => {
            "work has started on the node"
        }
        Cause::ScaleDown if is_needed(fleet, instance) => NEEDED,
        // A free node's replacement continues, so that a flapping check cannot start it over and over.
        Cause::Fault if node.faults().next().is_none() && !node.terminates_if_free() => {
            "the node's fault has cleared"
        }
        Cause::Unreachable if !node.is_lost() => "the node sends heartbeats again",
        _ => return fleet.objection_to_termination(node, now),
    };
    Some(change.to_owned())
}

/// Returns whether a termination waits for its objections to end, instead of being withdrawn. After
/// a withdrawal, maintenance would protect the machine again, and the pool would remove another.
pub(super) fn is_final(fleet: &FleetState, instance: &Instance) -> bool {
    is_in_maintenance(fleet, instance) && !is_needed(fleet, instance)
}

/// Returns whether a scale-down that an operator requested is terminating a machine in maintenance.
pub(super) fn is_in_maintenance(fleet: &FleetState, instance: &Instance) -> bool {
    let node = fleet.node_being_terminated(instance);
    node.is_some_and(|node| fleet.is_removed_despite_maintenance(node))
}

/// Returns whether the instance's pool is below its target without it.
fn is_needed(fleet: &FleetState, instance: &Instance) -> bool {
    let Some(pool) = fleet.pool(instance.pool.as_str()) else { return false };
    // The machine would tie its pool to a zone that a launch group has left.
    let mut left = pool.active_group().into_iter().flat_map(|group| &group.full_zones);
    // As in a scale-down, launches count only once the provider has confirmed them.
    let counts = fleet.pool_counts(pool.name.as_str());
    counts.size().saturating_sub(counts.provisioning) < fleet.wanted_size(pool)
        && !left.any(|one| *one.region == *instance.region && *one.zone == *instance.zone)
}

/// Returns why a machine that no operation has drained must stay for now, such as one without a node.
/// Its termination only waits.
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
