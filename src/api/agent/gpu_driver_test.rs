use navarch_agent_protocol::driver_report::DriverDown;
use navarch_proto::{
    api::{GpuInfo, NodeMetadata},
    fleet::{DrainNode, RecordVerdict, RegisterNode, proposal::Kind},
};
use navarch_store::{
    Author, FleetStore,
    testing::{TestGroup, propose, raise_level_to},
};

use super::*;

fn accept(store: &FleetStore, kind: Kind) {
    propose(store, kind, &Author::caller("agent")).unwrap();
}

fn register(store: &FleetStore, gpus: usize) {
    let mut request = RegisterNodeRequest {
        node_id: "n".to_owned(),
        gpus: vec![GpuInfo::default(); gpus],
        metadata: Some(NodeMetadata::default()),
        ..RegisterNodeRequest::default()
    };
    keep_earlier_count(store.view().fleet.node(&request.node_id).map(|node| &**node), &mut request);
    accept(
        store,
        Kind::RegisterNode(RegisterNode { request: Some(request), ..Default::default() }),
    );
}

fn latch(store: &FleetStore, rule: &str) {
    let node_incarnation = store.view().fleet.node("n").unwrap().incarnation;
    let verdict = RecordVerdict {
        node_id: "n".to_owned(),
        verdict: HealthStatus::Unhealthy.into(),
        checks: HealthStatus::Unhealthy.into(),
        rule: rule.to_owned(),
        node_incarnation,
        ..RecordVerdict::default()
    };
    accept(store, Kind::RecordVerdict(verdict));
}

fn results(report: &DriverReport) -> Vec<HealthCheckResult> {
    let status = HealthStatus::Healthy.into();
    vec![HealthCheckResult { status, details: report.details(), ..HealthCheckResult::default() }]
}

/// Evaluates a failed-driver report `later_ms` from now and returns the resulting check results.
fn evaluated(store: &FleetStore, is_booting: bool, later_ms: u64) -> Vec<(HealthStatus, String)> {
    let reason = "no driver".to_owned();
    let down = DriverDown { reason, is_installed: true, is_booting, expected_gpus: 0 };
    let (fleet, mut results) = (store.view().fleet, results(&DriverReport::Down(down)));
    let now = LogTime::from_ms(store.log_time_ms() + later_ms);
    evaluate(&fleet, fleet.node("n").unwrap(), &mut results, now);
    results.into_iter().map(|result| (result.status(), result.message)).collect()
}

#[tokio::test(flavor = "current_thread")]
async fn gpu_driver_failure_marks_a_node_unhealthy_only_if_the_node_had_gpus() {
    let group = TestGroup::new();
    let (store, _) = group.leading(1);
    register(&store, 0);
    assert_eq!(evaluated(&store, false, 0)[0].0, HealthStatus::Healthy);
    for gpus in [8, 0, 0] {
        register(&store, gpus);
    }
    let message = "0 of 8 expected GPUs found: no driver".to_owned();
    assert_eq!(evaluated(&store, false, 0), [(HealthStatus::Unhealthy, message)]);
    assert_eq!(evaluated(&store, true, 0)[0].0, HealthStatus::Degraded);
}

#[tokio::test(flavor = "current_thread")]
async fn gpu_driver_failure_marks_a_node_unhealthy_only_after_the_grace_period_below_level_2() {
    let group = TestGroup::at_level(1);
    let (store, _) = group.leading(1);
    register(&store, 8);
    latch(&store, GPU_DRIVER_CHECK);
    assert_eq!(evaluated(&store, false, 590_000), []);
    assert_eq!(evaluated(&store, false, 610_000)[0].0, HealthStatus::Unhealthy);
}

#[tokio::test(flavor = "current_thread")]
async fn gpu_driver_recovery_keeps_other_health_failures_and_operator_drains_below_level_2() {
    let drain = |store: &FleetStore| {
        accept(store, Kind::DrainNode(DrainNode { node_id: "n".to_owned(), ..Default::default() }));
    };
    let others: [fn(&FleetStore); 3] =
        [|store| latch(store, "fatal-xid"), drain, |store| register(store, 0)];
    for other in others {
        let group = TestGroup::at_level(1);
        let (store, _) = group.leading(1);
        let recovers =
            || recovery(&store.view().fleet, "n", &results(&DriverReport::Running)).is_some();
        register(&store, 8);
        latch(&store, GPU_DRIVER_CHECK);
        assert!(recovers());
        other(&store);
        assert!(!recovers());
    }
}

#[tokio::test(flavor = "current_thread")]
async fn from_feature_level_2_the_api_leaves_gpu_driver_fault_handling_to_the_state_machine() {
    let group = TestGroup::at_level(1);
    let (store, _) = group.leading(1);
    register(&store, 8);
    latch(&store, GPU_DRIVER_CHECK);
    raise_level_to(&store, navarch_fleet::HIGHEST_LEVEL);
    assert_eq!(evaluated(&store, false, 0)[0].0, HealthStatus::Unhealthy);
    assert_eq!(recovery(&store.view().fleet, "n", &results(&DriverReport::Running)), None);
}
