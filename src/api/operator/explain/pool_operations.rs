//! Describes a pool's operations and the machines that Navarch leaves alone, from feature level 2 on.

use navarch_fleet::{FleetState, LogTime, OperationState, Pool, RolloutState};
use navarch_proto::api::{Finding, OperationInfo, RolloutInfo};
use navarch_rollout::progress;

use super::finding;

/// The maximum number of operations that are listed.
const MAX_OPERATIONS: usize = 10;

/// Lists the pool's operations, blocked ones first, and counts the machines that are left alone.
pub(super) fn findings(fleet: &FleetState, pool: &Pool, now: LogTime) -> Vec<Finding> {
    if !fleet.has_operations() {
        return Vec::new();
    }
    let name = pool.name.as_str();
    let own = fleet.operations().filter(|(node, _)| node.pool.as_ref() == Some(&pool.name));
    let mut operations: Vec<_> = own.map(|(_, one)| one).collect();
    operations.sort_by_key(|one| (one.state != OperationState::Blocked, one.id));
    let mut gate = fleet.gate(now);
    let listed = operations.iter().take(MAX_OPERATIONS).map(|one| {
        let OperationInfo { id, cause, node_id, state, step, message, .. } =
            fleet.operation_info(one, &mut gate);
        let text = format!("{id} ({cause}) on node {node_id} is {state} at {step}: {message}");
        finding("operation", text)
    });
    let mut findings = rollouts(fleet, name, now);
    findings.extend(listed);
    if let more @ 1.. = operations.len().saturating_sub(MAX_OPERATIONS) {
        let text = format!("{more} more; see `navarch operation list --pool {name}`");
        findings.push(finding("operation", text));
    }
    let nodes = fleet.nodes_in_pool(name).filter(|node| !node.is_gone());
    if let held @ 1.. = nodes.filter(|node| node.maintenance_since().is_some()).count() {
        findings.push(finding("maintenance", format!("nodes in maintenance: {held}")));
    }
    let machines = fleet.instances_in_pool(name).filter(|one| one.may_have_machine());
    if let observed @ 1.. = machines.filter(|one| fleet.is_observed(one)).count() {
        let text = format!(
            "machines that are neither repaired nor terminated, because their provider is in \
             observe mode: {observed}"
        );
        findings.push(finding("observe mode", text));
    }
    findings
}

/// Lists the pool's current rollouts, and its last automatic one if that was not completed.
fn rollouts(fleet: &FleetState, pool: &str, now: LogTime) -> Vec<Finding> {
    let stopped = fleet.last_automatic_rollout(pool).filter(|one| {
        let is_wanted = fleet.pool_spec(pool).is_some_and(|spec| spec.drift.is_some());
        is_wanted && !one.is_at_work() && one.state != RolloutState::Succeeded
    });
    let current = fleet.rollouts().filter(|one| one.is_at_work() && one.has_pool(pool));
    let line = |info: RolloutInfo| {
        let ((done, all), RolloutInfo { id, action, state, message, .. }) = (progress(&info), info);
        finding(
            "rollout",
            format!(
                "{id} ({action}), {state}, {done} of {all} nodes have had their turn: {message}"
            ),
        )
    };
    current.chain(stopped).map(|one| line(navarch_rollout::info(fleet, one, now))).collect()
}

/// Describes what happens to the `surplus` machines by which a pool exceeds its target.
pub(super) fn surplus(fleet: &FleetState, pool: &Pool, surplus: u32, now: LogTime) -> String {
    let (mut observed, mut held, mut removable) = (false, false, 0);
    let instances = fleet.instances_in_pool(pool.name.as_str());
    for instance in instances.filter(|one| one.is_live() && !one.is_being_replaced()) {
        let node = fleet.node_of_instance(instance.id.as_str());
        if fleet.is_observed(instance) {
            observed = true;
        } else if node.is_some_and(|node| fleet.is_protected_from_scale_down(node, now)) {
            held = true;
        } else {
            removable += 1;
        }
    }
    let why = match (observed, held) {
        _ if !fleet.has_operations() || removable >= surplus => None,
        (true, true) => Some("observe mode and maintenance"),
        (true, false) => Some("observe mode"),
        (false, true) => Some("maintenance"),
        (false, false) => None,
    };
    match (why, removable) {
        (None, _) => format!("{surplus} will be terminated"),
        (Some(why), 0) => format!("{surplus} above the target will stay because of {why}"),
        (Some(why), _) => format!(
            "{removable} will be terminated, and {} will stay because of {why}",
            surplus - removable
        ),
    }
}
