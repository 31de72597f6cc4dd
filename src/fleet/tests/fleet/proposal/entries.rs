//! Tests of the checks on every Raft log entry: timestamps, leader fencing, deadlines and request
//! IDs.

use navarch_fleet::limits::{MAX_REQUESTS, RETAIN_REQUESTS_MS};
use navarch_proto::fleet::{
    CordonNode, Envelope, ForgetNode, OpenSession, QueueCommand, RecordObserved, RejectionCode,
    proposal::Kind,
};

use crate::harness::{Fleet, START_MS, accepted, open_session, register_plain, rejection, verdict};

fn cordon(node: &str) -> Kind {
    Kind::CordonNode(CordonNode { node_id: node.to_owned(), ..CordonNode::default() })
}

#[test]
fn replicated_clock_never_moves_backward() {
    let mut fleet = Fleet::configured();
    fleet.advance(1000);
    fleet.accept(register_plain("n"));
    fleet.now_ms = START_MS;
    let accepted = fleet.accept(cordon("n"));
    assert_eq!(accepted.log_time_ms, START_MS + 1000);
    // A new leader's first log entry does not move the replicated clock backward.
    fleet.accept(open_session());
    assert_eq!(fleet.state.log_time_ms(), START_MS + 1000);
}

#[test]
fn new_leader_takes_the_time_from_the_majority_of_replicas_not_from_its_local_clock() {
    let mut fleet = Fleet::configured();
    fleet.now_ms = START_MS + 3_600_000;
    let opening = OpenSession { wall_clock_ms: START_MS + 5, ..OpenSession::default() };
    let session = fleet.accept(Kind::OpenSession(opening)).session;
    assert_eq!(fleet.state.log_time_ms(), START_MS + 5);
    assert_eq!((session, fleet.state.session().id.0), (fleet.index, fleet.index));
    assert_eq!(fleet.state.session().opened_at.as_ms(), START_MS + 5);
}

#[test]
fn raft_proposal_made_under_a_different_leader_session_is_rejected() {
    let mut fleet = Fleet::configured();
    fleet.accept(register_plain("n"));
    let old = fleet.state.session().id.0;
    let fenced = Envelope { session: old, ..fleet.envelope(cordon("n")) };
    accepted(&fleet.apply_envelope(&fenced));
    fleet.accept(open_session());
    let applied = fleet.apply_envelope(&fenced);
    assert_eq!(rejection(&applied).code(), RejectionCode::Fenced);
    let unknown_session = Envelope { session: 9999, ..fenced };
    assert_eq!(rejection(&fleet.apply_envelope(&unknown_session)).code(), RejectionCode::Fenced);
}

#[test]
fn raft_log_entry_past_its_deadline_is_rejected() {
    let mut fleet = Fleet::configured();
    fleet.accept(register_plain("n"));
    let in_time = Envelope { not_after_ms: fleet.now_ms, ..fleet.envelope(cordon("n")) };
    accepted(&fleet.apply_envelope(&in_time));
    let late = Envelope { not_after_ms: fleet.now_ms - 1, ..fleet.envelope(cordon("n")) };
    assert_eq!(rejection(&fleet.apply_envelope(&late)).code(), RejectionCode::Expired);
}

fn queue(id: &str) -> Kind {
    Kind::QueueCommand(QueueCommand {
        command_id: id.to_owned(),
        node_id: "n".to_owned(),
        r#type: navarch_proto::api::NodeCommandType::RunDiagnostic.into(),
        ..QueueCommand::default()
    })
}

#[test]
fn retried_request_returns_the_stored_outcome() {
    let mut fleet = Fleet::configured();
    fleet.accept(register_plain("n"));
    let first = fleet.apply_request("id-1", 1, queue("c1"));
    fleet.advance(RETAIN_REQUESTS_MS - 1);
    // The retry has a new command id, but returns the first outcome and changes nothing.
    let events = fleet.state.last_event_index();
    let second = fleet.apply_request("id-1", 1, queue("c2"));
    assert_eq!(second.outcome, first.outcome);
    assert_eq!(accepted(&second).command_id, "c1");
    assert_eq!(fleet.state.last_event_index(), events);
    let other = fleet.apply_request("id-1", 2, queue("c3"));
    assert_eq!(rejection(&other).code(), RejectionCode::RequestMismatch);
    assert_eq!(fleet.state.commands_of("n").len(), 1);
    fleet.advance(1);
    accepted(&fleet.apply_request("id-1", 2, queue("c3")));
    fleet.check_indexes();
}

/// A delayed duplicate must not succeed after the client has received a rejection.
#[test]
fn retry_of_a_rejected_request_gets_the_same_rejection_except_for_stale_revision_errors() {
    let mut fleet = Fleet::configured();
    let forget = || Kind::ForgetNode(ForgetNode { node_id: "n".to_owned() });
    let first = fleet.apply_request("id-1", 1, forget());
    assert_eq!(rejection(&first).code(), RejectionCode::NotFound);
    fleet.accept(register_plain("n"));
    assert_eq!(fleet.apply_request("id-1", 1, forget()).outcome, first.outcome);
    // A health verdict that was rejected as stale is evaluated again under the same request ID.
    let unknown = navarch_proto::api::HealthStatus::Healthy;
    let stale = navarch_proto::fleet::RecordVerdict {
        policy_revision: 9,
        ..verdict("n", unknown, unknown)
    };
    let stale = fleet.apply_request("id-2", 1, Kind::RecordVerdict(stale));
    assert_eq!(rejection(&stale).code(), RejectionCode::Stale);
    let judged = Kind::RecordVerdict(verdict("n", unknown, unknown));
    accepted(&fleet.apply_request("id-2", 1, judged));
}

#[test]
fn full_idempotency_table_rejects_requests_instead_of_evicting() {
    let mut fleet = Fleet::configured();
    fleet.accept(register_plain("n"));
    for number in 0..MAX_REQUESTS {
        fleet.apply_request(&number.to_string(), 1, cordon("n"));
    }
    let refused = fleet.apply_request("one more", 1, cordon("n"));
    assert_eq!(rejection(&refused).code(), RejectionCode::Exhausted);
    accepted(&fleet.apply_request("0", 1, cordon("n")));
    assert_eq!(fleet.state.remembered_requests(), MAX_REQUESTS);
    fleet.advance(RETAIN_REQUESTS_MS);
    accepted(&fleet.apply_request("one more", 1, cordon("n")));
    assert!(fleet.state.remembered_requests() < MAX_REQUESTS);
}

#[test]
fn empty_or_oversized_request_id_is_invalid() {
    let mut fleet = Fleet::configured();
    let applied = fleet.apply_request("", 1, cordon("n"));
    assert_eq!(rejection(&applied).code(), RejectionCode::Invalid);
    let applied = fleet.apply_request(&"x".repeat(257), 1, cordon("n"));
    assert_eq!(rejection(&applied).code(), RejectionCode::Invalid);
}

#[test]
fn events_record_actor_request_id_and_log_index() {
    let mut fleet = Fleet::configured();
    fleet.accept(register_plain("n"));
    let before = fleet.state.last_event_index();
    let cordon = Kind::CordonNode(CordonNode {
        node_id: "n".to_owned(),
        reason: "maintenance".to_owned(),
        ..CordonNode::default()
    });
    let applied = fleet.apply_request("id-1", 1, cordon);
    let [event] = applied.events.as_slice() else { panic!("{:?}", applied.events) };
    assert_eq!(event.index, before + 1);
    assert_eq!((event.actor.as_str(), event.request_id.as_str()), ("operator", "id-1"));
    assert_eq!((event.subject.as_str(), event.kind.as_str()), ("node/n", "node-cordoned"));
    assert_eq!((event.reason.as_str(), event.log_index), ("maintenance", fleet.index));
    let changes: Vec<_> = event
        .changes
        .iter()
        .map(|change| (change.field.as_str(), change.before.as_str(), change.after.as_str()))
        .collect();
    assert_eq!(
        changes,
        [("administrative", "active", "cordoned"), ("status", "active", "cordoned")]
    );
}

#[test]
fn event_delivery_cursor_never_moves_backward_or_past_the_newest_event() {
    let mut fleet = Fleet::configured();
    let newest = fleet.state.last_event_index();
    let observed = |event_index| Kind::RecordObserved(RecordObserved { event_index });
    assert_eq!(fleet.state.observed_event_index(), 0);
    assert_eq!(fleet.reject(observed(newest + 1)), RejectionCode::Invalid);
    fleet.accept(observed(newest));
    fleet.accept(observed(1));
    assert_eq!(fleet.state.observed_event_index(), newest);
    assert_eq!(fleet.state.last_event_index(), newest, "RecordObserved emits no event");
}
