//! At feature level 2, the state machine checks no clearance, and verifies nodes without asking
//! their scheduler.

use navarch_fleet::{Feature, FleetState, Node, Operation};
use navarch_proto::fleet::Witness;

use crate::scheduler::view::SchedulerView;

/// Returns the witness that replaces a clearance, because only an idle node is accepted.
pub(crate) fn fixed_witness(fleet: &FleetState) -> Option<Witness> {
    (!fleet.supports(Feature::Occupancy)).then_some(Witness::Idle)
}

/// Returns why a node's drain must wait: its replacement, or a node that its rollout has already
/// changed, may be of no use to the scheduler. From [`Feature::Serving`] on, the state machine
/// enforces this itself.
pub(crate) fn drain_wait(
    fleet: &FleetState,
    view: &SchedulerView,
    node: &Node,
    operation: &Operation,
) -> Option<String> {
    if fleet.supports(Feature::Serving) || !fleet.is_serving(node) {
        return None;
    }
    let since = operation.done.last().map_or(operation.created_at, |step| step.at);
    if view.at_ms < since.as_ms() || !view.is_recorded(fleet) {
        return Some("waiting for the next poll of the workload scheduler".to_owned());
    }
    let replacement = fleet.instance_of(node).and_then(|one| one.replaced_by.as_ref());
    if let Some(id) = replacement
        && let Some(unusable) = fleet.node_of_instance(id.as_str()).and_then(|new| new.unusable())
    {
        return Some(format!("replacement {id} cannot run jobs: {}", unusable.reason));
    }
    let rollout = fleet.rollout_of(operation).filter(|_| !operation.holds_node())?;
    let (load, limit) = (fleet.rollout_load(rollout), rollout.spec.max_unavailable as usize);
    // Several drains can start in one pass, so the waiting nodes ahead of this one count too.
    let is_waiting = |id: &str| {
        fleet.node(id).and_then(|one| one.operation()).is_some_and(|one| !one.holds_node())
    };
    let ahead = rollout.in_progress().filter(|(id, _)| **id < node.id && is_waiting(id.as_str()));
    let is_unusable = |id: &str| fleet.node(id).is_some_and(|one| one.unusable().is_some());
    let is_full = load.others.iter().any(|id| is_unusable(id.as_str()))
        && load.total() - load.waiting + ahead.count() >= limit;
    is_full.then(|| format!("max-unavailable is {limit}, with {}", load.describe()))
}
