//! Requests and records the evidence of an incident.

use std::collections::BTreeMap;

use navarch_proto::{
    api::{Evidence, Incident, ReportEvidenceRequest},
    fleet::Accepted,
};
use navarch_util::truncated;

use crate::{
    health::condition::ConditionSource,
    incident::{
        evidence::EVIDENCE_LABEL,
        model::{IncidentId, ms},
    },
    limits::{MAX_ID_BYTES, MAX_REASON_BYTES},
    node::model::Node,
    operation::model::Operation,
    outcome::Refusal,
    state::FleetState,
};

const DEFAULT_TIMEOUT_MS: u64 = 120_000;
const MAX_SUMMARY_BYTES: usize = 4_096;
const MAX_HOST_IDENTIFIERS: usize = 4;

/// Returns the labels that are meant for a ticket, without their prefix.
pub(super) fn host_identifiers(labels: &BTreeMap<String, String>) -> Vec<String> {
    let identifiers = labels
        .iter()
        .filter_map(|(key, value)| Some(format!("{}={value}", key.strip_prefix("ticket.")?)));
    identifiers.filter(|one| one.len() <= MAX_ID_BYTES).take(MAX_HOST_IDENTIFIERS).collect()
}

/// Requests evidence at an incident's first fault. A collector would disturb a repair or a driver
/// upgrade, so nothing is requested while one is under way.
pub(super) fn request(state: &FleetState, incident: &mut Incident, node: &Node) {
    let is_due = incident.evidence.is_none()
        && node.faults().any(|fault| fault.source != ConditionSource::Scheduler)
        && !node.is_lost()
        && !node.operation().is_some_and(Operation::has_acted)
        && node.metadata().labels.contains_key(EVIDENCE_LABEL);
    if is_due {
        let timeout_ms = Some(state.settings.evidence_timeout_ms).filter(|ms| *ms > 0);
        let deadline = state.log_time.plus_ms(timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS));
        incident.evidence = Some(Evidence {
            requested_at: Some(state.log_time.to_timestamp()),
            deadline: Some(deadline.to_timestamp()),
            ..Evidence::default()
        });
    }
}

/// Records an agent's report, even after the deadline or the end of the incident.
pub(crate) fn record(
    report: ReportEvidenceRequest,
    state: &mut FleetState,
) -> Result<Accepted, Refusal> {
    let (request, new) = (report.request.unwrap_or_default(), report.evidence.unwrap_or_default());
    let id = IncidentId(request.incident_number);
    let incident = state.incidents.get(id).filter(|one| *one.node_id == *report.node_id);
    let known = incident.and_then(|one| one.decode().incident.evidence);
    let Some(known) = known.filter(|one| ms(one.requested_at) == request.requested_ms) else {
        let node = truncated(&report.node_id, MAX_ID_BYTES);
        return Err(Refusal::not_found(format!(
            "no evidence of {id} was requested from node {node}"
        )));
    };
    if ![0, 64].contains(&new.sha256.len())
        || !new.sha256.bytes().all(|one| one.is_ascii_hexdigit())
    {
        return Err(Refusal::invalid("the archive's SHA-256 must have 64 hexadecimal digits"));
    }
    // A report that was delayed must not undo a later one.
    if known.finished || (!new.finished && !known.sha256.is_empty()) {
        return Ok(Accepted::default());
    }
    // The first summary stays, because an agent that repeats it may be reading another boot's log.
    let summary = if known.summary.is_empty() { &new.summary } else { &known.summary };
    let evidence = Evidence {
        summary: truncated(summary, MAX_SUMMARY_BYTES).to_owned(),
        location: truncated(&new.location, MAX_REASON_BYTES).to_owned(),
        error: truncated(&new.error, MAX_REASON_BYTES).to_owned(),
        requested_at: known.requested_at,
        deadline: known.deadline,
        ..new
    };
    state.incidents.edit(id, |incident| incident.evidence = Some(evidence));
    Ok(Accepted::default())
}
