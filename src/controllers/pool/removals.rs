//! Creates and cancels the operations that remove a pool's surplus machines.

use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{Cause, FleetState, Instance, InstanceState, LogTime, Node, Operation};
use navarch_proto::fleet::{CancelOperation, CreateOperation, TerminateInstance, proposal::Kind};

/// The machines that a pool keeps although it is above its target: the reason, by instance ID.
pub(crate) type Kept<'a> = BTreeMap<&'a str, String>;

fn reason(fleet: &FleetState, instance: &Instance) -> String {
    let pool = instance.pool.as_str();
    match fleet.is_retiring(pool) {
        true => format!("pool {pool} is being removed"),
        false => format!("pool {pool} is above its target"),
    }
}

fn terminate(instance: &Instance, reason: String) -> Kind {
    let (instance_id, instance_revision) = (instance.id.to_string(), instance.revision.0);
    Kind::TerminateInstance(TerminateInstance {
        instance_id,
        reason,
        instance_revision,
        ..TerminateInstance::default()
    })
}

/// Returns the proposal that begins the removal of a machine, unless it has begun or must wait. A
/// machine without a node needs no drain.
pub(super) fn begin(fleet: &FleetState, instance: &Instance, now: LogTime) -> Option<Kind> {
    let reason = reason(fleet, instance);
    match fleet.node_of_instance(instance.id.as_str()).filter(|node| !node.is_gone()) {
        Some(node) => fleet.may_take_over(node, Cause::ScaleDown, now).then(|| {
            let (node_id, cause) = (node.id.to_string(), Cause::ScaleDown.to_string());
            Kind::CreateOperation(CreateOperation { node_id, cause, action: String::new(), reason })
        }),
        None => fleet
            .gate(now)
            .check_instance(instance, false)
            .ok()
            .map(|_| terminate(instance, reason)),
    }
}

/// Returns why a machine no longer needs to be removed, or `None` if it still does.
fn why_needless(fleet: &FleetState, instance: &Instance, kept: &Kept<'_>) -> Option<String> {
    let pool = fleet.pool(instance.pool.as_str())?;
    match fleet.pool_counts(instance.pool.as_str()).size() > fleet.wanted_size(pool) {
        false => Some("the pool is at its target size again".to_owned()),
        true => kept.get(instance.id.as_str()).cloned(),
    }
}

/// Cancels the removal of machines that are needed again, because the target rose or another
/// machine is gone, and of those in `kept`.
pub(super) fn cancel_needless(fleet: &FleetState, kept: &Kept<'_>) -> Vec<Kind> {
    let cancel = |(node, operation): (&Arc<Node>, &Operation)| {
        let instance = fleet.instance_of(node).filter(|one| one.state == InstanceState::Running)?;
        let (operation_id, reason) = (operation.id.0, why_needless(fleet, instance, kept)?);
        Some(Kind::CancelOperation(CancelOperation { operation_id, reason, by_operator: false }))
    };
    fleet.operations().filter(|(_, one)| one.cause == Cause::ScaleDown).filter_map(cancel).collect()
}
