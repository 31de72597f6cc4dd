use HealthStatus::{Degraded, Healthy, Unhealthy, Unknown};
use navarch_fleet::LogTime;
use navarch_proto::{
    api::{HealthEventType, NoticeSet, RegisterNodeRequest, ReportHealthRequest},
    fleet::{RecordVerdict, RegisterNode, proposal::Kind},
};

use super::*;
use crate::{HealthEvaluator, ReportError, testing::fleet_after};

async fn propose(report: ReportHealthRequest) -> Result<RecordVerdict, ReportError> {
    let request = Some(RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() });
    let register = Kind::RegisterNode(RegisterNode { request, ..RegisterNode::default() });
    let fleet = fleet_after(register);
    let (node, evaluator) = (fleet.node("n").expect("registered"), HealthEvaluator::default());
    let evaluated =
        evaluator.evaluate_with_proposal(&fleet, node, &report, LogTime::from_ms(9), "r");
    Ok(evaluated.await?.1)
}

fn checks(results: &[(&str, HealthStatus)]) -> ReportHealthRequest {
    let result = |(name, status): &(&str, HealthStatus)| HealthCheckResult {
        check_name: (*name).to_owned(),
        status: (*status).into(),
        ..HealthCheckResult::default()
    };
    ReportHealthRequest { results: results.iter().map(result).collect(), ..Default::default() }
}

fn event(kind: HealthEventType, gpu_index: i32, metrics: &[(&str, &str)]) -> HealthEvent {
    let metrics = metrics.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    HealthEvent { event_type: kind.into(), gpu_index, metrics, ..HealthEvent::default() }
}

fn xid(gpu_index: i32, code: &str) -> HealthEvent {
    event(HealthEventType::Xid, gpu_index, &[("xid_code", code)])
}

fn notice(at: u32) -> HealthEvent {
    let metrics = [("notice", "maintenance"), ("notice_at", &at.to_string())];
    event(HealthEventType::Unknown, -1, &metrics)
}

fn events(events: Vec<HealthEvent>) -> ReportHealthRequest {
    ReportHealthRequest { events, ..ReportHealthRequest::default() }
}

fn notices(events: Vec<HealthEvent>) -> ReportHealthRequest {
    ReportHealthRequest { notices: Some(NoticeSet { events }), ..ReportHealthRequest::default() }
}

#[tokio::test(flavor = "current_thread")]
async fn health_report_yields_one_finding_for_each_check_that_did_not_pass() {
    let results =
        [("a", Healthy), ("b", Unknown), ("c", Degraded), ("d", Degraded), ("d", Unhealthy)];
    let proposal = propose(checks(&results)).await.unwrap();
    let observed: Vec<_> =
        proposal.observations.iter().map(|one| (&*one.rule, one.status())).collect();
    assert_eq!(observed, [("b", Unknown), ("c", Degraded), ("d", Unhealthy)]);
    assert!(proposal.observations.iter().all(|one| one.event.is_none()));
    assert!(!proposal.lists_notices);

    let proposal = propose(checks(&[("a", Unknown), ("b", Unknown)])).await.unwrap();
    assert_eq!((proposal.checks(), proposal.observations.len()), (Unknown, 2));
}

#[tokio::test(flavor = "current_thread")]
async fn health_events_that_match_one_rule_yield_separate_findings_unless_they_are_duplicates() {
    let report = events(vec![xid(0, "79"), xid(0, "79"), xid(1, "79"), xid(0, "48")]);
    let proposal = propose(report).await.unwrap();
    let observed = proposal.observations.iter().filter_map(|one| one.event.as_ref());
    let observed: Vec<_> = observed.map(|event| (event.gpu_index, event.code)).collect();
    assert_eq!(observed, [(0, 79), (1, 79), (0, 48)]);
}

#[tokio::test(flavor = "current_thread")]
async fn truncating_health_findings_keeps_the_most_disruptive_repair_and_the_earliest_notices() {
    let resets = (0..40).map(|gpu| xid(gpu, "48"));
    let proposal = propose(events(resets.chain([xid(50, "79")]).collect())).await.unwrap();
    assert_eq!(proposal.observations.len(), MAX_OBSERVATIONS);
    assert_eq!(proposal.observations[31].event.as_ref().unwrap().code, 79);

    let proposal = propose(notices((1..=40).rev().map(notice).collect())).await.unwrap();
    let dates: Vec<_> = proposal.observations.iter().filter_map(date).collect();
    assert_eq!(dates, (1..=32).rev().collect::<Vec<_>>());
    assert!(!proposal.lists_notices, "an incomplete list must not withdraw notices");
}

#[tokio::test(flavor = "current_thread")]
async fn finding_for_a_cloud_maintenance_notice_includes_its_reboot_flag_and_time_window() {
    let mut reboot = notice(100);
    reboot.metrics.insert("notice_kind".to_owned(), "reboot".to_owned());
    reboot.metrics.insert("notice_until".to_owned(), "160".to_owned());
    let set = notices(vec![notice(100), reboot, xid(0, "79")]);
    let proposal = propose(ReportHealthRequest { events: vec![notice(100)], ..set }).await;
    let RecordVerdict { observations, lists_notices, reported_events, .. } = proposal.unwrap();
    let observed: Vec<_> =
        observations.iter().map(|one| (date(one), one.is_reboot, one.window_end_ms)).collect();
    assert_eq!(observed, [(Some(100), false, 0), (Some(100), true, 160_000)]);
    assert!(lists_notices && reported_events.is_empty());

    let withdrawn = propose(notices(Vec::new())).await.unwrap();
    assert!(withdrawn.lists_notices && withdrawn.observations.is_empty());
    let too_many = propose(notices(vec![notice(1); 1_001])).await;
    assert!(matches!(too_many, Err(ReportError::TooManyEvents { count: 1_001, .. })));
}
