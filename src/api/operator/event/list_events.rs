use std::sync::Arc;

use navarch_fleet::{FleetState, Scope, is_audited};
use navarch_proto::{
    api::{FleetEvent, ListEventsRequest, ListEventsResponse},
    timestamp::to_unix_ms,
};
use tonic::Status;

use crate::call::{Answer, Call};

/// The default number of events per response.
const DEFAULT_LIMIT: u32 = 1_000;
/// The maximum number of events per response.
const MAX_LIMIT: u32 = 10_000;

/// Lists the events after a given index of the event log.
pub(crate) async fn list_events(
    call: Call,
    request: ListEventsRequest,
) -> Result<Answer<ListEventsResponse>, Status> {
    let view = call.view().await?;
    let limit = match request.limit {
        0 => DEFAULT_LIMIT,
        limit => limit.min(MAX_LIMIT),
    };
    let wanted = EventFilter {
        scope: call.context.principal.scope(),
        subject: request.subject,
        actor: request.actor,
        audit: request.audit,
        kind: request.kind,
        times: (request.from.as_ref().map(to_unix_ms), request.to.as_ref().map(to_unix_ms)),
    };
    let clone = |event: &Arc<FleetEvent>| FleetEvent::clone(event);
    let is_wanted = |event: &&Arc<FleetEvent>| wanted.has(event);
    let events = match request.audit {
        true => {
            let audited = view.fleet.audited_since(request.since).filter(is_wanted);
            audited.take(limit as usize).map(clone).collect()
        }
        false => {
            let all = view.fleet.events_since(request.since, usize::MAX).filter(is_wanted);
            all.take(limit as usize).map(clone).collect()
        }
    };
    let message = ListEventsResponse {
        events,
        first_index: view.fleet.first_event_index(),
        last_index: view.fleet.last_event_index(),
    };
    Ok(Answer { message, index: view.index })
}

/// An event filter, made of the caller's criteria and its token scope.
pub(crate) struct EventFilter {
    pub(crate) scope: Scope,
    pub(crate) subject: String,
    pub(crate) actor: String,
    pub(crate) audit: bool,
    pub(crate) kind: String,
    /// The inclusive start and exclusive end of the time range, in milliseconds since the Unix
    /// epoch.
    pub(crate) times: (Option<u64>, Option<u64>),
}

impl EventFilter {
    /// Returns whether the filter matches every event.
    pub(crate) fn is_all(&self) -> bool {
        self.scope.is_all()
            && [&self.subject, &self.actor, &self.kind].iter().all(|text| text.is_empty())
            && !self.audit
            && self.times == (None, None)
    }

    pub(crate) fn has(&self, event: &FleetEvent) -> bool {
        let by = |actor: &str| event.actor.split_once(':').is_some_and(|(_, name)| name == actor);
        let at_ms = event.time.as_ref().map_or(0, to_unix_ms);
        self.scope.has(&event.pool)
            && (self.kind.is_empty() || event.kind == self.kind)
            && self.times.0.is_none_or(|from| from <= at_ms)
            && self.times.1.is_none_or(|to| at_ms < to)
            && concerns(event, &self.subject)
            && (self.actor.is_empty() || event.actor == self.actor || by(&self.actor))
            && (!self.audit || is_audited(event))
    }
}

/// Returns whether an event is about `subject`, given as `node/<id>`, a bare id or a GPU UUID. An
/// empty subject matches every event.
pub(crate) fn concerns(event: &FleetEvent, subject: &str) -> bool {
    subject.is_empty()
        || event.subject == subject
        || event.subject.split_once('/').is_some_and(|(_, id)| id == subject)
        || event.changes.iter().any(|change| change.field == "gpu" && change.after == subject)
}

/// Fails if the events after `since` are no longer retained.
pub(crate) fn check_kept(fleet: &FleetState, since: u64) -> Result<(), Status> {
    let first = fleet.first_event_index();
    if since.saturating_add(1) < first {
        return Err(Status::out_of_range(format!(
            "events after {since} are no longer kept; the oldest is {first}: resume from that \
             event, and the events in between will be missed"
        )));
    }
    Ok(())
}

/// Fails if the event with index `since` was lost in a restore.
pub(crate) fn check_not_lost(fleet: &FleetState, since: u64) -> Result<(), Status> {
    // The index just before the restore's own event is where a client starts again.
    let next = fleet.events_since(since, 1).next().map(|event| event.index - 1);
    match next.filter(|next| *next != since && fleet.is_lost_event_index(since)) {
        Some(next) => Err(Status::out_of_range(format!(
            "event {since} is lost, because the replica group was restored from an earlier \
             snapshot; read the fleet's state again, and resume with `since` {next}"
        ))),
        None => Ok(()),
    }
}

/// Fails if event index `since` is beyond the newest event, which means that the caller obtained
/// the index before a restore. Call this only with up-to-date state.
pub(crate) fn check_happened(fleet: &FleetState, since: u64) -> Result<(), Status> {
    let last = fleet.last_event_index();
    if since > last {
        return Err(Status::out_of_range(format!(
            "there is no event {since} yet, the newest is {last}: the index is wrong, or the \
             replica group was restored from a snapshot; start again without `since`, or from an \
             earlier event"
        )));
    }
    Ok(())
}
