//! Ends the cordons that a scheduler or its health check has set, once their cause is gone.
//!
//! Navarch first takes such a cordon over, which keeps jobs away and is safe to repeat. The node is
//! then released like any other when its operation ends. A cordon that comes back after that has no
//! repair to end it, so a change of leader cannot lift one twice.

use navarch_analysis::awaits_only_scheduler;
use navarch_fleet::{FleetState, Instance, LogTime, Mode, Node};
use navarch_proto::fleet::SchedulerNodeRecord;
use navarch_scheduler::{LiftableCordon, Scheduler, SchedulerNode};
use navarch_store::leader::{LeaderSession, Report};

use super::{drain_causes, view::SchedulerView};

/// A cordon that is set this soon after Navarch took one over counts as its return: one hour.
const RETURNS_WITHIN_MS: u64 = 3_600_000;

/// Takes over the obsolete cordons, and notes that in the nodes' records.
pub(super) async fn take_over(
    leader: &LeaderSession,
    fleet: &FleetState,
    view: &SchedulerView,
    scheduler: &dyn Scheduler,
    records: &mut [SchedulerNodeRecord],
    report: &mut Report,
) {
    let now = LogTime::from_ms(view.at_ms);
    for record in records {
        let id = &record.node_id;
        let (Some(node), Some(seen)) = (fleet.node(id), view.node(id)) else { continue };
        record.taken_over_ms = taken_over_ms(node, seen, now);
        if !is_obsolete(fleet, node, seen, now) || leader.check_lease().is_err() {
            continue;
        }
        let reason = if node.reason().is_empty() { "the machine is new" } else { node.reason() };
        match scheduler.take_over_cordon(&seen.name, reason).await {
            Ok(()) => {
                record.cordoned_by_others.clear();
                (record.is_automatic, record.taken_over_ms) = (false, leader.now_ms());
                report.steps += 1;
            }
            Err(why) => report.fail(format!("{} node {}: {why}", view.name, seen.name)),
        }
    }
}

/// Returns whether the node's automatic cordon has outlived its cause: a repair that covers it has
/// been verified, or the cordon was meant for an earlier machine.
pub(super) fn is_obsolete(
    fleet: &FleetState,
    node: &Node,
    seen: &SchedulerNode,
    now: LogTime,
) -> bool {
    let Some(cordon) = seen.liftable else { return false };
    if fleet.mode_of(node) != Mode::Repair
        || fleet.adoption().is_some()
        || seen.maintenance.is_some()
    {
        return false;
    }
    let taken_ms = node.scheduler.as_ref().map_or(0, |status| status.taken_over_ms);
    if let Some(operation) = node.operation().filter(|_| awaits_only_scheduler(fleet, node, now)) {
        return drain_causes::is_over(fleet, operation, seen, cordon, now)
            && operation.started_at.is_some_and(|at| taken_ms < at.as_ms());
    }
    let is_new = !node.has_joined_scheduler() || node.is_joining();
    let is_recent = |at: LogTime| now < at.plus_ms(RETURNS_WITHIN_MS);
    is_new
        && taken_ms == 0
        && fleet.instance_of(node).is_some_and(|instance| {
            instance.ready_at.is_some_and(is_recent) && is_inherited(fleet, instance, cordon)
        })
}

/// Returns whether a cordon dates from a machine that had the same name in the scheduler.
fn is_inherited(fleet: &FleetState, instance: &Instance, cordon: LiftableCordon) -> bool {
    // An adopted machine or a static host is older than its instance.
    let mut providers = fleet.spec().into_iter().flat_map(|spec| &spec.providers);
    if instance.adopted
        || !providers.any(|spec| spec.name == instance.provider.as_str() && spec.hosts.is_empty())
    {
        return false;
    }
    match cordon.since_ms {
        Some(since_ms) => {
            let replaced = instance.replaces.as_ref().and_then(|id| fleet.instance(id.as_str()));
            let ended_ms = replaced.map_or(0, |old| old.state_since.as_ms());
            since_ms < instance.created_at.as_ms().max(ended_ms)
        }
        None => {
            !cordon.is_from_check
                || fleet.instances_in_pool(instance.pool.as_str()).any(|one| !one.is_live())
        }
    }
}

/// Returns when Navarch last took over the node's cordon, or 0 once that no longer matters.
fn taken_over_ms(node: &Node, seen: &SchedulerNode, now: LogTime) -> u64 {
    let at_ms = node.scheduler.as_ref().map_or(0, |status| status.taken_over_ms);
    let matters = seen.is_cordoned_automatically
        || node.is_being_verified()
        || now.as_ms() < at_ms.saturating_add(RETURNS_WITHIN_MS);
    if matters { at_ms } else { 0 }
}
