//! Tests of a node's health event history, and of logging health rule errors and dry-run matches.

use navarch_fleet::{
    FleetState,
    limits::{HISTORY_SLACK_MS, MAX_KIND_HISTORY, RETAIN_HISTORY_MS, RETAIN_RULE_NOTICES_MS},
};
use navarch_proto::{
    api::{HealthEventType, HealthStatus, NodeStatus},
    fleet::{
        DropExpired, RecordVerdict, RejectionCode, ReportedEvent, RuleRemark, RuleRemarkKind,
        UncordonNode, proposal::Kind,
    },
};

use crate::harness::{Fleet, apply_spec, register_plain, spec, verdict};

fn xid(identity: u64) -> ReportedEvent {
    let kind = HealthEventType::Xid.into();
    ReportedEvent { identity, kind, code: 63, gpu_index: 1 }
}

/// Builds a health report with these events, an unknown health status, and no check of the event
/// history's revision.
fn reporting(node: &str, events: Vec<ReportedEvent>) -> RecordVerdict {
    let unknown = HealthStatus::Unknown;
    RecordVerdict { reported_events: events, ..verdict(node, unknown, unknown) }
}

fn known(fleet: &Fleet, node: &str) -> Vec<u64> {
    let history = fleet.state.history(node).map(|history| history.events().to_vec());
    history.unwrap_or_default().iter().map(|event| event.identity).collect()
}

fn two_nodes() -> Fleet {
    let mut fleet = Fleet::configured();
    for node in ["n", "m"] {
        fleet.accept(register_plain(node));
    }
    fleet
}

#[test]
fn node_health_event_history_ignores_duplicates_and_rejects_stale_updates() {
    let mut fleet = two_nodes();
    fleet.accept(Kind::RecordVerdict(reporting("n", vec![xid(1), xid(1), xid(2)])));
    fleet.advance(1_000);
    fleet.accept(Kind::RecordVerdict(reporting("n", vec![xid(2), xid(3)])));
    assert_eq!(known(&fleet, "n"), [1, 2, 3]);
    assert_eq!(known(&fleet, "m"), [0; 0]);
    let history = fleet.state.history("n").unwrap();
    let times: Vec<u64> = history.events().iter().map(|event| event.at.as_ms()).collect();
    assert_eq!(times, [fleet.now_ms - 1_000, fleet.now_ms - 1_000, fleet.now_ms]);
    let seen = history.revision;
    assert_eq!(fleet.state.remembered_events(), 3);

    let at_revision = |revision| RecordVerdict {
        history_revision: Some(revision),
        ..reporting("n", vec![xid(4)])
    };
    assert_eq!(fleet.reject(Kind::RecordVerdict(at_revision(seen - 1))), RejectionCode::Stale);
    fleet.accept(Kind::RecordVerdict(at_revision(seen)));
    assert_eq!(fleet.reject(Kind::RecordVerdict(at_revision(seen))), RejectionCode::Stale);
    // A health verdict that does not depend on the node's event history is accepted even though
    // that history has changed.
    fleet.accept(Kind::RecordVerdict(reporting("n", vec![xid(5)])));
    // A report with no new events leaves the revision of the node's event history unchanged.
    let seen = fleet.state.history("n").unwrap().revision;
    fleet.accept(Kind::RecordVerdict(reporting("n", vec![xid(5)])));
    assert_eq!(fleet.state.history("n").unwrap().revision, seen);
    let none = ReportedEvent { kind: 0, ..xid(9) };
    let bad = reporting("n", vec![none]);
    assert_eq!(fleet.reject(Kind::RecordVerdict(bad)), RejectionCode::Invalid);
}

#[test]
fn delayed_duplicate_health_report_is_ignored() {
    let mut fleet = two_nodes();
    let report = |status, request_id: &str| {
        let request_id = request_id.to_owned();
        Kind::RecordVerdict(RecordVerdict {
            request_id,
            ..verdict("n", status, HealthStatus::Unknown)
        })
    };
    let unhealthy = |request_id| report(HealthStatus::Unhealthy, request_id);
    fleet.accept(unhealthy("one"));
    fleet.accept(unhealthy("two"));
    fleet.accept(unhealthy("one"));
    assert_eq!(fleet.state.node("n").unwrap().health.unhealthy_reports, 2);
    let node_id = "n".to_owned();
    fleet.accept(Kind::UncordonNode(UncordonNode { node_id, ..UncordonNode::default() }));
    fleet.accept(report(HealthStatus::Healthy, "three"));
    for late in ["one", "two"] {
        let applied = fleet.apply(unhealthy(late));
        assert!(applied.events.is_empty(), "{late} was already applied");
    }
    assert_eq!(fleet.status("n"), NodeStatus::Active);
    fleet.accept(unhealthy("four"));
    assert_eq!(fleet.status("n"), NodeStatus::Unhealthy, "a new report must be applied");
}

#[test]
fn health_history_limits_the_number_of_events_per_type_and_deletes_old_events() {
    let mut fleet = two_nodes();
    fleet.accept(Kind::RecordVerdict(reporting("n", vec![xid(0)])));
    let storm = |first: u64| {
        let kind = HealthEventType::Nvlink.into();
        (first..first + 100).map(|identity| ReportedEvent { kind, ..xid(identity) }).collect()
    };
    for first in [100, 200, 300] {
        fleet.accept(Kind::RecordVerdict(reporting("n", storm(first))));
    }
    assert_eq!(known(&fleet, "n").len(), 1 + MAX_KIND_HISTORY);
    assert!(known(&fleet, "n").contains(&0) && known(&fleet, "n").contains(&399));
    assert_eq!(fleet.state.displaced_events(), 300 - MAX_KIND_HISTORY as u64);

    fleet.advance(RETAIN_HISTORY_MS - 1_000);
    fleet.accept(Kind::RecordVerdict(reporting("n", vec![xid(1)])));
    fleet.advance(HISTORY_SLACK_MS + 1_000);
    assert!(fleet.state.next_drop().is_some_and(|at| at.as_ms() <= fleet.now_ms));
    fleet.accept(Kind::DropExpired(DropExpired {}));
    assert_eq!(known(&fleet, "n"), [1]);
    fleet.advance(RETAIN_HISTORY_MS + HISTORY_SLACK_MS);
    fleet.accept(Kind::DropExpired(DropExpired {}));
    assert!(fleet.state.history("n").is_none());
    assert_eq!(fleet.state.remembered_events(), 0);
    fleet.check_indexes();
}

#[test]
fn deleting_a_node_deletes_its_health_history() {
    let mut fleet = two_nodes();
    fleet.accept(Kind::RecordVerdict(reporting("n", vec![xid(1)])));
    let forget = navarch_proto::fleet::ForgetNode { node_id: "n".to_owned() };
    fleet.accept(Kind::ForgetNode(forget));
    assert!(fleet.state.history("n").is_none());
    fleet.check_indexes();
}

fn notice(kind: RuleRemarkKind, rule: &str) -> RuleRemark {
    RuleRemark { kind: kind.into(), rule: rule.to_owned(), text: "text".to_owned() }
}

fn with_notices(node: &str, remarks: &[RuleRemark]) -> Kind {
    Kind::RecordVerdict(RecordVerdict {
        remarks: remarks.to_vec(),
        policy_revision: 0,
        ..reporting(node, Vec::new())
    })
}

#[test]
fn health_rule_warnings_are_logged_at_most_once_an_hour() {
    let mut fleet = two_nodes();
    let both =
        [notice(RuleRemarkKind::Failed, "broken"), notice(RuleRemarkKind::Shadowed, "trial")];
    let mut last_index = fleet.state.last_event_index();
    let mut new_events = |fleet: &Fleet| {
        let kinds = fleet.kinds_since(last_index);
        last_index = fleet.state.last_event_index();
        kinds
    };
    fleet.accept(with_notices("n", &both));
    assert_eq!(new_events(&fleet), ["health-rule-failed", "health-rule-shadowed"]);
    fleet.advance(RETAIN_RULE_NOTICES_MS - 1);
    fleet.accept(with_notices("n", &both));
    assert_eq!(new_events(&fleet), [""; 0]);
    // Evaluation errors are logged once per health rule, and dry-run (shadow) matches once per rule
    // and node.
    fleet.accept(with_notices("m", &both));
    assert_eq!(new_events(&fleet), ["health-rule-shadowed"]);

    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    fleet.state = FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
    fleet.accept(with_notices("n", &both));
    assert_eq!(new_events(&fleet), [""; 0], "suppression survives a snapshot");
    fleet.advance(1);
    fleet.accept(with_notices("n", &both));
    assert_eq!(new_events(&fleet), ["health-rule-failed", "health-rule-shadowed"]);
    fleet.advance(RETAIN_RULE_NOTICES_MS);
    fleet.accept(Kind::DropExpired(DropExpired {}));
    assert_eq!(fleet.state.rule_notices().count(), 0);

    fleet.accept(with_notices("n", &both));
    let mut changed = spec();
    changed.policy_yaml = "another".to_owned();
    fleet.accept(apply_spec(changed));
    assert_eq!(fleet.state.rule_notices().count(), 0, "a policy change clears the notices");
}
