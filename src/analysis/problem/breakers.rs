//! The problems of open breakers. One outage can open those of a rack, a pool, a zone and the fleet,
//! and is one problem.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use navarch_fleet::{
    Breaker, BreakerCounts, BreakerKey, BreakerScope, FleetState, LogTime, NodeId, shell_command,
    shell_word, some_of,
};

use super::model::{MAX_NAMED, Problem, ProblemKind};

/// How long nodes must keep failing behind an open breaker before an alert fires.
const OPEN_FOR: Duration = Duration::from_mins(5);
/// How many failures outside the failing domains can be a coincidence.
const UNRELATED: u64 = 2;

/// An open breaker.
struct Open<'a> {
    breaker: &'a Breaker,
    /// Its nodes that are recorded as failed.
    failed: Vec<NodeId>,
    /// The breakers that failures have opened for any of its nodes.
    overlapping: BTreeSet<BreakerKey>,
    /// Whether the breaker is a domain's, and the machines that opened it are gone.
    is_spent: bool,
}

type OpenBreakers<'a> = BTreeMap<BreakerKey, Open<'a>>;

impl Open<'_> {
    /// Returns whether so few nodes are failing that the breaker is going to close.
    fn is_calm(&self) -> bool {
        self.is_spent || self.breaker.opening.as_ref().is_some_and(|trip| trip.calm_since.is_some())
    }

    fn counts(&self) -> BreakerCounts {
        self.breaker.opening.as_ref().map(|trip| trip.counts).unwrap_or_default()
    }
}

/// Returns the key of the problem that the breaker is while it is open.
pub fn breaker_problem_key(key: &BreakerKey) -> String {
    Problem::new(ProblemKind::Breaker, &key.to_string(), "", "").key
}

pub(super) fn problems(fleet: &FleetState, now: LogTime) -> Vec<Problem> {
    let all = open_breakers(fleet, now);
    let is_hidden = |(key, open): &(&BreakerKey, &Open<'_>)| {
        open.breaker.force(now).is_some()
            || fleet.is_part_of_open_domain(key, now)
            || is_explained(&all, key, open)
    };
    let hidden: BTreeMap<_, _> = all.iter().filter(is_hidden).collect();
    let problem = |(key, open): (&BreakerKey, &Open<'_>)| {
        let BreakerCounts { lost, silent, unhealthy, .. } = open.counts();
        let problem = Problem {
            nodes: open.failed.clone(),
            is_hidden: hidden.contains_key(key),
            is_recovering: open.is_calm(),
            failures: [lost, silent, unhealthy].into_iter().map(|count| count as usize).sum(),
            ..describe(key, open, now)
        };
        let covered = open.overlapping.iter().filter_map(|other| hidden.get(other).copied());
        problem.since(open.breaker.open_since(now)).alert_after(alert_delay(open, covered, now))
    };
    let mut problems: Vec<_> = all.iter().map(problem).collect();
    name_other_failures(&all, &mut problems);
    problems
}

/// Returns the delay of a breaker's alert. A delay that was running for a breaker that it hides
/// continues, so that an outage that spreads does not postpone its alert.
fn alert_delay<'a>(
    open: &Open<'_>,
    hidden: impl Iterator<Item = &'a Open<'a>>,
    now: LogTime,
) -> Duration {
    let left = |earlier: &Open<'_>| {
        let (own, earlier) = (open.breaker.open_since(now)?, earlier.breaker.open_since(now)?);
        OPEN_FOR.checked_sub(Duration::from_millis(own.as_ms().checked_sub(earlier.as_ms())?))
    };
    hidden.filter(|one| !one.is_calm()).filter_map(left).min().unwrap_or(OPEN_FOR)
}

/// Adds the failed nodes that only a hidden breaker covers to the problem that stands for it.
fn name_other_failures(all: &OpenBreakers<'_>, problems: &mut [Problem]) {
    let shown = problems.iter().filter(|one| !one.is_hidden);
    let mut named: BTreeSet<NodeId> = shown.flat_map(|one| one.nodes.iter().cloned()).collect();
    for (key, open) in all {
        let keys: BTreeSet<_> = open.overlapping.iter().map(breaker_problem_key).collect();
        let Some(host) = problems.iter_mut().find(|one| !one.is_hidden && keys.contains(&one.key))
        else {
            continue;
        };
        let others: Vec<_> = open.failed.iter().filter(|id| named.insert((*id).clone())).collect();
        if !others.is_empty() {
            let names = some_of(&others, MAX_NAMED);
            host.text +=
                &format!("; the circuit breaker of {key:#} also stops the repair of {names}");
            host.nodes.extend(others.into_iter().cloned());
        }
    }
}

/// Returns the open breakers. This scans the nodes if there is one.
fn open_breakers(fleet: &FleetState, now: LogTime) -> OpenBreakers<'_> {
    let mut all = OpenBreakers::new();
    for (key, breaker) in fleet.breakers().filter(|(_, breaker)| breaker.is_open(now)) {
        all.insert(
            key.clone(),
            Open { breaker, failed: Vec::new(), overlapping: BTreeSet::new(), is_spent: false },
        );
    }
    if all.is_empty() {
        return all;
    }
    for node in fleet.nodes().filter(|node| !node.is_gone()) {
        let is_tripped =
            |key: &BreakerKey| all.get(key).is_some_and(|open| open.breaker.force(now).is_none());
        let keys: Vec<_> = node.breaker_keys().filter(is_tripped).collect();
        let calm: Vec<_> =
            keys.iter().filter(|key| all.get(*key).is_some_and(Open::is_calm)).collect();
        for key in &keys {
            let Some(open) = all.get_mut(key) else { continue };
            // A breaker that is about to close cannot explain nodes that are still failing.
            let explains = |other: &&BreakerKey| calm.contains(&key) || !calm.contains(other);
            open.overlapping
                .extend(keys.iter().filter(|other| *other != key).filter(explains).cloned());
            open.failed.extend(fleet.node_state(node, false).is_failed().then(|| node.id.clone()));
        }
    }
    for (key, open) in &mut all {
        open.is_spent = key.scope == BreakerScope::Domain
            && open.breaker.force(now).is_none()
            && open.failed.len() <= 1;
    }
    all
}

/// Returns whether other breakers report the same outage better: those of the domains in which the
/// nodes have failed, or else that of the only pool, or else the widest.
fn is_explained(all: &OpenBreakers<'_>, key: &BreakerKey, open: &Open<'_>) -> bool {
    let others = |open: &Open<'_>, scope: BreakerScope| -> Vec<BreakerCounts> {
        let keys = open.overlapping.iter().filter(|other| other.scope == scope);
        keys.filter_map(|other| all.get(other)).map(Open::counts).collect()
    };
    let fits = |open: &Open<'_>, others: &[BreakerCounts]| {
        let BreakerCounts { lost, silent, unhealthy, .. } = open.counts();
        let failed: u64 = [lost, silent, unhealthy].into_iter().map(u64::from).sum();
        let room: u64 = others.iter().map(|one| u64::from(one.size)).sum();
        !others.is_empty() && failed <= room + UNRELATED
    };
    let (whole, pools) = (BreakerKey::fleet(), others(open, BreakerScope::Pool));
    let is_fleet_wide = || {
        open.overlapping.contains(&whole)
            && all.get(&whole).is_some_and(|open| !is_explained(all, &whole, open))
    };
    match key.scope {
        BreakerScope::Domain => false,
        _ if fits(open, &others(open, BreakerScope::Domain)) => true,
        BreakerScope::Fleet => pools.len() == 1 && fits(open, &pools),
        BreakerScope::Pool => is_fleet_wide(),
        BreakerScope::Zone => !pools.is_empty() || is_fleet_wide(),
    }
}

fn describe(key: &BreakerKey, open: &Open<'_>, now: LogTime) -> Problem {
    const FAILED: &str = "navarch list --state unhealthy,lost,silent";
    let text = format!(
        "the circuit breaker of {key:#} is open, so failed nodes are not being replaced: {}",
        open.breaker.reason(now)
    );
    let override_advice;
    let (remedy, next) = match key.scope {
        _ if open.is_calm() => {
            ("few nodes are failing now, so it will close", "navarch breaker list".to_owned())
        }
        BreakerScope::Domain => {
            let verb = "breaker override --overlapping --for 1h --reason gone domain";
            let command = shell_command(verb, &key.name);
            override_advice = format!(
                "check its power and network; only if the machines are really gone, run `{command}`"
            );
            (override_advice.as_str(), FAILED.to_owned())
        }
        BreakerScope::Pool if !key.name.is_empty() => {
            ("look for a common cause", format!("{FAILED} --pool={}", shell_word(&key.name)))
        }
        _ => ("look for a common cause", FAILED.to_owned()),
    };
    let problem =
        Problem::new(ProblemKind::Breaker, &key.to_string(), format!("{text}; {remedy}"), next);
    match key.scope {
        BreakerScope::Pool | BreakerScope::Domain => problem.about(key.scope.as_str(), &key.name),
        BreakerScope::Fleet | BreakerScope::Zone => problem,
    }
}

/// Returns the other breakers that failures have opened for any node of the breaker `key`.
pub fn overlapping_breakers(
    fleet: &FleetState,
    key: &BreakerKey,
    now: LogTime,
) -> BTreeSet<BreakerKey> {
    let is_tripped = |other: &BreakerKey| {
        fleet.breaker(other).is_some_and(|one| one.is_open(now) && one.force(now).is_none())
    };
    let nodes = fleet.nodes().filter(|node| !node.is_gone());
    let nodes = nodes.filter(|node| node.breaker_keys().any(|own| own == *key));
    nodes.flat_map(|node| node.breaker_keys()).filter(|one| one != key && is_tripped(one)).collect()
}
