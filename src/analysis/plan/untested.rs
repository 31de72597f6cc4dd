//! Decides when a node has passed the test before its return, and when that test cannot run.

use navarch_fleet::{FleetState, LogTime, Node, TestResult, Transition};
use navarch_proto::api::{ActiveCheck, CheckVerdict};

/// How long a node may wait for the start of its test before that is a problem: 10 minutes.
const START_WITHIN_MS: u64 = 600_000;

fn names<'a>(checks: impl Iterator<Item = &'a ActiveCheck>) -> String {
    checks.map(|check| check.name.as_str()).collect::<Vec<_>>().join(", ")
}

/// Returns the transition that ends the node's wait for its test, once nothing is left to pass.
pub(super) fn end_of_test(fleet: &FleetState, node: &Node) -> Option<Transition> {
    if !node.awaits_test() || fleet.pending_tests(node).next().is_some() {
        return None;
    }
    // A check that has found a fault is no longer part of the test once the node has passed it.
    let checks = fleet.spec_of(node).into_iter().flat_map(|spec| &spec.active_checks);
    let has_passed = |check: &&ActiveCheck| {
        node.test_result(check).is_some_and(|last| last.verdict() == CheckVerdict::Passed)
    };
    match names(checks.filter(has_passed)) {
        passed if !passed.is_empty() => {
            Some(Transition::EndTest(TestResult::Passed, format!("the node passed {passed}")))
        }
        _ if node.awaits_proof() => None,
        _ => {
            let reason = "the pool no longer tests its nodes after a repair".to_owned();
            Some(Transition::EndTest(TestResult::Skipped, reason))
        }
    }
}

/// Says what a node that awaits its test is waiting for.
pub fn test_wait(fleet: &FleetState, node: &Node) -> String {
    let mut pending = fleet.pending_tests(node);
    let checks = names(fleet.pending_tests(node));
    let sweep = node.pool.as_ref().and_then(|pool| fleet.running_sweep(pool.as_str()));
    let is_member = |id: &str| id == node.id.as_str();
    let when = match sweep.filter(|one| !one.nodes.iter().any(|one| is_member(&one.node_id))) {
        _ if checks.is_empty() => return "its pool has no check with `when: [repair]`".to_owned(),
        _ if node.is_being_checked() => return format!("its test ({checks}) is running"),
        _ if node.maintenance_since().is_some() => "its maintenance has ended".to_owned(),
        _ if fleet.pause_of_node(node).is_some() => "the pause has ended".to_owned(),
        _ if fleet.stopped_by(node, fleet.log_time()).is_some() => "the breaker closes".to_owned(),
        Some(other) => format!("{} has ended", navarch_fleet::sweep_name(other.id)),
        None if pending.any(|check| check.nodes > 1) => "it and a partner have no jobs".to_owned(),
        None => "it has no jobs".to_owned(),
    };
    format!("its test ({checks}) runs once {when}")
}

/// Returns why waiting will not give the node's test a verdict.
pub(crate) fn test_failure(fleet: &FleetState, node: &Node) -> Option<String> {
    if fleet.pending_tests(node).next().is_none() {
        return end_of_test(fleet, node).is_none().then(|| test_wait(fleet, node));
    }
    fleet.pending_tests(node).find_map(|check| {
        let last = node.test_result(check).filter(|last| last.verdict() == CheckVerdict::Unknown);
        let why = node.missing_program(check).or(last.map(|last| last.reason.clone()))?;
        Some(format!("its test ({}) has no verdict: {why}", check.name))
    })
}

/// Returns why the test that the node awaits cannot run, or has long been unable to start. An operator
/// may then return the node untested.
pub fn test_obstacle(fleet: &FleetState, node: &Node, now: LogTime) -> Option<String> {
    let hold = node.test_hold().filter(|_| node.awaits_test())?;
    let since = node.lifecycle().released_at.unwrap_or_default().max(hold.last_seen);
    let sweep = node.pool.as_ref().and_then(|pool| fleet.running_sweep(pool.as_str()));
    let has_begun = sweep.is_some_and(|sweep| {
        sweep.runs.iter().any(|run| run.node_ids.iter().any(|id| id == node.id.as_str()))
    });
    let is_late = since.plus_ms(START_WITHIN_MS) <= now && !has_begun;
    test_failure(fleet, node).or_else(|| is_late.then(|| test_wait(fleet, node)))
}
