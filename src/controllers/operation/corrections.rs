//! Ends operations that no longer fit their nodes, where the state machine would let them go on. Its
//! rules are fixed for each feature level, so the leader makes these corrections.

use navarch_fleet::{
    Cause, Feature, FleetState, Instance, LogTime, Node, Occupancy, Operation, Step,
};
use navarch_proto::fleet::{CancelOperation, KeepInstance, proposal::Kind};

use crate::scheduler::schedulers::Schedulers;

/// How long before an agent stops waiting for a job its command is withdrawn: two minutes.
const WITHDRAWAL_MS: u64 = 120_000;

/// Returns the proposal that ends the node's operation, if it has to end.
pub(super) fn plan(
    fleet: &FleetState,
    schedulers: &Schedulers,
    node: &Node,
    now: LogTime,
) -> Option<Kind> {
    let operation = node.operation()?;
    let reason = match operation.cause {
        Cause::Unreachable if lacks_drain(fleet, node, operation) => {
            "the node has to be drained first"
        }
        Cause::Fault if node.faults().next().is_none() => {
            if !operation.has_done(Step::Drain) {
                return drop_inherited_replacement(fleet, node, operation);
            }
            let command = fleet.command(operation.command.as_ref()?.as_str())?;
            let forced_at = command.wait_ends_at().filter(|at| *at > command.issued_at)?;
            let would_end_job = forced_at <= now.plus_ms(WITHDRAWAL_MS)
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

/// Returns whether a lost node's operation was planned without the drain that it needs now, because
/// the feature level or the configuration has changed. It would wait without a deadline.
fn lacks_drain(fleet: &FleetState, node: &Node, operation: &Operation) -> bool {
    fleet.supports(Feature::Occupancy)
        && operation.started_at.is_none()
        && operation.drain.is_none()
        && !operation.plan.contains(&Step::Drain)
        && operation.plan.iter().any(|step| step.ends_work())
        && fleet.is_drained_when_lost(node)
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
