//! Tests that shadow (dry-run) rules and rules with evaluation errors are reported, but do not
//! determine the node's health.

use navarch_proto::{
    api::{HealthEvent, HealthEventType, HealthStatus, ReportHealthRequest},
    fleet::RuleRemarkKind,
};

use super::{Policy, Verdict};

fn judge(rules: &str) -> Verdict {
    let text = format!("version: v1\nrules:\n{rules}");
    let policy = Policy::compile(&text, 1).unwrap_or_else(|error| panic!("{error}"));
    let event = HealthEvent {
        event_type: HealthEventType::Memory.into(),
        gpu_index: 2,
        message: "replay".to_owned(),
        ..HealthEvent::default()
    };
    let report = ReportHealthRequest { events: vec![event; 2], ..ReportHealthRequest::default() };
    policy.judge(&report).expect("within bounds")
}

#[test]
fn match_of_health_rule_in_shadow_mode_is_reported_but_does_not_change_node_health() {
    let trial = "  - {name: trial, condition: 'true', result: unhealthy, shadow: true}\n";
    let real = "  - {name: real, condition: 'true', result: degraded}\n";
    let with = judge(&format!("{trial}{real}"));
    let without = judge(real);
    assert_eq!(with.shadowed.len(), 1);
    let shadowed = &with.shadowed[0];
    assert_eq!((shadowed.rule.as_str(), shadowed.result), ("trial", HealthStatus::Unhealthy));
    assert_eq!((shadowed.event.as_str(), shadowed.events), ("GPU 2, memory: replay", 2));
    assert_eq!(Verdict { shadowed: Vec::new(), ..with }, without);
    // A shadow rule after a matching rule is not evaluated.
    assert_eq!(judge(&format!("{real}{trial}")).shadowed, []);
    // A policy with only a shadow rule behaves like the built-in policy.
    assert_eq!(judge(trial).overall, HealthStatus::Healthy);
    let quiet = trial.replace("'true'", "'false'");
    let failing = "  - {name: failing, condition: 'event.metrics.absent > 1', result: degraded}\n";
    let degraded = judge(&format!("{quiet}{failing}"));
    assert_eq!(degraded.overall, HealthStatus::Degraded, "no active rule could be evaluated");
    let failing_trial = failing.replace("result: degraded", "result: degraded, shadow: true");
    let healthy = judge(&failing_trial);
    assert_eq!((healthy.overall, healthy.failures.len()), (HealthStatus::Healthy, 1));
    let wrong = "  - {name: a, condition: 'true', result: healthy, shadow: maybe}\n";
    let text = format!("version: v1\nrules:\n{wrong}");
    assert!(Policy::compile(&text, 1).is_err_and(|error| error.to_string().contains("shadow")));
}

#[test]
fn raft_proposal_for_health_result_lists_rule_errors_and_matches_of_shadow_mode_rules() {
    use navarch_proto::{
        api::RegisterNodeRequest,
        fleet::{RegisterNode, proposal::Kind},
    };

    let request = Some(RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() });
    let register = Kind::RegisterNode(RegisterNode { request, ..Default::default() });
    let fleet = crate::testing::fleet_after(register);
    let verdict = judge(
        "  - {name: trial, condition: 'true', result: unhealthy, shadow: true}\n  \
           - {name: failing, condition: 'event.metrics.absent > 1', result: degraded}\n",
    );
    let node = fleet.node("n").expect("registered");
    let proposal = verdict.proposal(&fleet, node, "id".to_owned());
    let reported: Vec<_> =
        proposal.remarks.iter().map(|one| (one.kind(), &*one.rule, &*one.text)).collect();
    assert_eq!(
        reported,
        [
            (RuleRemarkKind::Failed, "failing", "could not be evaluated: No such key: absent"),
            (
                RuleRemarkKind::Shadowed,
                "trial",
                "rule trial is in shadow mode and would have reported unhealthy: GPU 2, memory: replay"
            ),
        ]
    );
    let event = proposal.deciding_event.expect("an event decided");
    assert_eq!((event.event_type(), event.gpu_index), (HealthEventType::Memory, 2));
}
