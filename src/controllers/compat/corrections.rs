//! Below feature level 4, the state machine plans operations by rules that cannot change. The leader
//! ends those that no longer fit their nodes.

use navarch_analysis::lacks_drain;
use navarch_fleet::{
    Cause, Feature, FleetState, Instance, LogTime, Node, Occupancy, Operation, Step,
};
use navarch_proto::fleet::{CancelOperation, KeepInstance, proposal::Kind};

use crate::scheduler::schedulers::Schedulers;

/// Returns the proposal that ends the node's operation, if it has to end.
pub(crate) fn plan(
    fleet: &FleetState,
    schedulers: &Schedulers,
    node: &Node,
    now: LogTime,
) -> Option<Kind> {
    let operation = node.operation().filter(|_| !fleet.supports(Feature::LeaderPlans))?;
    let reason = match operation.cause {
        Cause::Unreachable
            if fleet.supports(Feature::Occupancy) && lacks_drain(fleet, node, operation) =>
        {
            "the node has to be drained first"
        }
        Cause::Fault if node.faults().next().is_none() => {
            if !operation.has_done(Step::Drain) {
                return drop_inherited_replacement(fleet, node, operation);
            }
            let would_end_job = operation.command.is_none()
                && !operation.has_tried_repair()
                && matches!(schedulers.observe(fleet, node, now).occupancy, Occupancy::Busy(_));
            would_end_job
                .then_some("the fault is no longer reported, and the repair would end a job")?
        }
        _ => return None,
    };
    Some(Kind::CancelOperation(CancelOperation {
        operation_id: operation.id.0,
        reason: reason.to_owned(),
        ..CancelOperation::default()
    }))
}

/// Cancels a replacement that an earlier operation launched, because `operation` would count it as
/// its own.
fn drop_inherited_replacement(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
) -> Option<Kind> {
    let instance = fleet.instance_of(node).filter(|one| one.is_being_replaced())?;
    let replacement = fleet.instance(instance.replaced_by.as_ref()?.as_str());
    replacement.is_none_or(|one| one.created_at < operation.created_at).then(|| keep(instance))
}

/// Returns the proposal that cancels the replacement of an instance whose node has recovered.
pub(crate) fn keep(instance: &Instance) -> Kind {
    Kind::KeepInstance(KeepInstance {
        instance_id: instance.id.to_string(),
        reason: "the instance's node has recovered".to_owned(),
        instance_revision: instance.revision.0,
    })
}

#[cfg(test)]
#[path = "corrections_test.rs"]
mod tests;
