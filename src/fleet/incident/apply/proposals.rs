//! Applies an operator's annotations, and the leader's reports of silent nodes.

use navarch_proto::{
    api::IncidentNote,
    fleet::{Accepted, AnnotateIncident, RecordSilence, SilentNode},
};
use navarch_util::truncated;

use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::{PoolName, check_text},
    incident::model::IncidentId,
    limits::{
        MAX_EVENT_MESSAGE_BYTES, MAX_ID_BYTES, MAX_INCIDENT_NOTES, MAX_REASON_BYTES, MAX_REFRESHED,
    },
    outcome::Refusal,
    replay::feature::Feature,
    state::FleetState,
};

pub(crate) fn annotate(
    proposal: AnnotateIncident,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (id, text) = (IncidentId(proposal.incident_id), proposal.note);
    let known = state.incidents.get(id).map(|one| one.decode().incident).ok_or_else(|| {
        Refusal::not_found(format!("there is no incident {id}; see `navarch incident list`"))
    })?;
    if proposal.ticket.is_none() && text.is_empty() {
        return Err(Refusal::invalid("the annotation is empty; set a ticket number or a note"));
    }
    let ticket = proposal.ticket.unwrap_or_else(|| known.ticket.clone());
    check_text("ticket number", &ticket)?;
    if text.len() > MAX_REASON_BYTES {
        return Err(Refusal::invalid(format!(
            "the note has {} bytes; shorten it to {MAX_REASON_BYTES}",
            text.len()
        )));
    }
    if !text.is_empty() && known.notes.len() >= MAX_INCIDENT_NOTES {
        return Err(Refusal::precondition(format!(
            "incident {id} has {MAX_INCIDENT_NOTES} notes, which is the limit; continue in a ticket"
        )));
    }
    let subject = format!("incident/{id}");
    let event = Event::new(EventKind::IncidentAnnotated, Subject::Text(&subject))
        .of_pool(PoolName::new(&known.pool).ok().as_ref())
        .reason(&text);
    context.emit(event.change("ticket", &known.ticket, &ticket));
    let (at, actor) =
        (Some(context.now.to_timestamp()), truncated(context.actor, MAX_ID_BYTES).to_owned());
    state.incidents.edit(id, |incident| {
        incident.ticket = ticket;
        if !text.is_empty() {
            incident.notes.push(IncidentNote { at, actor, text });
        }
    });
    Ok(Accepted::default())
}

pub(crate) fn record_silence(proposal: &RecordSilence, state: &mut FleetState) -> Accepted {
    for one in proposal.nodes.iter().take(MAX_REFRESHED) {
        let is_known = state.nodes.get(&one.node_id).is_some_and(|node| !node.is_gone());
        if is_known && state.supports(Feature::Incidents) {
            let silence = SilentNode {
                node_id: one.node_id.clone(),
                since_ms: one.since_ms.min(state.log_time.as_ms()),
                confirmation: truncated(&one.confirmation, MAX_EVENT_MESSAGE_BYTES).to_owned(),
            };
            state.incidents.silences.insert(one.node_id.clone(), silence);
            state.nodes.touch(&one.node_id);
        }
    }
    Accepted::default()
}
