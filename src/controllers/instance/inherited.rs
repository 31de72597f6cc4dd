//! Terminations that were decided before the group reached feature level 4.
//!
//! Earlier levels ended jobs that today's rules protect, and never checked a decision again. Such a
//! termination is therefore not sent until it has passed today's checks.

use std::collections::BTreeSet;

use navarch_fleet::{Cause, EventKind, FleetState, Instance, InstanceState, LogTime};
use navarch_proto::{
    fleet::{TerminateInstance, Witness, proposal::Kind},
    timestamp::to_unix_ms,
};

use super::objections;
use crate::scheduler::schedulers::Schedulers;

/// Returns whether the instance's machine is still to be terminated.
pub(super) fn is_pending(instance: &Instance) -> bool {
    matches!(instance.state, InstanceState::Failed | InstanceState::Terminating)
        && instance.may_have_machine()
}

/// Returns the IDs of the instances whose termination is older than the rise to level 4.
pub(super) fn find(fleet: &FleetState) -> BTreeSet<String> {
    let events = fleet.events_since(0, usize::MAX);
    let rise = events.filter(|event| event.kind == EventKind::LevelRaised.as_str());
    let rise = rise.filter(|event| event.changes.iter().any(|one| one.after == "4")).last();
    let risen_ms = rise.and_then(|event| event.time.as_ref()).map_or(0, to_unix_ms);
    [InstanceState::Failed, InstanceState::Terminating]
        .into_iter()
        .flat_map(|state| fleet.instances_in_state(state))
        .filter(|instance| is_pending(instance) && instance.state_since.as_ms() < risen_ms)
        .map(|instance| instance.id.to_string())
        .collect()
}

/// Returns the proposal that makes a termination revocable. Repeated with a witness, a termination
/// becomes that of its proposer, so an operator can take it back with `--force`.
pub(super) fn take_over(instance: &Instance) -> Kind {
    Kind::TerminateInstance(TerminateInstance {
        instance_id: instance.id.to_string(),
        witness: Witness::Busy.into(),
        ..TerminateInstance::default()
    })
}

/// Returns why the termination is to be withdrawn, if its operation can decide it again.
pub(super) fn withdrawal_reason(fleet: &FleetState, instance: &Instance) -> Option<String> {
    let operation = fleet.node_being_terminated(instance)?.operation()?;
    (operation.cause != Cause::Orphan && !objections::is_in_maintenance(fleet, instance))
        .then(|| "it was decided at an earlier feature level".to_owned())
}

/// Returns why the termination may not be sent now.
pub(super) fn objection(
    fleet: &FleetState,
    schedulers: &Schedulers,
    instance: &Instance,
    now: LogTime,
) -> Option<String> {
    if !instance.is_revocable {
        return None;
    }
    if let Some(reason) = withdrawal_reason(fleet, instance) {
        return Some(reason);
    }
    let (id, provider) = (&instance.id, instance.provider.as_str());
    let node = fleet.node_of_instance(id.as_str()).filter(|node| !node.is_gone())?;
    if let Some(denial) =
        fleet.gate(now).orphan_denial(provider, instance.pool.as_str(), Some(node))
    {
        return Some(denial.reason);
    }
    let seen = schedulers.observe(fleet, node, now);
    (!seen.is_free() && !seen.is_dead).then(|| {
        format!(
            "node {} is not known to be free; wait for {} to end, or run `navarch instance \
             terminate {id} --force`",
            node.id,
            seen.occupancy.work()
        )
    })
}

#[cfg(test)]
#[path = "inherited_test.rs"]
mod tests;
