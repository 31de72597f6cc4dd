//! Blocks automatic termination when there are too many orphaned machines. A large number suggests
//! lost records or two groups that share a cluster ID, and the machines may be running jobs.

use std::sync::Arc;

use navarch_analysis::{Problem, ProblemKind, last_known_problem};
use navarch_fleet::{EventKind, FleetState, HOUR_MS};
use navarch_proto::{api::FleetEvent, timestamp::to_unix_ms};
use navarch_store::liveness::Liveness;

use crate::alert::sources::ProblemSource;

/// Termination is never blocked for this many orphaned machines or fewer.
const FEW: usize = 3;
/// Termination is blocked only if orphans exceed this percentage of a provider's listed machines.
const HELD_ABOVE_PERCENT: usize = 10;
/// How many orphaned machines without heartbeats may still be terminated per provider and hour
/// while the rest await an operator's approval.
const PER_HOUR: usize = 3;

/// Returns whether `orphans` out of `listed` machines are too many to terminate automatically.
pub(super) fn are_too_many(orphans: usize, listed: usize) -> bool {
    orphans > FEW && orphans * 100 > listed * HELD_ABOVE_PERCENT
}

/// Returns how many more of a provider's orphans without heartbeats may be terminated now. The
/// event log is replicated, so the terminations of earlier leaders count. The result is 0 if the
/// event log does not cover the last hour.
pub(super) fn allowance(fleet: &FleetState, provider: &str, now_ms: u64) -> usize {
    let is_recent = |event: &&Arc<FleetEvent>| {
        event.time.as_ref().is_some_and(|time| now_ms < to_unix_ms(time).saturating_add(HOUR_MS))
    };
    let mut events = fleet.events_since(0, usize::MAX).peekable();
    if fleet.first_event_index() > 1 && events.peek().is_none_or(is_recent) {
        return 0;
    }
    // An `OrphanFound` event has a `provider` field only if the orphan is being terminated.
    let is_termination = |event: &&Arc<FleetEvent>| {
        event.kind == EventKind::OrphanFound.as_str()
            && event.changes.iter().any(|one| one.field == "provider" && one.after == provider)
    };
    PER_HOUR.saturating_sub(events.filter(is_termination).filter(is_recent).count())
}

/// Raises an alert for each provider that has too many orphans to terminate automatically.
pub(crate) struct OrphanAlerts(pub(crate) Arc<Liveness>);

impl ProblemSource for OrphanAlerts {
    fn problems(&self, fleet: &FleetState, _: u64) -> Vec<Problem> {
        let problem = |name: &str| {
            let text = format!(
                "more than {FEW} machines, and more than {HELD_ABOVE_PERCENT} % of this \
                 cluster's machines at provider {name}, match no instance record; only those that \
                 send no heartbeats are terminated, at most {PER_HOUR} per hour: list them, then \
                 adopt or terminate them"
            );
            let next = "navarch instance terminate --orphans --dry-run";
            let problem = Problem::new(ProblemKind::Orphans, &format!("{name}/held"), text, next);
            match self.0.held_orphans().count(name) {
                None => last_known_problem(fleet, &problem.key),
                Some(0) => None,
                Some(_) => Some(problem.about("provider", name)),
            }
        };
        let providers = fleet.spec().into_iter().flat_map(|spec| &spec.providers);
        providers.filter_map(|one| problem(&one.name)).collect()
    }
}
