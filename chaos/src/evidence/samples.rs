//! Evidence fixtures for tests.

use navarch_fake_cloud::audit_log::{AuditLogEntry, Effect};
use navarch_proto::{api, timestamp::from_unix_ms};

use super::Evidence;
use crate::history::{Operation, Recorder, Value};

/// Returns a cloud audit log entry for the launch of the instance `m-<order>`. `session` identifies
/// the sender's period of leadership.
pub(crate) fn launched(at_ms: u64, session: u64, order: &str) -> AuditLogEntry {
    entry(at_ms, session, order, "POST", Effect::Created)
}

/// Returns a cloud audit log entry for the termination of the instance `m-<order>`. `session`
/// identifies the sender's period of leadership.
pub(crate) fn terminated(at_ms: u64, session: u64, order: &str) -> AuditLogEntry {
    entry(at_ms, session, order, "DELETE", Effect::Terminated)
}

fn entry(at_ms: u64, session: u64, order: &str, method: &str, effect: Effect) -> AuditLogEntry {
    AuditLogEntry {
        seq: at_ms,
        at_ms,
        method: method.to_owned(),
        session: Some(session),
        idempotency_key: Some(order.to_owned()),
        instance_id: Some(format!("m-{order}")),
        effect,
        live_by_pool: [("a".to_owned(), 1)].into(),
        caller: String::new(),
    }
}

/// Returns an event that uses `at` as both its index and its timestamp in milliseconds.
pub(crate) fn event(at: u64, subject: &str, kind: &str, reason: &str) -> api::FleetEvent {
    api::FleetEvent {
        index: at,
        time: Some(from_unix_ms(at)),
        subject: subject.to_owned(),
        kind: kind.to_owned(),
        reason: reason.to_owned(),
        ..Default::default()
    }
}

/// Adds a field change to `event`.
pub(crate) fn changing(mut event: api::FleetEvent, field: &str, after: &str) -> api::FleetEvent {
    let (field, after) = (field.to_owned(), after.to_owned());
    event.changes.push(api::FieldChange { field, before: String::new(), after });
    event
}

/// Returns the `session-opened` event, which starts the period of leadership numbered `session`.
pub(crate) fn opening(at: u64, session: u64) -> api::FleetEvent {
    changing(event(at, "fleet", "session-opened", ""), "session", &session.to_string())
}

/// Builds the input for an invariant check from one replica's event log and a cloud audit log.
pub(crate) fn evidence_from(journal: Vec<api::FleetEvent>, ledger: Vec<AuditLogEntry>) -> Evidence {
    let journals = [("r1".to_owned(), journal)].into();
    Evidence { journals, ledger: Some(ledger), ..Evidence::default() }
}

/// Builds a call history in which a client adds `a` to a set, and the final read of the set returns
/// `elements` with their counts.
pub(crate) fn set_evidence(elements: &[(&str, u64)]) -> Evidence {
    let recorder = Recorder::default();
    let add = Operation::Add { set: "nodes".to_owned(), element: "a".to_owned() };
    recorder.invoke(0, 0, add).ok(0, None, None);
    let elements = elements.iter().map(|&(element, times)| (element.to_owned(), times));
    let scan = Operation::Scan { set: "nodes".to_owned(), replica: "r1".to_owned() };
    let value = Some(Value::Elements(elements.collect()));
    recorder.invoke(0, 0, scan).ok(0, value, None);
    Evidence { history: recorder.events(), ..Evidence::default() }
}
