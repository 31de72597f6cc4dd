//! Describes a pool's repairs and other node operations, and its machines that are in maintenance
//! or only monitored (observe mode).

use navarch_analysis::operation_info;
use navarch_fleet::{Cause, FleetState, LogTime, Now, OperationState, Pool, RolloutState};
use navarch_proto::api::{Finding, OperationInfo, RolloutInfo};
use navarch_rollout::progress;
use navarch_scaling::ScaleDownPlan;
use navarch_store::liveness::Liveness;

use super::lines::finding;
use crate::operator::pool::scale_pool::awaited_node;

/// The maximum number of operations that are listed.
const MAX_OPERATIONS: usize = 10;

/// Lists the pool's node operations, blocked ones first, and counts its machines that are in
/// maintenance or only monitored (observe mode).
pub(super) fn findings(fleet: &FleetState, pool: &Pool, clocks: Now) -> Vec<Finding> {
    let now = clocks.fleet;
    let name = pool.name.as_str();
    let own = fleet.operations().filter(|(node, _)| node.pool.as_ref() == Some(&pool.name));
    let mut operations: Vec<_> = own.map(|(_, one)| one).collect();
    operations.sort_by_key(|one| (one.state != OperationState::Blocked, one.id));
    let mut gate = fleet.gate(now);
    let listed = operations.iter().take(MAX_OPERATIONS).map(|one| {
        let OperationInfo { id, cause, node_id, state, step, message, .. } =
            operation_info(fleet, one, &mut gate);
        let text = format!("{id} ({cause}) on node {node_id} is {state} at {step}: {message}");
        finding("operation", text)
    });
    let mut findings = rollouts(fleet, name, clocks);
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
    if let Some(restriction) = fleet.pool_restriction(name) {
        let mode = restriction.mode();
        findings.push(finding("mode", format!("{mode}: {}", mode.effect())));
    } else if let observed @ 1.. = machines.filter(|one| fleet.is_observed(one)).count() {
        let text = format!(
            "machines that are neither repaired nor terminated, because their provider is in \
             observe mode: {observed}"
        );
        findings.push(finding("observe mode", text));
    }
    findings
}

/// Lists the pool's current rollouts, and its last automatic one if that was not completed.
fn rollouts(fleet: &FleetState, pool: &str, now: Now) -> Vec<Finding> {
    let stopped = fleet.last_automatic_rollout(pool).filter(|one| {
        let is_wanted = fleet.pool_spec(pool).is_some_and(|spec| spec.drift.is_some());
        is_wanted && !one.is_at_work() && one.state != RolloutState::Succeeded
    });
    let current = fleet.rollouts().filter(|one| one.is_at_work() && one.has_pool(pool));
    let line = |info: RolloutInfo| {
        let ((done, all), RolloutInfo { id, action, state, message, .. }) = (progress(&info), info);
        finding(
            "rollout",
            format!("{id} ({action}), {state}, {done} of {all} nodes processed: {message}"),
        )
    };
    current.chain(stopped).map(|one| line(navarch_rollout::info(fleet, one, now))).collect()
}

/// Describes what happens to the `surplus` machines by which a pool exceeds its target.
pub(super) fn surplus(
    fleet: &FleetState,
    liveness: &Liveness,
    pool: &Pool,
    surplus: usize,
    now: LogTime,
) -> String {
    let plan = ScaleDownPlan::of(fleet, liveness, pool, now);
    if let Some(node) = plan.awaited {
        return awaited_node(node);
    }
    if !pool.scale_down_held.is_empty() {
        let nodes = fleet.nodes_in_pool(pool.name.as_str());
        let begun =
            nodes.filter(|node| node.operation().is_some_and(|one| one.cause == Cause::ScaleDown));
        let begun = match begun.count() {
            0 => String::new(),
            count => format!(", of which {count} began to drain"),
        };
        return format!(
            "{surplus} above the target{begun}; scale-down is held: {}",
            pool.scale_down_held
        );
    }
    let removals = plan.removals();
    let observed = removals.iter().filter(|one| fleet.is_observed(one)).count();
    let removed = removals.len() - observed;
    let staying = surplus.saturating_sub(removed + plan.leaving);
    let name = pool.name.as_str();
    let causes = [
        (observed > 0, fleet.pool_restriction(name).map_or("observe mode", |_| "the pool's mode")),
        (plan.has_protected, "maintenance"),
        (fleet.pool_counts(name).provisioning > 0, "unanswered launch requests"),
        (!fleet.nodes_in_outage(name).is_empty(), "an outage"),
    ];
    let causes: Vec<_> = causes.iter().filter(|(applies, _)| *applies).map(|one| one.1).collect();
    let why = match causes.is_empty() {
        true => "for now".to_owned(),
        false => format!("because of {}", causes.join(" and ")),
    };
    let parts = [
        (removed, "will be terminated".to_owned()),
        (plan.leaving, "will be removed by another operation".to_owned()),
        (staying, format!("above the target will stay {why}")),
    ];
    let parts = parts.iter().filter(|(count, _)| *count > 0);
    parts.map(|(count, fate)| format!("{count} {fate}")).collect::<Vec<_>>().join(", and ")
}
