use navarch_proto::{
    api::{HealthCheckResult, HealthEvent, HealthEventType, HealthStatus},
    fleet::{ApplyFleetSpec, FleetSpec, proposal::Kind},
};

use super::*;

/// Returns a fleet state with a policy that this binary rejects.
fn skewed() -> FleetState {
    let spec =
        FleetSpec { policy_yaml: "version: v9\nrules: []\n".to_owned(), ..FleetSpec::default() };
    let apply = ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() };
    crate::testing::fleet_after(Kind::ApplyFleetSpec(apply))
}

fn report(results: &[HealthStatus], events: usize) -> ReportHealthRequest {
    let result = |status: &HealthStatus| HealthCheckResult {
        check_name: "nvml".to_owned(),
        status: (*status).into(),
        ..HealthCheckResult::default()
    };
    let xid = HealthEvent {
        event_type: HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), "79".to_owned())].into(),
        ..HealthEvent::default()
    };
    ReportHealthRequest {
        memo: Vec::new(),
        machine_facts: Default::default(),
        coverage: Default::default(),
        node_id: "n1".to_owned(),
        results: results.iter().map(result).collect(),
        events: vec![xid; events],
        notices: None,
    }
}

/// A policy can fail to compile when the leader runs an older version than the replica that
/// accepted the policy.
#[tokio::test(flavor = "current_thread")]
async fn invalid_health_policy_leaves_events_to_the_built_in_rules_and_still_applies_check_results()
{
    use HealthStatus::{Healthy, Unhealthy};

    let fleet = skewed();
    let evaluator = HealthEvaluator::default();
    for (results, events, overall, decided) in [
        (&[Healthy][..], 0, Healthy, ""),
        (&[Unhealthy], 0, Unhealthy, "nvml"),
        (&[Healthy], 2, Unhealthy, "fatal-xid"),
        (&[Unhealthy], 2, Unhealthy, "fatal-xid"),
    ] {
        let now = LogTime::from_ms(9);
        let verdict =
            evaluator.evaluate(&fleet, &report(results, events), now, "r1").await.unwrap();
        assert_eq!((verdict.overall, verdict.rule.as_str()), (overall, decided));
        assert_eq!(verdict.policy_revision, fleet.policy_revision());
        assert_eq!(verdict.reported.len(), events, "events must still be added to the history");
    }
    let problem = evaluator.problem(&fleet).expect("the policy must not compile");
    assert!(problem.contains("version"), "{problem}");
    assert_eq!(evaluator.problem(&FleetState::default()), None);
}

#[test]
fn invalid_health_policy_is_cached_instead_of_being_recompiled() {
    let fleet = skewed();
    let evaluator = HealthEvaluator::default();
    let first = evaluator.compiled(&fleet).policy;
    assert!(Arc::ptr_eq(&first, &evaluator.compiled(&fleet).policy));
}

#[tokio::test(flavor = "current_thread")]
async fn evaluating_a_long_report_yields_to_other_tasks() {
    let (fleet, evaluator) = (FleetState::default(), HealthEvaluator::default());
    let long = report(&[], 1_000);
    let other = std::cell::Cell::new(0_u64);
    let count = async {
        loop {
            other.set(other.get() + 1);
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        biased;
        verdict = evaluator.evaluate(&fleet, &long, LogTime::from_ms(9), "r1") => drop(verdict.unwrap()),
        () = count => {}
    }
    let max_cost_us = Policy::compile("", 0).unwrap().max_cost_us();
    let least = 1_000 / YIELD_AFTER_US.div_ceil(max_cost_us).max(1) / 2;
    assert!(
        other.get() >= least.max(1),
        "yielded {} times, expected at least {least}",
        other.get()
    );
}
