use HealthStatus::{Degraded, Healthy, Unhealthy, Unknown};

use super::*;

/// Applies `(checks, events)` reports in sequence and returns `(verdict, latched, count)` after
/// each.
fn replay(reports: &[(HealthStatus, HealthStatus)]) -> Vec<(HealthStatus, bool, u32)> {
    let mut health = Health::default();
    reports
        .iter()
        .map(|(checks, events)| {
            let report = Report {
                checks: *checks,
                events: *events,
                verdict: Unknown,
                rule: "rule",
                reason: "reason",
                event: None,
                also: &[],
            };
            health = health.after(report, LogTime::from_ms(7));
            (health.verdict, health.latched, health.unhealthy_reports)
        })
        .collect()
}

#[test]
fn first_health_verdict_is_the_worst_of_check_results_and_events() {
    for checks in [Unknown, Healthy, Degraded, Unhealthy] {
        for events in [Unknown, Healthy, Degraded, Unhealthy] {
            let worst = checks.max(events);
            let unhealthy = worst == Unhealthy;
            assert_eq!(
                replay(&[(checks, events)]),
                [(worst, unhealthy, u32::from(unhealthy))],
                "{checks:?} {events:?}"
            );
        }
    }
}

/// An XID is sent only once, so later reports must count for the node to reach the replacement
/// threshold.
#[test]
fn health_reports_after_an_unhealthy_event_count_as_unhealthy_even_if_they_pass() {
    assert_eq!(
        replay(&[(Healthy, Unhealthy), (Healthy, Unknown), (Healthy, Healthy)]),
        [(Unhealthy, true, 1), (Healthy, true, 2), (Healthy, true, 3)]
    );
}

#[test]
fn passing_check_resets_unhealthy_report_count_but_node_stays_marked_unhealthy() {
    assert_eq!(
        replay(&[(Unhealthy, Unknown), (Unhealthy, Unknown), (Degraded, Unknown)]),
        [(Unhealthy, true, 1), (Unhealthy, true, 2), (Degraded, true, 0)]
    );
}

#[test]
fn health_report_without_check_results_does_not_reset_the_count_of_unhealthy_reports() {
    assert_eq!(
        replay(&[
            (Unhealthy, Unknown),
            (Unknown, Degraded),
            (Unknown, Unknown),
            (Unhealthy, Unknown)
        ]),
        [(Unhealthy, true, 1), (Degraded, true, 1), (Degraded, true, 1), (Unhealthy, true, 2)]
    );
}

#[test]
fn later_health_reports_keep_the_rule_and_event_that_marked_the_node_unhealthy() {
    let xid = DecidingEvent { code: 79, message: "x".repeat(300), ..DecidingEvent::default() };
    let latching = Report {
        checks: Unknown,
        events: Unhealthy,
        verdict: Unhealthy,
        rule: "xid-fatal",
        reason: "XID 79",
        event: Some(&xid),
        also: &[],
    };
    let fine = Report {
        checks: Healthy,
        events: Unknown,
        verdict: Healthy,
        rule: "",
        reason: "",
        event: None,
        also: &[],
    };
    let health = Health::default().after(latching, LogTime::from_ms(5));
    let health = health.after(fine, LogTime::from_ms(6));
    assert_eq!((&*health.rule, &*health.reason), ("xid-fatal", "XID 79"));
    let event = health.event.as_deref().unwrap();
    let at = LogTime::from_ms(5).to_timestamp();
    assert_eq!((event.code, event.message.len(), event.reported_at), (79, 256, Some(at)));
    let later = health.after(latching, LogTime::from_ms(9));
    assert_eq!(later.event, health.event, "a repeated report keeps the first event");
    assert_eq!(health.unhealthy_event_at, LogTime::optional(5));
    assert_eq!(Health::cleared(), Health::default());
}

/// Older builds did not store the time of an unhealthy verdict. Adding a time would make the
/// verdict appear new and could open a breaker.
#[test]
fn node_marked_unhealthy_without_a_timestamp_gets_none_from_a_later_health_report() {
    let latched = Health { latched: true, rule: "old".into(), ..Health::default() };
    let report = Report {
        checks: Unhealthy,
        events: Unknown,
        verdict: Unhealthy,
        rule: "nvml",
        reason: "",
        event: None,
        also: &[],
    };
    let health = latched.after(report, LogTime::from_ms(9));
    assert_eq!((&*health.rule, &*health.also_line(), health.latched_at), ("old", "nvml", None));
}

#[test]
fn unhealthy_node_stores_a_bounded_number_of_failed_health_rules_and_checks() {
    let mut health = Health::default();
    for number in 0..100 {
        let rule = format!("rule-{number}");
        let report = Report {
            checks: Unhealthy,
            events: Unknown,
            verdict: Unhealthy,
            rule: &rule,
            reason: "",
            event: None,
            also: &[],
        };
        health = health.after(report, LogTime::from_ms(number));
    }
    assert_eq!((&*health.rule, health.also.len()), ("rule-0", MAX_FINDINGS));
}

#[test]
fn health_report_without_check_results_or_events_leaves_node_health_unchanged() {
    assert_eq!(
        replay(&[(Degraded, Unknown), (Unknown, Unknown)]),
        [(Degraded, false, 0), (Degraded, false, 0)]
    );
}
