//! Tests of custom health policies: available fields, limits and error positions.

use navarch_proto::api::{
    HealthCheckResult, HealthEvent, HealthEventType, HealthStatus, HealthWatchSystem,
    ReportHealthRequest,
};

use super::{Policy, PolicyError, ReportError};

fn policy(conditions: &[(&str, &str)]) -> String {
    let mut text = "version: v1\nrules:\n".to_owned();
    for (position, (condition, result)) in conditions.iter().enumerate() {
        text.push_str(&format!("  - name: rule-{position}\n    condition: |\n"));
        for line in condition.lines() {
            text.push_str(&format!("      {line}\n"));
        }
        text.push_str(&format!("    result: {result}\n"));
    }
    text
}

fn refusal(text: &str) -> String {
    match Policy::compile(text, 1) {
        Ok(policy) => panic!("{policy:?} compiled:\n{text}"),
        Err(PolicyError::Invalid(problems)) => problems.to_string(),
        Err(error @ PolicyError::Compiler(_)) => panic!("{error}"),
    }
}

fn sample() -> HealthEvent {
    let metrics = [
        ("xid_code", "79"),
        ("negative", "-5"),
        ("ratio", "0.5"),
        ("flag", "true"),
        ("short_flag", "F"),
        ("word", "hot"),
        ("huge", "99999999999999999999"),
        ("empty", ""),
    ];
    HealthEvent {
        timestamp: Some(prost_types::Timestamp { seconds: 1_700_000_000, nanos: 0 }),
        gpu_index: 3,
        gpu_uuid: "GPU-1".to_owned(),
        system: HealthWatchSystem::Mem.into(),
        event_type: HealthEventType::EccSbe.into(),
        metrics: metrics.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        message: "something".to_owned(),
        ..HealthEvent::default()
    }
}

fn report(events: Vec<HealthEvent>) -> ReportHealthRequest {
    ReportHealthRequest { events, ..ReportHealthRequest::default() }
}

#[test]
fn rules_can_read_all_documented_event_fields() {
    for condition in [
        "event.event_type == 'ecc_sbe'",
        "event.system == 'DCGM_HEALTH_WATCH_MEM'",
        "event.gpu_index == 3",
        "event['gpu_uuid'] == \"GPU-1\"",
        "event.message.contains('thing')",
        "event.timestamp == '2023-11-14T22:13:20Z'",
        "timestamp(event.timestamp) > timestamp('2023-01-01T00:00:00Z')",
        "event.metrics.xid_code == 79 && type(event.metrics.xid_code) == int",
        "event.metrics.negative < 0",
        "event.metrics.ratio > 0.25 && type(event.metrics.ratio) == double",
        "event.metrics.flag",
        "!event.metrics.short_flag",
        "event.metrics.word == 'hot'",
        "type(event.metrics.huge) == double",
        "event.metrics.empty == ''",
        "!has(event.metrics.nothing)",
        "event.metrics['xid_code'] in [1, 79]",
        "'word' in event.metrics",
        "size(event.metrics) == 8",
        "event.metrics.exists(name, name.startsWith('xid'))",
        "event.message.matches('^some(thing)+$')",
        "matches(event.message, 'thing') && !event.gpu_uuid.matches('^[0-9]{3}')",
        "event.gpu_index > 2 ? true : false",
    ] {
        let text = policy(&[(condition, "unhealthy"), ("true", "healthy")]);
        let policy =
            Policy::compile(&text, 1).unwrap_or_else(|error| panic!("{condition}: {error}"));
        let verdict = policy.judge(&report(vec![sample()])).expect("within bounds");
        assert_eq!(verdict.failures, [], "{condition}");
        assert_eq!(verdict.overall, HealthStatus::Unhealthy, "{condition}");
    }
}

/// Invalid conditions, each with the expected error position (empty if not checked) and message.
const INVALID_CONDITIONS: [(&str, &str, &str); 19] = [
    ("event.message.matches('a(b')", "", "invalid regular expression"),
    (
        "event.event_typ == 'xid'",
        "5:12",
        "unknown field `event.event_typ`; did you mean `event.event_type`?",
    ),
    (
        "true &&\nevent['sistem'] == 'x'",
        "6:13",
        "unknown field `event.sistem`; did you mean `event.system`?",
    ),
    ("evnt.gpu_index == 3", "5:7", "unknown name `evnt`"),
    (
        "event.event_type == xid",
        "5:27",
        "unknown name `xid`: the variables are `event` and `history`; strings must be quoted",
    ),
    ("event.message.beginsWith('x')", "5:31", "unknown function `beginsWith`"),
    ("true &&\n  (event.gpu_index == ", "6:28", "Syntax error"),
    ("1 +", "5:10", "Syntax error"),
    ("1 + 2", "5:9", "the condition is not a boolean"),
    ("'text'", "5:7", "the condition is not a boolean"),
    ("event.metrics.map(m, m)", "", "the condition is not a boolean"),
    ("event.metrics.all(a, event.metrics.all(b, a == b))", "", "a loop within a loop"),
    ("event.metrics.all(event, true)", "", "`event` cannot be a loop's variable"),
    ("event[event.message] == 'x'", "5:18", "`event` must be indexed with a string literal"),
    ("event.message.matches(event.gpu_uuid)", "", "`matches` takes a regular expression in quotes"),
    ("event.message.matches('a{1000}{1000}')", "", "needs more than 262144 bytes of memory"),
    ("event.?message.hasValue()", "", "unsupported syntax"),
    ("optional.none().hasValue()", "", "unknown name `optional`"),
    ("Foo{a: 1} == Foo{a: 1}", "", "message literals are not supported"),
];

#[test]
fn error_for_an_invalid_rule_condition_includes_the_rule_name_and_position_in_the_policy() {
    for (condition, place, message) in INVALID_CONDITIONS {
        let text = refusal(&policy(&[(condition, "unhealthy")]));
        assert!(text.contains("rules[0].condition: rule `rule-0`: "), "{condition}: {text}");
        assert!(text.contains(message), "{condition}: {text}");
        assert!(text.starts_with(&format!("health policy:{place}")), "{condition}: {text}");
    }
}

#[test]
fn oversized_or_deeply_nested_conditions_are_rejected() {
    let nested = |left: &str, right: &str, times: usize| {
        format!("{}true{}", left.repeat(times), right.repeat(times))
    };
    for condition in [
        nested("(", ")", 1_000),
        format!("[{}1{}] == []", "[".repeat(1_500), "]".repeat(1_500)),
        format!("{}1 > 0", "1 + ".repeat(900)),
        format!("event.gpu_index in [{}1]", "1,".repeat(1_500)),
        format!("event.message == '{}'", "x".repeat(5_000)),
        ["event.metrics.all(m, true)"; 9].join(" && "),
        nested("true ? (", ") : false", 300),
    ] {
        let text = refusal(&policy(&[(&condition, "healthy")]));
        assert!(text.len() < 4_000, "{text}");
    }
    let longest = vec!["event.gpu_index == 12345"; 140].join(" || ");
    let policy = Policy::compile(&policy(&[(&longest, "unhealthy")]), 1).expect("compiles");
    assert_eq!(
        policy.judge(&report(vec![sample()])).expect("judged").overall,
        HealthStatus::Healthy
    );
}

#[test]
fn most_deeply_nested_valid_health_rule_condition_does_not_overflow_the_stack() {
    let calls = 18;
    let deep = format!("{}'a'{} == 'a'", "string(".repeat(calls), ")".repeat(calls));
    let policy = Policy::compile(&policy(&[(&deep, "unhealthy")]), 1).expect("compiles");
    let judge = || policy.judge(&report(vec![sample()])).expect("judged").overall;
    let overall = navarch_host::with_deep_stack("worker", 1_280 << 10, judge);
    assert_eq!(overall.expect("runs"), HealthStatus::Unhealthy);
}

#[test]
fn rule_evaluation_errors_are_reported_but_degrade_the_node_only_if_all_rules_fail() {
    let failing = ("event.metrics.absent > 1", "unhealthy");
    let judge = |rules: &[(&str, &str)], events: usize| {
        let policy = Policy::compile(&policy(rules), 1).expect("compiles");
        policy.judge(&report(vec![sample(); events])).expect("within bounds")
    };
    let all = judge(&[failing, ("event.message > 5", "unhealthy")], 3);
    assert_eq!(all.overall, HealthStatus::Degraded);
    assert_eq!(all.reason, "no rule of the policy could be evaluated, GPU 3, ecc_sbe: something");
    let names: Vec<_> =
        all.failures.iter().map(|failure| (failure.rule.as_str(), failure.events)).collect();
    assert_eq!(names, [("rule-0", 3), ("rule-1", 3)]);
    assert_eq!(all.failures[0].error, "No such key: absent");

    let some = judge(&[failing, ("false", "unhealthy")], 1);
    assert_eq!((some.overall, some.failures.len()), (HealthStatus::Healthy, 1));
    let matched = judge(&[failing, ("true", "degraded")], 1);
    assert_eq!((matched.overall, matched.rule.as_str()), (HealthStatus::Degraded, "rule-1"));
    let not_boolean = judge(&[("event.metrics.word", "unhealthy")], 1);
    assert_eq!(not_boolean.failures[0].error, "the condition is a string, not a boolean");
    assert_eq!(not_boolean.overall, HealthStatus::Degraded);
}

#[test]
fn first_matching_rule_wins_over_later_more_severe_rule() {
    let text = policy(&[("true", "healthy"), ("true", "unhealthy")]);
    let policy = Policy::compile(&text, 1).expect("compiles");
    assert_eq!(
        policy.judge(&report(vec![sample()])).expect("judged").overall,
        HealthStatus::Healthy
    );
}

#[test]
fn policy_is_send_and_sync() {
    fn shared<T: Send + Sync + 'static>() {}
    shared::<Policy>();
}

#[test]
fn health_report_with_too_many_events_or_metrics_or_an_oversized_event_is_rejected() {
    let policy = Policy::compile("", 1).expect("compiles");
    let many = report(vec![HealthEvent::default(); 1_001]);
    let refused = policy.judge(&many).expect_err("too many");
    assert_eq!(refused, ReportError::TooManyEvents { count: 1_001, limit: 1_000 });
    let mut wide = sample();
    wide.metrics = (0..257).map(|name| (name.to_string(), "1".to_owned())).collect();
    let refused = policy.judge(&report(vec![sample(), wide])).expect_err("too many");
    assert_eq!(refused, ReportError::TooManyMetrics { position: 1, count: 257, limit: 256 });
    let mut long = sample();
    long.message = "x".repeat(70_000);
    let refused = policy.judge(&report(vec![long])).expect_err("too long");
    assert!(matches!(refused, ReportError::EventTooLarge { position: 0, .. }));
}

/// Policy files for the Go implementation have no `version`.
#[test]
fn health_policy_without_version_compiles() {
    let rules = "rules:\n  - {name: a, condition: 'true', result: healthy}\n";
    assert!(Policy::compile(rules, 0).is_ok());
}

#[test]
fn invalid_policy_yaml_is_rejected_with_position() {
    let rule = "  - {name: a, condition: 'true', result: healthy}\n";
    for (text, expected) in [
        ("version: v2\nrules:\n".to_owned() + rule, "1:10: version: unknown value `v2`"),
        ("version: v1\n".to_owned(), "rules: missing"),
        (
            format!("version: v1\nrules:\n{rule}{rule}"),
            "4:12: rules[1].name: two rules are named `a`",
        ),
        (
            "version: v1\nrule:\n".to_owned() + rule,
            "2:1: rule: unknown key `rule`; did you mean `rules`?",
        ),
        (
            "version: v1\nrules:\n  - {name: a, condition: 'true', result: sick}\n".to_owned(),
            "unknown value `sick`; one of healthy, degraded, unhealthy",
        ),
        (
            "version: v1\nrules:\n  - {name: a, result: healthy}\n".to_owned(),
            "3:6: rules[0].condition: missing",
        ),
        (
            "version: v1\nrules:\n  - {condition: 'true', result: healthy}\n".to_owned(),
            "rules[0].name: missing",
        ),
        (
            "version: v1\nrules:\n  - {name: a, condition: 'true', result: healthy, when: 1}\n"
                .to_owned(),
            "unknown key `when`",
        ),
        (
            "version: v1\nrules:\n  - {name: a, condition: [x], result: healthy}\n".to_owned(),
            "expected text, found a list",
        ),
        (
            format!(
                "version: v1\nrules:\n{}",
                (0..257)
                    .map(|name| format!(
                        "  - {{name: r{name}, condition: 'true', result: healthy}}\n"
                    ))
                    .collect::<String>()
            ),
            "257 rules, but at most 256",
        ),
        ("x".repeat(70_000), "bytes long, but the limit is 65536"),
        ("version: v1\nrules: {".to_owned(), "not usable as YAML"),
    ] {
        let problems = refusal(&text);
        assert!(problems.contains(expected), "{text:.200}\n{problems}");
    }
}

/// Every matching rule must be recorded. Otherwise clearing one rule's fault would return the node
/// to service although another rule also found it unhealthy.
#[test]
fn health_evaluation_lists_every_rule_and_check_that_found_the_node_unhealthy() {
    let rules = "version: v1\nrules:\n  \
        - {name: pcie, condition: 'event.event_type == \"pcie\"', result: unhealthy}\n  \
        - {name: heat, condition: 'event.event_type == \"thermal\"', result: unhealthy}\n  \
        - {name: rest, condition: 'true', result: degraded}\n";
    let policy = Policy::compile(rules, 1).unwrap_or_else(|error| panic!("{error}"));
    let event = |kind: HealthEventType, message: &str| HealthEvent {
        event_type: kind.into(),
        message: message.to_owned(),
        ..HealthEvent::default()
    };
    let check = |name: &str, status: HealthStatus| HealthCheckResult {
        check_name: name.to_owned(),
        status: status.into(),
        message: "check".to_owned(),
        ..HealthCheckResult::default()
    };
    use HealthEventType::{Memory, Pcie, Thermal};
    let report = ReportHealthRequest {
        results: vec![check("nvml", HealthStatus::Unhealthy), check("boot", HealthStatus::Healthy)],
        events: vec![
            event(Memory, "m"),
            event(Thermal, "first"),
            event(Thermal, "second"),
            event(Pcie, "p"),
        ],
        ..ReportHealthRequest::default()
    };
    let verdict = policy.judge(&report).unwrap();
    assert_eq!(verdict.rule, "heat");
    let reported: Vec<_> =
        verdict.also.iter().map(|one| (&*one.rule, one.event.is_some())).collect();
    assert_eq!(reported, [("pcie", true), ("nvml", false)]);
}

#[test]
fn xid_actions_in_health_policy_are_validated_and_override_the_built_in_actions() {
    let rule = "rules:\n  - {name: reset, condition: event.xid.action == \"reset-gpu\", result: unhealthy}\n";
    let policy = |actions: &str| Policy::compile(&format!("version: v1\n{actions}{rule}"), 0);
    let judge = |actions: &str, code: &str| {
        let event = HealthEvent {
            event_type: HealthEventType::Xid.into(),
            metrics: [("xid_code".to_owned(), code.to_owned())].into(),
            ..HealthEvent::default()
        };
        let report = ReportHealthRequest { events: vec![event], ..ReportHealthRequest::default() };
        policy(actions).unwrap().judge(&report).unwrap().overall
    };
    assert_eq!(judge("", "63"), HealthStatus::Degraded);
    assert_eq!(judge("xid_actions: {63: reset-gpu}\n", "63"), HealthStatus::Unhealthy);
    assert_eq!(judge("xid_actions: {74: none}\n", "74"), HealthStatus::Degraded);
    for (actions, expected) in [
        ("xid_actions: {63: reset}\n", "unknown value `reset`"),
        ("xid_actions: {many: none}\n", "the key must be an XID number"),
    ] {
        let error = policy(actions).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let typo_error = Policy::compile(&rule.replace("action", "acton"), 0).unwrap_err().to_string();
    assert!(typo_error.contains("unknown field `event.xid.acton`"), "{typo_error}");
}

fn verdict_for_xid(policy: &Policy, code: u32) -> navarch_proto::api::HealthStatus {
    let event = navarch_proto::api::HealthEvent {
        event_type: navarch_proto::api::HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), code.to_string())].into(),
        ..Default::default()
    };
    let report =
        navarch_proto::api::ReportHealthRequest { events: vec![event], ..Default::default() };
    policy.judge(&report).unwrap().events
}

#[test]
fn file_with_only_xid_actions_changes_those_xids_and_keeps_the_built_in_rules() {
    let built_in = Policy::compile("", 0).unwrap();
    for text in [
        "xid_actions: {48: none}",
        r#"{"metadata": {"name": "a: b"}, "xid_actions": {"48": "inspect"}}"#,
    ] {
        let mut stored = text.to_owned();
        let policy = Policy::complete(&mut stored).unwrap();
        assert!(policy.rule_names().eq(built_in.rule_names()) && policy.warning().is_none());
        assert!(stored.contains("\nrules:\n"), "{stored}");
        let reloaded = Policy::compile(&stored, 0).unwrap();
        assert_eq!((reloaded.yaml(), reloaded.name()), (stored.as_str(), policy.name()));
        for code in 0..200 {
            let is_same = verdict_for_xid(&reloaded, code) == verdict_for_xid(&built_in, code);
            assert_eq!(is_same, code != 48, "XID {code}");
        }
    }
    for text in
        ["xid_actions: {}", "xid_actions: {48: never}", "xid_actions: {48: none}\nrules: []"]
    {
        assert!(Policy::compile(text, 0).is_err(), "{text}");
    }
}

#[test]
fn event_that_a_custom_policy_does_not_decide_goes_to_the_built_in_rules() {
    use HealthStatus::{Degraded, Healthy, Unhealthy};

    let ignore = ("event.metrics.xid_code == 48", "healthy");
    let (built_in, custom) = (Policy::compile("", 0), Policy::compile(&policy(&[ignore]), 0));
    let (built_in, custom) = (built_in.unwrap(), custom.unwrap());
    for code in 0..200 {
        let is_same = verdict_for_xid(&custom, code) == verdict_for_xid(&built_in, code);
        assert_eq!(is_same, code != 48, "XID {code}");
    }
    assert!(custom.max_cost_us() >= built_in.max_cost_us() && !built_in.inherits_rules());
    for (text, expected) in [
        (policy(&[("event.metrics.absent > 1", "healthy")]), Unhealthy),
        (policy(&[("true", "healthy")]) + "    shadow: true\n", Unhealthy),
        (policy(&[ignore]) + "xid_actions: {79: none}\n", Degraded),
        (policy(&[ignore, ("true", "healthy")]), Healthy),
        (policy(&[ignore, ("1 == 1", "healthy")]), Healthy),
    ] {
        assert_eq!(verdict_for_xid(&Policy::compile(&text, 0).unwrap(), 79), expected, "{text}");
    }
}

#[test]
fn policy_under_which_xid_79_is_no_fault_has_a_warning() {
    let rule = |condition: &str, rest: &str| {
        format!("rules: [{{name: a, condition: '{condition}', {rest}}}]")
    };
    for (text, expected) in [
        (String::new(), None),
        (rule("event.metrics.xid_code == 79", "result: unhealthy"), None),
        (rule("event.metrics.xid_code == 63", "result: healthy"), None),
        (rule("true", "result: healthy"), Some("the rule `a`")),
        (rule("true", "result: degraded"), Some("its node is degraded")),
        (rule("true", "result: unhealthy, shadow: true"), None),
        ("xid_actions: {79: none}".to_owned(), Some("the entry for 79")),
    ] {
        let warning = Policy::compile(&text, 0).unwrap().warning();
        assert_eq!(warning.is_some(), expected.is_some(), "{text}: {warning:?}");
        assert!(warning.unwrap_or_default().contains(expected.unwrap_or_default()), "{text}");
    }
}
