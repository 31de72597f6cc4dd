//! Tests of clearing all verdicts of one health rule.

use navarch_fleet::HIGHEST_LEVEL;
use navarch_proto::{
    api::{DecidingEvent, HealthStatus, NodeStatus},
    fleet::{
        ClearRuleVerdicts, CordonNode, DrainNode, FinishDrain, HealthFinding, RecordVerdict,
        RejectionCode, proposal::Kind,
    },
};

use crate::harness::{Fleet, node_request, register, verdict};

fn clear(rule: &str, pool: &str) -> Kind {
    Kind::ClearRuleVerdicts(ClearRuleVerdicts {
        rule: rule.to_owned(),
        pool: pool.to_owned(),
        reason: "the rule was wrong".to_owned(),
    })
}

/// Returns nodes `n0` to `n4`, alternating between pools `a` and `b`. Rule `xid` marks `n0` to `n2`
/// unhealthy, and `nvml` marks `n3`.
fn unhealthy_fleet(level: u32) -> Fleet {
    let mut fleet = Fleet::at_level(level);
    for number in 0..5 {
        let (id, pool) = (format!("n{number}"), ["a", "b"][number % 2]);
        fleet.accept(register(node_request(&id, &[("pool", pool)]), ""));
        if number < 4 {
            let rule = if number == 3 { "nvml" } else { "xid" };
            let report = verdict(&id, HealthStatus::Healthy, HealthStatus::Unhealthy);
            fleet.accept(Kind::RecordVerdict(RecordVerdict { rule: rule.to_owned(), ..report }));
        }
    }
    fleet
}

#[test]
fn clearing_a_health_rule_resets_the_nodes_it_marked_unhealthy_in_one_pool_or_all_pools() {
    for (level, event) in [(1, "node-health-changed"), (HIGHEST_LEVEL, "node-uncordoned")] {
        let mut fleet = unhealthy_fleet(level);
        assert_eq!(fleet.accept(clear("xid", "b")).count, 1);
        assert_eq!(fleet.status("n1"), NodeStatus::Active);
        assert_eq!(fleet.status("n0"), NodeStatus::Unhealthy, "n0 is in another pool");
        let events = fleet.state.last_event_index();
        assert_eq!(fleet.accept(clear("xid", "")).count, 2);
        assert_eq!(fleet.kinds_since(events), [event; 2]);
        let logged = fleet.state.events_since(events, 1).next().unwrap();
        assert_eq!(
            (logged.subject.as_str(), logged.reason.as_str()),
            ("node/n0", "the rule was wrong")
        );
        assert_eq!(fleet.status("n3"), NodeStatus::Unhealthy, "another rule marked n3 unhealthy");
        let health = &fleet.state.node("n0").unwrap().health;
        assert_eq!(*health, navarch_fleet::Health::default());
        fleet.check_indexes();
    }
}

#[test]
fn clearing_a_health_rule_that_marked_no_node_unhealthy_fails_and_lists_active_rules() {
    let mut fleet = unhealthy_fleet(HIGHEST_LEVEL);
    for (bad, code, fragment) in [
        (clear("xis", ""), RejectionCode::NotFound, "verdicts: nvml (1 nodes), xid (3 nodes)"),
        (clear("nvml", "a"), RejectionCode::NotFound, "no node in pool a has"),
        (clear("xid", "x"), RejectionCode::NotFound, "pool x is not configured"),
        (clear("", ""), RejectionCode::Invalid, "the rule is empty"),
    ] {
        let refused = fleet.rejection(bad);
        assert_eq!(refused.code(), code);
        assert!(refused.message.contains(fragment), "{refused:?}");
    }
}

#[test]
fn clearing_a_health_rule_cancels_its_drains_but_keeps_operator_cordons_and_drains_at_level_1() {
    let mut fleet = unhealthy_fleet(1);
    let cordon = |node_id: &str| {
        let node_id = node_id.to_owned();
        Kind::CordonNode(CordonNode { node_id, ..CordonNode::default() })
    };
    let drain = |node_id: &str, for_verdict| {
        let node_id = node_id.to_owned();
        let reason = "because".to_owned();
        Kind::DrainNode(DrainNode { node_id, reason, for_verdict, ..DrainNode::default() })
    };
    let drained = |node_id: &str| {
        let node_id = node_id.to_owned();
        Kind::FinishDrain(FinishDrain { node_id, ..FinishDrain::default() })
    };
    for number in 4..8 {
        let id = format!("n{number}");
        if number > 4 {
            fleet.accept(register(node_request(&id, &[]), ""));
        }
        let report = verdict(&id, HealthStatus::Healthy, HealthStatus::Unhealthy);
        fleet.accept(Kind::RecordVerdict(RecordVerdict { rule: "xid".to_owned(), ..report }));
    }
    fleet.accept(cordon("n0"));
    fleet.accept(drain("n1", true));
    fleet.accept(drain("n2", false));
    // An operator cordons `n4` before it is drained as unhealthy, so clearing the unhealthy verdict
    // must leave it cordoned.
    for step in [cordon("n4"), drain("n4", true), drained("n4")] {
        fleet.accept(step);
    }
    // An operator drains a node that is already draining as unhealthy, so the drain now counts as
    // the operator's.
    for step in [drain("n5", true), drain("n5", false)] {
        fleet.accept(step);
    }
    for step in [drain("n6", true), drained("n6")] {
        fleet.accept(step);
    }
    let events = fleet.state.last_event_index();
    assert_eq!(fleet.accept(clear("xid", "")).count, 7);
    let expected = [
        ("n0", NodeStatus::Cordoned, "node-health-changed"),
        // This event notifies the workload system that the node accepts work again.
        ("n1", NodeStatus::Active, "node-uncordoned"),
        ("n2", NodeStatus::Draining, "node-health-changed"),
        ("n4", NodeStatus::Cordoned, "node-health-changed"),
        ("n5", NodeStatus::Draining, "node-health-changed"),
        ("n6", NodeStatus::Active, "node-uncordoned"),
        ("n7", NodeStatus::Active, "node-health-changed"),
    ];
    for (id, status, _) in expected {
        assert_eq!(fleet.status(id), status, "{id}");
    }
    assert_eq!(fleet.kinds_since(events), expected.map(|(_, _, kind)| kind));
    fleet.check_indexes();
}

#[test]
fn node_stays_unhealthy_until_every_matching_health_rule_is_cleared_at_level_1() {
    let mut fleet = unhealthy_fleet(1);
    let event = Some(DecidingEvent::default());
    let report = |rule: &str, also: &[&str]| {
        let report = verdict("n0", HealthStatus::Healthy, HealthStatus::Unhealthy);
        let found = |rule: &&str| HealthFinding {
            rule: (*rule).to_owned(),
            reason: format!("by {rule}"),
            event: event.clone(),
            at_ms: 0,
        };
        Kind::RecordVerdict(RecordVerdict {
            rule: rule.to_owned(),
            reason: format!("by {rule}"),
            deciding_event: event.clone(),
            also_found: also.iter().map(found).collect(),
            ..report
        })
    };
    fleet.accept(report("xid", &["thermal"]));
    let events = fleet.state.last_event_index();
    fleet.accept(report("ecc", &["xid"]));
    fleet.accept(report("thermal", &["ecc"]));
    let logged: Vec<_> = fleet.state.events_since(events, 9).cloned().collect();
    assert_eq!(logged.len(), 1, "an additional finding is logged once: {logged:?}");
    assert_eq!(logged[0].reason, "by ecc");
    let health = |fleet: &Fleet| fleet.state.node("n0").unwrap().health.clone();
    let rules = |fleet: &Fleet| {
        let health = health(fleet);
        let also: Vec<&str> = health.also.iter().map(|finding| &*finding.rule).collect();
        (health.rule.to_string(), also.join(", "))
    };
    let found = |rule: &str, also: &str| (rule.to_owned(), also.to_owned());
    assert_eq!(rules(&fleet), found("xid", "thermal, ecc"));
    fleet.accept(Kind::DrainNode(DrainNode {
        node_id: "n0".to_owned(),
        for_verdict: true,
        ..DrainNode::default()
    }));
    assert_eq!(fleet.accept(clear("thermal", "")).count, 1, "clears an additional finding");
    assert_eq!(rules(&fleet), found("xid", "ecc"));
    assert_eq!(fleet.accept(clear("xid", "a")).count, 2, "n0 and n2");
    assert_eq!(rules(&fleet), found("ecc", ""));
    assert!(health(&fleet).latched && health(&fleet).event.is_some());
    assert_eq!(
        fleet.status("n0"),
        NodeStatus::Draining,
        "the drain continues for the remaining rule"
    );
    fleet.accept(clear("ecc", ""));
    assert_eq!(fleet.status("n0"), NodeStatus::Active);
    assert_eq!(health(&fleet), navarch_fleet::Health::default());
    fleet.check_indexes();
}

/// If the unhealthy event were not cleared too, later health reports would count toward replacing
/// the node for a verdict that was already cleared.
#[test]
fn clearing_an_event_based_health_verdict_resets_the_nodes_count_of_unhealthy_reports_at_level_1() {
    let mut fleet = unhealthy_fleet(1);
    let report = |checks, events, rule: &str, deciding_event| {
        let rule = rule.to_owned();
        Kind::RecordVerdict(RecordVerdict { rule, deciding_event, ..verdict("n4", checks, events) })
    };
    use HealthStatus::{Healthy, Unhealthy, Unknown};
    fleet.accept(report(Unhealthy, Unknown, "nvml", None));
    fleet.accept(report(Healthy, Unknown, "", None));
    fleet.accept(report(Healthy, Unhealthy, "bad", Some(DecidingEvent::default())));
    fleet.accept(report(Healthy, Unknown, "", None));
    let health = |fleet: &Fleet| fleet.state.node("n4").unwrap().health.clone();
    assert!(health(&fleet).unhealthy_event_at.is_some());
    assert_eq!(health(&fleet).unhealthy_reports, 2);
    fleet.accept(clear("bad", ""));
    let left = health(&fleet);
    assert_eq!((&*left.rule, left.latched, left.verdict), ("nvml", true, Healthy));
    assert_eq!((left.unhealthy_event_at, left.unhealthy_reports), (None, 0));
}

#[test]
fn health_triggered_drain_is_rejected_as_stale_if_node_is_not_marked_unhealthy_at_level_1() {
    let mut fleet = unhealthy_fleet(1);
    let node_id = "n4".to_owned();
    let drain = DrainNode { node_id, for_verdict: true, ..DrainNode::default() };
    assert_eq!(fleet.rejection(Kind::DrainNode(drain)).code(), RejectionCode::Stale);
    assert_eq!(fleet.status("n4"), NodeStatus::Active);
}

#[test]
fn clearing_a_health_rule_keeps_operator_cordons_and_drains() {
    let mut fleet = unhealthy_fleet(HIGHEST_LEVEL);
    fleet.accept(Kind::CordonNode(CordonNode { node_id: "n0".to_owned(), ..Default::default() }));
    fleet.accept(Kind::DrainNode(DrainNode { node_id: "n2".to_owned(), ..Default::default() }));
    assert_eq!(fleet.accept(clear("xid", "")).count, 3);
    let expected = [NodeStatus::Cordoned, NodeStatus::Active, NodeStatus::Draining];
    assert_eq!(["n0", "n1", "n2"].map(|id| fleet.status(id)), expected);
    fleet.check_indexes();
}

#[test]
fn node_stays_unhealthy_until_every_matching_health_rule_is_cleared() {
    let mut fleet = unhealthy_fleet(HIGHEST_LEVEL);
    for rule in ["thermal", "ecc"].map(str::to_owned) {
        let report = verdict("n0", HealthStatus::Healthy, HealthStatus::Unhealthy);
        fleet.accept(Kind::RecordVerdict(RecordVerdict { rule, ..report }));
    }
    for rule in ["thermal", "xid", "ecc"] {
        assert_eq!(fleet.status("n0"), NodeStatus::Unhealthy, "before {rule} is cleared");
        fleet.accept(clear(rule, "a"));
    }
    assert_eq!(fleet.status("n0"), NodeStatus::Active);
    assert_eq!(fleet.state.node("n0").unwrap().health, navarch_fleet::Health::default());
    fleet.check_indexes();
}
