//! Holds orphans that are too many to be terminated automatically. So many suggest that records were
//! lost, or that two groups share a cluster ID, and the machines may be working.

use std::{sync::Arc, time::Duration};

use navarch_fleet::{EventKind, FleetState};
use navarch_proto::{api::FleetEvent, timestamp::to_unix_ms};
use navarch_store::liveness::Liveness;

use crate::notify::alert_rules::{AlertSource, Condition};

/// This many orphans or fewer are never held.
const FEW: usize = 3;
/// Orphans are held only if they are more than this percentage of a listing.
const HELD_ABOVE_PERCENT: usize = 10;
/// How many silent orphans of a provider are terminated per hour despite the hold.
const PER_HOUR: usize = 3;
const HOUR_MS: u64 = 3_600_000;

/// Returns whether `orphans` of `listed` machines are too many.
pub(super) fn are_too_many(orphans: usize, listed: usize) -> bool {
    orphans > FEW && orphans * 100 > listed * HELD_ABOVE_PERCENT
}

/// Returns how many more of a provider's silent orphans may be terminated now. The event log is
/// replicated, so the terminations of earlier leaders count. The result is 0 if the event log does
/// not cover the last hour.
pub(super) fn allowance(fleet: &FleetState, provider: &str, now_ms: u64) -> usize {
    let is_recent = |event: &&Arc<FleetEvent>| {
        event.time.as_ref().is_some_and(|time| now_ms < to_unix_ms(time).saturating_add(HOUR_MS))
    };
    let mut events = fleet.events_since(0, usize::MAX).peekable();
    if fleet.first_event_index() > 1 && events.peek().is_none_or(is_recent) {
        return 0;
    }
    // The event of an orphan that is only reported has no such change.
    let is_termination = |event: &&Arc<FleetEvent>| {
        event.kind == EventKind::OrphanFound.as_str()
            && event.changes.iter().any(|one| one.field == "provider" && one.after == provider)
    };
    PER_HOUR.saturating_sub(events.filter(is_termination).filter(is_recent).count())
}

/// Raises an alert for each provider that has held orphans.
pub(crate) struct OrphanAlerts(pub(crate) Arc<Liveness>);

impl AlertSource for OrphanAlerts {
    fn conditions(&self, fleet: &FleetState, _: u64) -> Vec<Condition> {
        let mut conditions = Vec::new();
        for provider in fleet.spec().map_or(&[][..], |spec| &spec.providers) {
            let (name, key) = (&provider.name, format!("orphans/{}/held", provider.name));
            match self.0.held_orphans().count(name) {
                None => conditions.extend(Condition::still_firing(fleet, &key)),
                Some(0) => {}
                Some(_) => conditions.push(Condition {
                    key,
                    subject: format!("provider/{name}"),
                    text: format!(
                        "more than {FEW} machines, and more than {HELD_ABOVE_PERCENT} % of this \
                         cluster's machines at provider {name}, match no instance record; only \
                         silent ones are terminated, {PER_HOUR} an hour: list them with `navarch \
                         instance terminate --orphans --dry-run`, then adopt or terminate them"
                    ),
                    lasting: Duration::ZERO,
                }),
            }
        }
        conditions
    }
}
