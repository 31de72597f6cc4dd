//! Finds the active checks that are due to start automatically.

use std::{collections::BTreeSet, sync::Arc};

use navarch_fleet::{
    CheckRole, ConditionClass, FleetState, HOUR_MS, LogTime, Node, Pool, limits::MAX_SWEEP_NODES,
};
use navarch_proto::{
    api::{ActiveCheck, CheckVerdict, SweepTrigger},
    fleet::{LastCheck, StartSweep},
};

use super::workload::Workload;

/// The delay before an inconclusive check of a node is retried.
const RETRY_MS: u64 = 6 * HOUR_MS;
/// The same delay for a node that stays out of service until it passes: 10 minutes.
const TEST_RETRY_MS: u64 = 600_000;
/// The minimum interval between checks of a node that is suspected to be faulty.
const SUSPECT_MS: u64 = 24 * HOUR_MS;
const WEEK_MS: u64 = 7 * 24 * HOUR_MS;
/// The percentage of a pool's nodes that a low-priority check, which yields to jobs, occupies at a
/// time.
const AT_ONCE_PERCENT: usize = 5;

/// Returns whether checks with this trigger are canceled as soon as jobs are waiting for nodes.
pub(super) fn gives_way(trigger: SweepTrigger) -> bool {
    matches!(trigger, SweepTrigger::Suspicion | SweepTrigger::Weekly)
}

/// Returns the most urgent reason for which a node is due for a check.
fn trigger(
    fleet: &FleetState,
    check: &ActiveCheck,
    node: &Node,
    is_suspect: bool,
    now: LogTime,
) -> Option<SweepTrigger> {
    if node.test_hold().is_some() {
        let is_pending = fleet.pending_tests(node).any(|one| one.name == check.name);
        let has_rested = |last: &LastCheck| last.at_ms.saturating_add(TEST_RETRY_MS) <= now.as_ms();
        let is_due = is_pending && node.test_result(check).is_none_or(has_rested);
        return is_due.then_some(SweepTrigger::Repair);
    }
    let last = node.last_check(&check.name);
    let (verdict, at_ms) =
        last.map_or((CheckVerdict::Unspecified, 0), |one| (one.verdict(), one.at_ms));
    let is_older = |ms: u64| last.is_none() || at_ms.saturating_add(ms) <= now.as_ms();
    let is_repaired = node.repaired_at().is_some_and(|at| at_ms < at.as_ms());
    let is_retry = verdict == CheckVerdict::Unknown && is_older(RETRY_MS);
    let has_weak_port = || {
        let mut conditions = node.conditions().iter().filter(|one| !one.is_unknown);
        conditions.any(|one| one.class == ConditionClass::Advisory && one.rule.starts_with("port-"))
    };
    // After a repair, rerun the check that found the fault, because no other can verify the fix.
    let is_unproven = is_retry && node.repaired_at().is_some() && check.when().next().is_some();
    if (verdict == CheckVerdict::Faulty && is_repaired) || is_unproven {
        return Some(SweepTrigger::Repair);
    }
    let is_due = |trigger: &SweepTrigger| match trigger {
        SweepTrigger::Repair => is_repaired,
        SweepTrigger::Launch => last.is_none(),
        SweepTrigger::Suspicion => is_older(SUSPECT_MS) && (is_suspect || has_weak_port()),
        SweepTrigger::Weekly => is_older(WEEK_MS) || is_retry,
        SweepTrigger::Operator | SweepTrigger::Unspecified => false,
    };
    check.when().filter(is_due).min()
}

/// Returns a proposal to run `check` on the pool's nodes that are due for it, if any. The pool must
/// have no active check in progress.
pub(super) fn due(
    fleet: &FleetState,
    pool: &Pool,
    check: &ActiveCheck,
    workload: &dyn Workload,
    now: LogTime,
) -> Option<StartSweep> {
    let name = pool.name.as_str();
    let suspects = check.when().any(|one| one == SweepTrigger::Suspicion);
    let suspects =
        suspects.then(|| navarch_analysis::suspects(fleet, fleet.nodes_in_pool(name), now));
    let suspects: BTreeSet<_> = suspects.into_iter().flatten().map(|one| one.node_id).collect();
    let is_available = |node: &Node, role| {
        workload.is_idle(fleet, node, now) && fleet.check_obstacle(node, check, role, now).is_none()
    };
    let with_trigger = |node| {
        let node: &Arc<Node> = node;
        Some((trigger(fleet, check, node, suspects.contains(node.id.as_str()), now)?, node))
    };
    let due = fleet.nodes_in_pool(name).filter_map(with_trigger);
    let mut due: Vec<_> = due.filter(|(_, node)| is_available(node, CheckRole::Member)).collect();
    due.sort_by_key(|(trigger, node)| {
        (*trigger, node.spare_since.is_none(), node.last_check(&check.name).map(|one| one.at_ms))
    });
    let (first, per_run) = (due.first()?.0, check.nodes.max(1) as usize);
    let partners = fleet.nodes_in_pool(name).filter(|node| is_available(node, CheckRole::Partner));
    let held = due.iter().filter(|(_, node)| node.test_hold().is_some()).count();
    let has_partner = partners.take(per_run).count() + held >= per_run;
    if !has_partner || (gives_way(first) && workload.has_waiting_jobs(fleet, &pool.name, now)) {
        return None;
    }
    let share = (fleet.node_count_in_pool(name) * AT_ONCE_PERCENT / 100 / per_run).max(1);
    let limit = if gives_way(first) { share.min(MAX_SWEEP_NODES) } else { MAX_SWEEP_NODES };
    let members = due.iter().take_while(|(trigger, _)| *trigger == first).take(limit);
    Some(StartSweep {
        pool: name.to_owned(),
        check: check.name.clone(),
        trigger: first.into(),
        node_ids: members.map(|(_, node)| node.id.to_string()).collect(),
        ..StartSweep::default()
    })
}
