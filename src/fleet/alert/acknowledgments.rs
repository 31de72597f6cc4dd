//! Stores the acknowledgments of problems. The leader decides which problems they cover, and when
//! they end.

use std::sync::Arc;

use navarch_proto::fleet::{
    Accepted, AcknowledgeProblem, AcknowledgmentRecord, EndAcknowledgments,
};
use navarch_util::truncated;

use crate::{
    access::scope::Scope,
    event::{Context, Event, EventKind, Subject},
    ids::check_text,
    limits::{MAX_ALERTS, MAX_ID_BYTES, MAX_REASON_BYTES},
    outcome::Refusal,
    state::FleetState,
    time::LogTime,
};

/// Sets, renews or removes an acknowledgment. Requires level 4.
pub(crate) fn set(
    proposal: &AcknowledgeProblem,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    check_text("key of the problem", &proposal.key)?;
    proposal.parts.iter().try_for_each(|part| check_text("key of the problem", &part.key))?;
    let event = |kind| {
        let event = Event::new(kind, Subject::Text(&proposal.subject));
        event.reason(&proposal.reason).change("problem", "", &proposal.key)
    };
    if proposal.until_ms == 0 {
        let removed =
            proposal.parts.iter().filter_map(|one| state.acknowledgments.remove(&*one.key));
        if removed.count() > 0 {
            context.emit(event(EventKind::AcknowledgmentEnded));
        }
        return Ok(Accepted::default());
    }
    check(proposal, state)?;
    for part in &proposal.parts {
        state.store_acknowledgment(AcknowledgmentRecord {
            key: part.key.clone(),
            subject: part.subject.clone(),
            combined_key: if proposal.is_combined { proposal.key.clone() } else { String::new() },
            extent: part.extent,
            reason: proposal.reason.clone(),
            actor: truncated(context.actor, MAX_ID_BYTES).to_owned(),
            since_ms: context.now.as_ms(),
            until_ms: proposal.until_ms,
            revision: context.index,
        });
    }
    context.emit(event(EventKind::ProblemAcknowledged).change("until_ms", "", proposal.until_ms));
    Ok(Accepted::default())
}

fn check(proposal: &AcknowledgeProblem, state: &FleetState) -> Result<(), Refusal> {
    let AcknowledgeProblem { key, reason, parts, .. } = proposal;
    if reason.trim().is_empty() {
        return Err(Refusal::invalid(format!(
            "the acknowledgment of {key} has no reason; give one, such as a ticket number"
        )));
    }
    if reason.len() > MAX_REASON_BYTES {
        return Err(Refusal::invalid(format!(
            "the reason has {} bytes; shorten it to {MAX_REASON_BYTES}",
            reason.len()
        )));
    }
    let new = parts.iter().filter(|part| !state.acknowledgments.contains_key(&*part.key)).count();
    if state.acknowledgments.len() + new > MAX_ALERTS {
        return Err(Refusal::exhausted(format!(
            "at most {MAX_ALERTS} problems can be acknowledged; fix some of them first"
        )));
    }
    Ok(())
}

/// Removes the acknowledgments that the leader found to be over. Requires level 4.
pub(crate) fn end(
    proposal: &EndAcknowledgments,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Accepted {
    for one in &proposal.ended {
        let known = state.acknowledgments.get(&*one.key);
        let Some(record) = known.filter(|record| record.revision == one.revision) else { continue };
        let event = Event::new(EventKind::AcknowledgmentEnded, Subject::Text(&record.subject));
        context.emit(event.reason(&one.reason).change("problem", "", &one.key));
        state.acknowledgments.remove(&*one.key);
    }
    Accepted::default()
}

impl FleetState {
    pub(crate) fn store_acknowledgment(&mut self, record: AcknowledgmentRecord) {
        self.acknowledgments.insert(Arc::from(record.key.as_str()), Arc::new(record));
    }

    /// Returns the stored acknowledgments, including those that the leader has yet to remove.
    #[doc(hidden)]
    pub fn acknowledgments(&self) -> impl Iterator<Item = &AcknowledgmentRecord> {
        self.acknowledgments.values().map(|record| &**record)
    }

    /// Iterates over the nodes with a problem that an operator has acknowledged, from feature level 5 on.
    pub fn acknowledged_nodes(&self, now: LogTime) -> impl Iterator<Item = &str> {
        let is_current =
            move |one: &&AcknowledgmentRecord| self.tracks_parts() && now.as_ms() < one.until_ms;
        self.acknowledgments()
            .filter(is_current)
            .filter_map(|one| one.subject.strip_prefix("node/"))
    }

    /// Copies the acknowledgments. Those of shared problems lose what could name other pools.
    pub(crate) fn copy_acknowledgments(&self, scope: &Scope, into: &mut Self) {
        for record in self.acknowledgments() {
            let mut record = record.clone();
            if !into.pool_of(&record.subject).is_some_and(|pool| scope.has(pool)) {
                (record.reason, record.actor, record.combined_key) = Default::default();
            }
            into.store_acknowledgment(record);
        }
    }
}
