use std::sync::Arc;

use navarch_proto::{
    api::{GpuInfo, GpuMetrics, HealthStatus, NodeMetrics, RegisterNodeRequest},
    fleet::{
        Autoscaling, DeclareLost, PoolSpec, Reactive, RegisterNode, ScalePool,
        autoscaling::Strategy, proposal::Kind,
    },
};
use navarch_scaling::{Autoscalers, removal_order};
use rstest::rstest;

use super::autoscaler::Autoscaler;
use crate::{
    node::digest::Digest,
    testing::{TestFleet, pool},
};

const UNKNOWN: f64 = f64::NAN;

/// Returns a fleet with a reactive pool that has one node per entry of `utilizations`.
fn fleet(utilizations: &[f64]) -> TestFleet {
    let strategy = Some(Strategy::Reactive(Reactive { scale_up_at: 80.0, scale_down_at: 20.0 }));
    let autoscaling = Some(Autoscaling { strategy });
    let world = TestFleet::new(vec![PoolSpec {
        autoscaling,
        scale_down_cooldown_ms: Some(0),
        ..pool("a", 1, 9)
    }]);
    let target = u32::try_from(utilizations.len()).unwrap();
    world.accept(Kind::ScalePool(ScalePool { pool: "a".to_owned(), target, ..Default::default() }));
    for (number, utilization) in utilizations.iter().enumerate() {
        world.launched(&format!("i{number}"), "a");
        let request = Some(RegisterNodeRequest {
            node_id: format!("m-i{number}"),
            provider: "cloud".to_owned(),
            gpus: vec![GpuInfo::default()],
            ..RegisterNodeRequest::default()
        });
        world.accept(Kind::RegisterNode(RegisterNode { request, ..RegisterNode::default() }));
        world.heartbeat(&format!("m-i{number}"), *utilization);
    }
    world
}

#[rstest]
#[case::all_unknown(&[UNKNOWN; 3], 3)]
#[case::unknown_nodes_may_be_busy(&[UNKNOWN, UNKNOWN, 5.0], 3)]
#[case::idle_even_if_they_are(&[UNKNOWN, 0.0, 0.0, 0.0, 0.0, 0.0], 5)]
#[case::known_nodes_are_busy(&[UNKNOWN, 90.0], 3)]
#[case::unknown_is_no_reason_to_grow(&[UNKNOWN, UNKNOWN, UNKNOWN, 50.0], 4)]
#[tokio::test(flavor = "current_thread")]
async fn pool_shrinks_only_if_it_would_be_underused_even_with_all_unmeasured_nodes_busy(
    #[case] utilizations: &[f64],
    #[case] target: u32,
) {
    let world = fleet(utilizations);
    world.reconcile(&mut Autoscaler::new(
        Arc::clone(&world.metrics),
        Autoscalers::default(),
        Default::default(),
    ));
    let fleet = world.fleet();
    let pool = fleet.pool("a").unwrap();
    assert_eq!(pool.target, target, "{}", pool.reason);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_removes_node_with_unknown_gpu_utilization_last() {
    let world = fleet(&[0.0, 100.0, 40.0]);
    let mut digest = Digest::new(Arc::clone(&world.liveness));
    world.reconcile(&mut digest);
    world.advance(1).await;
    let gpu_metrics = vec![GpuMetrics::default(), GpuMetrics::UNKNOWN];
    let metrics = NodeMetrics { gpu_metrics, ..NodeMetrics::default() };
    world.liveness.record_heartbeat(
        world.node("m-i0").number,
        world.now_ms(),
        Some(&metrics),
        10_000,
    );
    world.reconcile(&mut digest);
    let fleet = world.fleet();
    let order = removal_order(&fleet, "a", 0, |node| world.liveness.last_seen(&fleet, node.number));
    let order: Vec<_> = order.iter().map(|instance| instance.id.as_str()).collect();
    assert_eq!(order, ["i2", "i1", "i0"]);
}

#[rstest]
#[case::busy(100.0, 4)]
#[case::idle(0.0, 3)]
#[tokio::test(flavor = "current_thread")]
async fn scale_down_decision_counts_a_busy_unhealthy_node_as_fully_utilized(
    #[case] utilization: f64,
    #[case] target: u32,
) {
    let world = fleet(&[0.0, 0.0, 0.0, utilization]);
    let mut spec = navarch_proto::fleet::FleetSpec::clone(world.fleet().spec().unwrap());
    spec.pools[0].auto_replace = false;
    let apply = navarch_proto::fleet::ApplyFleetSpec { spec: Some(spec), ..Default::default() };
    world.accept(Kind::ApplyFleetSpec(apply));
    world.report("m-i3", HealthStatus::Unhealthy, HealthStatus::Unknown);
    world.reconcile(&mut Autoscaler::new(
        Arc::clone(&world.metrics),
        Autoscalers::default(),
        Default::default(),
    ));
    let fleet = world.fleet();
    let pool = fleet.pool("a").unwrap();
    assert_eq!(pool.target, target, "{}", pool.reason);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_decision_counts_a_lost_node_as_fully_utilized() {
    let world = fleet(&[0.0, 100.0]);
    world.advance(31).await;
    world.heartbeat("m-i0", 0.0);
    let (node_id, node_revision) = ("m-i1".to_owned(), world.node("m-i1").revision.0);
    world.accept(Kind::DeclareLost(DeclareLost { node_id, node_revision, ..Default::default() }));
    world.reconcile(&mut Autoscaler::new(
        Arc::clone(&world.metrics),
        Autoscalers::default(),
        Default::default(),
    ));
    let fleet = world.fleet();
    let pool = fleet.pool("a").unwrap();
    assert_eq!(pool.target, 2, "{}", pool.reason);
}
