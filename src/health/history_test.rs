//! Tests of history queries in health rules, including their compile errors.

use navarch_fleet::{LogTime, NodeHistory, limits::RETAIN_HISTORY_MS};
use navarch_proto::api::{HealthEvent, HealthEventType, HealthStatus, ReportHealthRequest};

use super::{Policy, ReportContext, Verdict};

const START_MS: u64 = 1_700_000_000_000;
const MINUTE_MS: u64 = 60_000;

/// A test node with a policy and an event history.
struct Node {
    policy: Policy,
    history: NodeHistory,
    now_ms: u64,
    reports: u64,
}

impl Node {
    fn new(condition: &str) -> Self {
        let text = format!(
            "version: v1\nrules:\n  - name: r\n    condition: |\n      {condition}\n    result: unhealthy\n"
        );
        let policy = Policy::compile(&text, 1).unwrap_or_else(|error| panic!("{error}"));
        Self { policy, history: NodeHistory::default(), now_ms: START_MS, reports: 0 }
    }

    fn report(&mut self, events: Vec<HealthEvent>) -> Verdict {
        self.reports += 1;
        let report = ReportHealthRequest { events, ..ReportHealthRequest::default() };
        let request_id = self.reports.to_string();
        let now = LogTime::from_ms(self.now_ms);
        let past = ReportContext { history: Some(&self.history), now, request_id: &request_id };
        let verdict = self.policy.judge_after(&report, past).expect("within bounds");
        assert_eq!(verdict.failures, [], "{report:?}");
        for event in &verdict.reported {
            self.history.add(*event);
        }
        verdict
    }

    /// Reports one event at the current time and returns whether the rule matches.
    fn fires(&mut self, event: HealthEvent) -> bool {
        self.report(vec![event]).overall == HealthStatus::Unhealthy
    }

    fn minutes_later(&mut self, minutes: u64) -> &mut Self {
        self.now_ms += minutes * MINUTE_MS;
        self
    }
}

fn xid(code: u32, gpu_index: i32) -> HealthEvent {
    HealthEvent {
        event_type: HealthEventType::Xid.into(),
        gpu_index,
        metrics: [("xid_code".to_owned(), code.to_string())].into(),
        ..HealthEvent::default()
    }
}

#[test]
fn health_rule_that_counts_past_events_matches_on_fifth_event_within_its_time_window() {
    let mut node = Node::new("history.count('xid:63', '24h') >= 5");
    for _ in 0..4 {
        assert!(!node.minutes_later(60).fires(xid(63, 0)));
        assert!(!node.fires(xid(13, 0)), "a different XID code must not count");
    }
    assert!(node.minutes_later(60).fires(xid(63, 0)));
    // A day later, the first four XID 63 events have left the window, so the rule does not match.
    assert!(!node.minutes_later(24 * 60).fires(xid(63, 0)));
}

#[test]
fn flood_of_another_xid_does_not_displace_the_xids_that_a_rule_counts() {
    let flood = || (0..500).map(|number| xid(31, number % 8)).collect();
    let mut node = Node::new("history.count('xid:13', '24h') >= 3");
    for _ in 0..2 {
        assert!(!node.minutes_later(60).fires(xid(13, 0)));
        node.report(flood());
    }
    assert!(node.fires(xid(13, 0)));
    let both = "history.count('xid:13', '1h') > 0 || history.count('xid', '1h') >= 100";
    assert_eq!(Node::new(both).report(flood()).overall, HealthStatus::Unhealthy);
}

#[test]
fn health_rule_can_count_past_events_per_gpu_or_per_node() {
    let mut per_gpu = Node::new("history.gpu.count('xid', '10m') > 1");
    let mut all = Node::new("history.count('xid', '10m') > 1");
    for (gpu, per_gpu_fires, all_fires) in [(0, false, false), (1, false, true), (0, true, true)] {
        assert_eq!(per_gpu.fires(xid(31, gpu)), per_gpu_fires, "GPU {gpu}");
        assert_eq!(all.fires(xid(31, gpu)), all_fires, "GPU {gpu}");
    }
}

/// Several different XIDs suggest a hardware fault, whereas a faulty application repeats one XID.
#[test]
fn health_rule_can_count_distinct_xid_codes_within_a_time_window() {
    let mut node = Node::new("history.distinct('xid', '1h') >= 3");
    for (code, fires) in [(13, false), (13, false), (31, false), (31, false), (43, true)] {
        assert_eq!(node.fires(xid(code, 0)), fires, "{code}");
    }
    assert!(!node.minutes_later(61).fires(xid(13, 0)));
}

#[test]
fn health_rule_can_read_the_time_since_the_previous_event_of_a_given_type() {
    let mut node = Node::new("history.since('xid') < duration('10m')");
    assert!(!node.fires(xid(13, 0)), "the first event has no previous event within ten minutes");
    assert!(node.minutes_later(9).fires(xid(13, 1)));
    assert!(!node.minutes_later(10).fires(xid(13, 0)));
    let mut never = Node::new("history.gpu.since('xid') >= duration('168h')");
    assert!(never.fires(xid(13, 0)));
    assert!(never.fires(xid(13, 1)), "an event on another GPU must not count");
    assert!(!never.fires(xid(13, 0)));
    assert_eq!(RETAIN_HISTORY_MS, 168 * 60 * MINUTE_MS);
    // A rule for one event type can query the history of another type.
    let mut other =
        Node::new("event.event_type == 'nvlink' && history.since('xid') < duration('1h')");
    other.fires(xid(13, 0));
    let nvlink = HealthEvent { event_type: HealthEventType::Nvlink.into(), ..xid(1, 0) };
    assert!(other.minutes_later(59).fires(nvlink.clone()));
    assert!(!other.minutes_later(1).fires(nvlink));
}

#[test]
fn events_are_deduplicated_by_event_id_regardless_of_timestamp() {
    let mut node = Node::new("history.count('xid', '24h') > 1");
    let named = |id: &str, seconds| HealthEvent {
        event_id: id.to_owned(),
        timestamp: Some(prost_types::Timestamp { seconds, nanos: 0 }),
        ..xid(63, 0)
    };
    assert!(!node.fires(named("a", 1)));
    assert!(!node.fires(named("a", 2)), "the same event ID must count once");
    assert!(node.fires(named("b", 2)), "a different event ID at the same time must count");
}

#[test]
fn health_event_that_the_agent_resends_is_counted_once() {
    let mut node = Node::new("history.count('xid', '24h') > 1");
    let dated = |seconds| HealthEvent {
        timestamp: Some(prost_types::Timestamp { seconds, nanos: 7 }),
        ..xid(63, 0)
    };
    // A history query's time window uses the control plane's clock, so the agent's timestamps can
    // be arbitrary.
    for seconds in [1, 1, 253_402_300_799] {
        let again = dated(seconds);
        let fires = node.report(vec![again.clone(), again]).overall == HealthStatus::Unhealthy;
        assert_eq!(fires, seconds > 1, "{seconds}");
        node.minutes_later(1);
    }
    assert_eq!(node.history.events().len(), 2);
    // Events without a timestamp count separately, except in a retried report with the same request
    // ID.
    let mut undated = Node::new("history.count('xid', '24h') > 2");
    assert!(!undated.fires(xid(63, 0)));
    assert!(!undated.fires(xid(63, 0)));
    undated.reports -= 1;
    assert!(!undated.fires(xid(63, 0)), "a retried report must not count again");
    assert!(undated.fires(xid(63, 0)));
}

#[test]
fn events_in_one_health_report_are_added_to_health_history_in_order() {
    let mut node = Node::new("history.count('xid', '24h') == 3");
    let verdict = node.report(vec![xid(1, 0), xid(2, 1), xid(3, 2), xid(4, 3)]);
    let event = verdict.event.expect("the deciding event");
    assert_eq!((event.code, event.gpu_index), (3, 2));
    assert_eq!(verdict.reported.len(), 4);
    assert_eq!(verdict.history_revision, Some(0));
    let many = node.report((0..1_000).map(|code| xid(code % 7 + 1, 0)).collect());
    assert_eq!(many.reported.len(), 128, "reported events are limited to the history's capacity");
}

/// A result that records a history revision conflicts with concurrent reports from the same node,
/// so the revision is recorded only if a rule needs it.
#[test]
fn health_result_does_not_depend_on_event_history_if_no_rule_reads_past_events() {
    let built_in = Policy::compile("", 1).expect("compiles");
    assert!(!built_in.looks_back());
    let events = vec![xid(79, 0), HealthEvent::default()];
    let report = ReportHealthRequest { events, ..ReportHealthRequest::default() };
    let verdict = built_in.judge(&report).expect("judged");
    assert_eq!(verdict.history_revision, None);
    assert_eq!(verdict.reported.len(), 1, "events of a known type are still recorded");
    let node = Node::new("history.count('xid', '24h') > 1");
    let checks_alone = node.policy.judge(&ReportHealthRequest::default()).expect("judged");
    assert_eq!(checks_alone.history_revision, None);
}

/// Invalid conditions, each with the expected error position and message.
const INVALID_CONDITIONS: [(&str, &str, &str); 17] = [
    (
        "history.count('xxid', '10m') > 3",
        "5:21",
        "unknown kind of event `xxid`; did you mean \"xid\"?",
    ),
    (
        "history.count('fire', '10m') > 3",
        "5:21",
        "valid kinds are xid, thermal, power, memory, nvlink,",
    ),
    ("history.count('xid:sixty', '10m') > 3", "5:21", "`sixty` is not an XID number"),
    (
        "history.count('ecc_sbe:3', '10m') > 3",
        "5:21",
        "only the event kind `xid` takes a `:NUMBER` suffix: write \"ecc_sbe\"",
    ),
    ("history.count('xid', '10 minutes') > 3", "5:28", "`10 minutes` is not a duration"),
    ("history.count('xid', '10') > 3", "5:28", "`10` has no unit"),
    ("history.count('xid', '8d') > 3", "5:28", "`8d` uses days"),
    (
        "history.count('xid', '169h') > 3",
        "5:28",
        "window 169h is out of range; it must be from 1s to 168h",
    ),
    (
        "history.count('xid', '10ms') > 3",
        "5:28",
        "window 10ms is out of range; it must be from 1s to 168h",
    ),
    ("history.count('xid') > 3", "5:7", "a kind of event and a time window"),
    ("history.count(event.event_type, '10m') > 3", "", "expected a kind of event"),
    ("history.since('xid', '10m') > 3", "5:7", "takes one argument, the kind of event"),
    ("history.distinct('ecc_sbe', '10m') > 3", "5:7", "accepts only \"xid\"; use `count`"),
    ("history.counts('xid', '10m') > 3", "", "unknown function `counts`"),
    ("history.node.count('xid', '10m') > 3", "", "unknown"),
    ("history == 3", "5:7", "call `count`, `distinct` or `since` on `history`"),
    ("event.metrics.all(history, true)", "", "`history` cannot be a loop's variable"),
];

#[test]
fn invalid_history_query_in_a_health_rule_is_reported_with_its_position_in_the_policy() {
    for (condition, position, expected) in INVALID_CONDITIONS {
        let text = format!(
            "version: v1\nrules:\n  - name: r\n    condition: |\n      {condition}\n    result: unhealthy\n"
        );
        let refused = Policy::compile(&text, 1).expect_err(condition).to_string();
        assert!(refused.contains(expected), "{condition}: {refused}");
        assert!(
            refused.starts_with(&format!("health policy:{position}")),
            "{condition}: {refused}"
        );
    }
}
