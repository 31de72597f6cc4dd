//! Collects the problems, and combines those with a common cause.

use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{BreakerScope, FleetState, HoldOwner, LogTime, Node, some_of};

use super::{
    acknowledged::mark_acknowledged,
    blind_spots,
    breakers::{self, breaker_problem_key},
    model::{MAX_NAMED, Problem, ProblemKind},
    nodes, recorded, rules,
};

/// More problems of one kind than this in one pool are combined.
const MAX_SEPARATE: usize = 3;
/// Problems within this time of an alert belong to it. A later one raises an alert of its own.
const BURST_MS: u64 = 600_000;

/// Returns everything that needs an operator, most urgent first. All replicas that have applied
/// the same entries return the same list.
pub fn list_problems(fleet: &FleetState, now: LogTime) -> Vec<Problem> {
    let mut all = known_problems(fleet, now);
    all.retain(|one| !one.is_hidden);
    all.sort_by_key(|one| (one.rank(), one.since));
    all
}

/// Returns a node's own problems, even if they are listed as part of others, and that of its
/// scheduler.
pub fn node_problems(fleet: &FleetState, node: &Node, now: LogTime) -> Vec<Problem> {
    let pool = fleet.spec_of(node).map(|spec| &spec.name);
    let mut all = known_problems(fleet, now);
    all.retain(|one| match (one.kind, pool) {
        (ProblemKind::Scheduler, Some(pool)) => one.pools.contains(pool),
        (ProblemKind::Scheduler, None) => one.key == one.kind.name(),
        _ => subject_node(fleet, one).is_some_and(|own| own.id == node.id),
    });
    all
}

pub(super) fn known_problems(fleet: &FleetState, now: LogTime) -> Vec<Problem> {
    let recorded = fleet.problem_records().filter_map(recorded::of_record).collect();
    problems_with(fleet, recorded, now)
}

/// Returns the problems in the state and those that the leader has `detected`, including the
/// hidden ones.
pub fn problems_with(fleet: &FleetState, detected: Vec<Problem>, now: LogTime) -> Vec<Problem> {
    let mut all = detected;
    all.extend(rules::problems(fleet, now));
    all.extend(breakers::problems(fleet, now));
    all.extend(nodes::problems(fleet, now));
    all.extend(blind_spots::problems(fleet));
    hide_explained(fleet, &mut all, now);
    mark_acknowledged(fleet, &mut all, now);
    let mut combined = combine(fleet, &mut all, now);
    combined.extend(combine_acknowledged(&mut all));
    all.extend(combined);
    all
}

/// Returns whether one of `problems` is about the node, or about a breaker that covers it.
pub fn is_listed(node: &Node, problems: &[Problem]) -> bool {
    let keys: Vec<_> = node.breaker_keys().map(|key| breaker_problem_key(&key)).collect();
    problems.iter().any(|one| {
        one.nodes.contains(&node.id)
            || one.parts.iter().chain([&one.key]).any(|key| keys.contains(key))
    })
}

fn subject_node<'a>(fleet: &'a FleetState, problem: &Problem) -> Option<&'a Node> {
    fleet.node(problem.subject.strip_prefix("node/")?).map(|node| &**node)
}

/// Hides the failures of nodes that a breaker, a rollout or a more exact problem already reports.
fn hide_explained(fleet: &FleetState, all: &mut [Problem], now: LogTime) {
    let shown = |kind| all.iter().filter(move |one| one.kind == kind && !one.is_hidden);
    let open: BTreeSet<_> = shown(ProblemKind::Breaker).map(|one| one.key.clone()).collect();
    let kept: BTreeSet<_> = shown(ProblemKind::AgentLost).map(|one| one.subject.clone()).collect();
    let stopped: BTreeMap<_, BTreeSet<_>> = shown(ProblemKind::Rollout)
        .map(|one| (one.key.clone(), one.nodes.iter().cloned().collect()))
        .collect();
    let failures = [
        ProblemKind::NoRepair,
        ProblemKind::OperationStopped,
        ProblemKind::NodeLost,
        ProblemKind::NodeSilent,
        ProblemKind::NodeHeld,
        ProblemKind::NodeNotReady,
    ];
    for one in all.iter_mut().filter(|one| kept.contains(&one.subject)) {
        one.is_hidden |= matches!(one.kind, ProblemKind::NodeLost | ProblemKind::OperationBlocked);
    }
    for one in all.iter_mut().filter(|one| failures.contains(&one.kind)) {
        let Some(node) = subject_node(fleet, one) else { continue };
        let mut keys = node.breaker_keys().filter(|key| open.contains(&breaker_problem_key(key)));
        let is_part = keys.any(|key| {
            let opened = fleet.breaker(&key).and_then(|breaker| breaker.open_since(now));
            opened.is_some_and(|at| !is_older(fleet, one, at))
        });
        let is_named_by_rollout = node.operator_hold().is_some_and(|hold| {
            let HoldOwner::Rollout(id) = hold.owner else { return false };
            stopped.get(&format!("rollout/{id}")).is_some_and(|all| all.contains(&node.id))
        });
        one.is_hidden |= is_part || (one.kind == ProblemKind::NoRepair && is_named_by_rollout);
    }
}

/// Returns whether the problem raised its own alert long before `at`.
fn is_older(fleet: &FleetState, problem: &Problem, at: LogTime) -> bool {
    fleet.firing_since(&problem.key).is_some_and(|since| since.plus_ms(BURST_MS) < at)
}

/// Hides similar problems that began together, and returns one problem for each such set. A set
/// that has raised an alert stays one until its last problem ends.
fn combine(fleet: &FleetState, all: &mut [Problem], now: LogTime) -> Vec<Problem> {
    let mut similar = BTreeMap::<_, Vec<&mut Problem>>::new();
    for one in all.iter_mut().filter(|one| one.needs_alert()) {
        let pool = match subject_node(fleet, one) {
            Some(node) => node.pool.as_ref().map_or("", |pool| pool.as_str()),
            None if one.subject.starts_with(BreakerScope::Domain.as_str()) => "",
            None => continue,
        };
        similar.entry((one.kind, pool)).or_default().push(one);
    }
    let mut combined = Vec::new();
    for ((kind, pool), mut rest) in similar {
        rest.sort_by(|one, other| (one.since, &one.key).cmp(&(other.since, &other.key)));
        let (prefix, subject) = (format!("{kind}/many/"), subject_of(pool));
        let firing = fleet.alerts().filter(|alert| {
            alert.over.is_none() && alert.key.starts_with(&prefix) && *alert.subject == *subject
        });
        for alert in firing {
            let last = Some(alert.since.plus_ms(BURST_MS));
            let parts =
                rest.extract_if(.., |one| one.since <= last && !is_older(fleet, one, alert.since));
            let (hidden, shown): (Vec<_>, Vec<_>) = parts.partition(|one| one.is_hidden);
            // The alert also lasts while a breaker reports all of its parts.
            let problem = merge(shown, pool).or_else(|| {
                hidden
                    .first()
                    .map(|one| Problem { subject: subject.clone(), ..Problem::clone(one) })
            });
            combined.extend(problem.map(|one| Problem { key: alert.key.to_string(), ..one }));
        }
        rest.retain(|one| !one.is_hidden && !is_older(fleet, one, now));
        if rest.len() > MAX_SEPARATE {
            combined.extend(merge(rest, pool));
        }
    }
    combined
}

/// Keeps the problems that were acknowledged as one combined under its key.
fn combine_acknowledged(all: &mut [Problem]) -> Vec<Problem> {
    let mut sets = BTreeMap::<_, Vec<&mut Problem>>::new();
    for one in all.iter_mut().filter(|one| !one.is_hidden) {
        if let Some(record) = one.acknowledgment.as_ref().filter(|it| !it.combined_key.is_empty()) {
            sets.entry(record.combined_key.clone()).or_default().push(one);
        }
    }
    let combined = sets.into_iter().filter_map(|(key, mut parts)| {
        parts.sort_by(|one, other| (one.since, &one.key).cmp(&(other.since, &other.key)));
        let acknowledgment = parts.first()?.acknowledgment.clone();
        let problem = merge(parts, key.splitn(4, '/').nth(3).unwrap_or_default())?;
        Some(Problem { key, acknowledgment, ..problem })
    });
    combined.collect()
}

fn subject_of(pool: &str) -> String {
    if pool.is_empty() { "fleet".to_owned() } else { format!("pool/{pool}") }
}

/// Hides `parts`, and returns the problem that replaces them.
fn merge(mut parts: Vec<&mut Problem>, pool: &str) -> Option<Problem> {
    parts.iter_mut().for_each(|one| one.is_hidden = true);
    let (first, count) = (parts.first()?, parts.len());
    let (noun, _) = first.subject.split_once('/')?;
    let names = parts.iter().filter_map(|one| Some(one.subject.split_once('/')?.1));
    let names = some_of(names, MAX_NAMED);
    let owner = if pool.is_empty() { String::new() } else { format!(" of pool {pool}") };
    let text = match count {
        1 => first.text.clone(),
        _ => format!(
            "{count} {noun}s{owner} have the same problem ({names}); for example, {}",
            first.text
        ),
    };
    let id = format!("many/{}/{pool}", first.since.unwrap_or_default().as_ms());
    Some(Problem {
        subject: subject_of(pool),
        since: first.since,
        nodes: parts.iter().flat_map(|one| one.nodes.iter().cloned()).collect(),
        parts: parts.iter().map(|one| one.key.clone()).collect(),
        ..Problem::new(first.kind, &id, text, &first.next)
    })
}
