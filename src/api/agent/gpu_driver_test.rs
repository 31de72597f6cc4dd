use navarch_agent_protocol::driver_report::DriverDown;
use navarch_proto::{
    api::{GpuInfo, NodeMetadata},
    fleet::{RegisterNode, proposal::Kind},
};
use navarch_store::{
    Author, FleetStore,
    testing::{TestGroup, propose},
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

fn results(report: &DriverReport) -> Vec<HealthCheckResult> {
    let status = HealthStatus::Healthy.into();
    vec![HealthCheckResult { status, details: report.details(), ..HealthCheckResult::default() }]
}

/// Evaluates a failed-driver report and returns the resulting check results.
fn evaluated(store: &FleetStore, is_booting: bool) -> Vec<(HealthStatus, String)> {
    let reason = "no driver".to_owned();
    let down = DriverDown { reason, is_installed: true, is_booting, expected_gpus: 0 };
    let (fleet, mut results) = (store.view().fleet, results(&DriverReport::Down(down)));
    evaluate(&fleet, fleet.node("n").unwrap(), &mut results);
    results.into_iter().map(|result| (result.status(), result.message)).collect()
}

#[tokio::test(flavor = "current_thread")]
async fn gpu_driver_failure_marks_a_node_unhealthy_only_if_the_node_had_gpus() {
    let group = TestGroup::new();
    let (store, _) = group.leading(1);
    register(&store, 0);
    assert_eq!(evaluated(&store, false)[0].0, HealthStatus::Healthy);
    for gpus in [8, 0, 0] {
        register(&store, gpus);
    }
    let message = "0 of 8 expected GPUs found: no driver".to_owned();
    assert_eq!(evaluated(&store, false), [(HealthStatus::Unhealthy, message)]);
    assert_eq!(evaluated(&store, true)[0].0, HealthStatus::Degraded);
}
