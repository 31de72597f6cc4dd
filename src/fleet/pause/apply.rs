use std::sync::Arc;

use navarch_proto::{
    api::FleetPause,
    fleet::{Accepted, PauseFleet},
};
use navarch_util::truncated;

use crate::{
    event::{Context, Event, EventKind, Subject},
    limits::MAX_REASON_BYTES,
    outcome::Refusal,
    state::FleetState,
    time::{LogTime, ms_or_zero},
};

/// Pauses or resumes the whole fleet. A second pause replaces the expiry of the first, and its
/// reason if it has one.
pub(crate) fn apply(
    proposal: &PauseFleet,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (before, expiry) = (state.fleet_pause(), state.fleet_pause_expiry());
    if proposal.if_expired && expiry.is_none_or(|at| context.now < at) {
        return Ok(Accepted::default());
    }
    let until = LogTime::optional(proposal.until_ms).filter(|_| proposal.paused);
    if until.is_some_and(|until| until <= context.now) {
        let message = "the end time of the fleet's pause is not in the future; set a later time";
        return Err(Refusal::invalid(message.to_owned()));
    }
    let kept = before.filter(|_| proposal.reason.is_empty());
    let reason = kept.map_or(&proposal.reason, |pause| &pause.reason);
    let after = proposal.paused.then(|| FleetPause {
        reason: truncated(reason, MAX_REASON_BYTES).to_owned(),
        actor: kept.map_or(context.actor, |pause| pause.actor.as_str()).to_owned(),
        since: before.map_or(Some(context.now.to_timestamp()), |pause| pause.since),
        until: until.map(LogTime::to_timestamp),
    });
    if after.as_ref() != before {
        let kind = if proposal.paused { EventKind::FleetPaused } else { EventKind::FleetResumed };
        let event = Event::new(kind, Subject::Fleet)
            .reason(&proposal.reason)
            .change("paused", before.is_some(), proposal.paused)
            .change("until_ms", ms_or_zero(expiry), ms_or_zero(until));
        context.emit(event);
        state.pause = after.map(Arc::new);
    }
    Ok(Accepted::default())
}
