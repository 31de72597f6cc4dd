use std::sync::Arc;

use navarch_proto::fleet::{self, Accepted, RecordBreaker};

use super::breaker_changes::{check_revision, key, subject};
use crate::{
    breaker::model::{Breaker, BreakerCounts, BreakerKey, BreakerScope, BreakerTrip},
    event::{Context, Event, EventKind},
    ids::NodeId,
    limits::{MAX_BREAKERS, MAX_REASON_BYTES, MAX_UNREACHABLE},
    outcome::Refusal,
    state::FleetState,
    text::stored,
    time::LogTime,
    wording::wording,
};

/// Opens or closes a breaker from the leader's counts, or updates an open breaker's recovery time
/// without an event. Any override is kept.
pub(crate) fn apply(
    proposal: &RecordBreaker,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let key = key(proposal.scope, &proposal.name, state.level())?;
    let before = state.breakers.get(&key).map_or_else(Breaker::default, |one| (**one).clone());
    check_revision(&key, proposal.breaker_revision, &before)?;
    let (counts, calm_since) = (counts(proposal), LogTime::optional(proposal.calm_since_ms));
    let mut after = before.clone();
    let reason = stored(&proposal.reason, MAX_REASON_BYTES);
    let is_domain = key.scope == BreakerScope::Domain;
    let unreachable = proposal.unreachable.iter().filter(|_| is_domain).take(MAX_UNREACHABLE);
    let unreachable = unreachable.map(|id| NodeId::new(id)).collect::<Result<_, _>>()?;
    let transition = match (&mut after.opening, proposal.open) {
        (Some(opening), true) => {
            opening.calm_since = calm_since;
            if is_domain {
                (opening.reason, opening.counts) = (Arc::clone(&reason), counts);
                opening.unreachable = unreachable;
            }
            None
        }
        (None, true) => {
            if state.breakers.len() >= MAX_BREAKERS && !state.breakers.contains_key(&key) {
                return Err(Refusal::exhausted(wording!(state.level(), breaker_limit_reached())));
            }
            let reason = Arc::clone(&reason);
            after.opening =
                Some(BreakerTrip { at: context.now, reason, counts, calm_since, unreachable });
            Some(EventKind::BreakerOpened)
        }
        (Some(_), false) => {
            after.opening = None;
            after.resumed_at = Some(context.now);
            Some(EventKind::BreakerClosed)
        }
        (None, false) => None,
    };
    if let Some(kind) = transition {
        context.emit(event(kind, &key, &reason, counts));
    }
    if after != before {
        for id in before.opening.iter().chain(&after.opening).flat_map(|trip| &trip.unreachable) {
            state.nodes.touch(id.as_str());
        }
        after.revision = before.revision.next();
        state.breakers.insert(key, Arc::new(after.clone()));
    }
    Ok(Accepted { revision: after.revision.0, ..Accepted::default() })
}

fn event(kind: EventKind, key: &BreakerKey, reason: &str, counts: BreakerCounts) -> Event {
    let (before, after) = match kind {
        EventKind::BreakerOpened => ("closed", "open"),
        _ => ("open", "closed"),
    };
    Event::new(kind, subject(key))
        .reason(reason)
        .change("breaker", before, after)
        .change("lost", "", counts.lost)
        .change("silent", "", counts.silent)
        .change("unhealthy", "", counts.unhealthy)
        .change("size", "", counts.size)
}

fn counts(proposal: &RecordBreaker) -> BreakerCounts {
    let fleet::BreakerCounts { lost, silent, unhealthy, size } =
        proposal.counts.unwrap_or_default();
    BreakerCounts { lost, silent, unhealthy, size }
}
