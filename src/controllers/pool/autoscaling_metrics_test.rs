//! Tests of autoscaling on pushed metrics and on heartbeat history.

use std::sync::Arc;

use futures::FutureExt as _;
use navarch_fleet::FleetState;
use navarch_proto::fleet::{
    Autoscaling, Composite, CordonNode, DrainNode, PoolMetricsSpec, PoolSpec, Predictive,
    PrometheusSpec, Queue, Reactive, RecordPoolMetrics, ScalePool, autoscaling::Strategy,
    proposal::Kind,
};
use navarch_scaling::{
    Autoscalers, Needs, Sample,
    metrics_source::{AutoscalerPass, Heartbeats, MetricsQuery, MetricsSource},
};

use super::{autoscaler::Autoscaler, missing_metrics::MissingMetrics};
use crate::{
    alert::sources::ProblemSource as _,
    instance::launch::provisioning_delay::{DEFAULT_DELAY_MS, provisioning_delay_ms},
    node::digest::Digest,
    testing::{TestFleet, pool},
};

fn scaled(strategy: Strategy, min: u32, max: u32) -> PoolSpec {
    PoolSpec { autoscaling: Some(Autoscaling { strategy: Some(strategy) }), ..pool("a", min, max) }
}

fn queue(jobs_per_node: u32) -> PoolSpec {
    PoolSpec { cooldown_ms: 0, ..scaled(Strategy::Queue(Queue { jobs_per_node }), 1, 20) }
}

fn predictive(lookback_window: u32) -> PoolSpec {
    let predictive = Predictive { lookback_window, growth_factor: 1.0, ..Predictive::default() };
    scaled(Strategy::Predictive(Box::new(predictive)), 1, 20)
}

fn report(world: &TestFleet, queue_depth: u32, ttl_ms: u64) {
    world.accept(Kind::RecordPoolMetrics(RecordPoolMetrics {
        pool: "a".to_owned(),
        queue_depth: Some(queue_depth),
        ttl_ms,
        ..RecordPoolMetrics::default()
    }));
}

/// Runs the autoscaler once and returns the pool's target size and the reason for it.
fn pass(world: &TestFleet) -> (u32, String) {
    world.reconcile(&mut Autoscaler::new(
        Arc::clone(&world.metrics),
        Autoscalers::default(),
        Default::default(),
    ));
    let fleet = world.fleet();
    let pool = fleet.pool("a").unwrap();
    (pool.target, pool.reason.to_string())
}

#[tokio::test(flavor = "current_thread")]
async fn queue_autoscaler_sizes_the_pool_by_the_queue_depth_that_a_client_pushes() {
    let mut world = TestFleet::new(vec![queue(10)]);
    let silent = "no recent queue depth data (pushed: no value was pushed for this metric, or the last pushed value has expired): holding 1";
    assert_eq!(pass(&world), (1, silent.to_owned()));
    report(&world, 70, 0);
    world.advance(12).await;
    let busy = "queue depth 70 (pushed 12 s ago): 7 nodes at 10 jobs per node: 1 to 7";
    assert_eq!(pass(&world), (7, busy.to_owned()));
    world.new_session();
    report(&world, 0, 60_000);
    world.new_session();
    let idle = "queue depth 0 (pushed 0 s ago): 0 nodes at 10 jobs per node: 7 to 1, limited to the minimum 1";
    assert_eq!(pass(&world), (1, idle.to_owned()), "pushed metrics must survive a leader change");
    report(&world, 55, 60_000);
    assert_eq!(pass(&world).0, 6);
    world.advance(60).await;
    let silent = "no recent queue depth data (pushed: no value was pushed for this metric, or the last pushed value has expired): holding 6";
    assert_eq!(pass(&world), (6, silent.to_owned()), "missing data must not be treated as zero");
    let events = world.events("pool-decided").len();
    world.advance(30).await;
    assert_eq!(pass(&world).0, 6);
    assert_eq!(world.events("pool-decided").len(), events, "the decision must be logged only once");
}

/// Returns a fleet whose pool `a` has `count` running instances.
fn running(spec: PoolSpec, count: u32) -> TestFleet {
    let world = TestFleet::new(vec![spec]);
    for number in 1..=count {
        world.running(&format!("i{number}"), "a");
    }
    world
}

fn query_metrics(
    heartbeats: &Heartbeats,
    fleet: &FleetState,
    now_ms: u64,
) -> (Option<f64>, Vec<Sample>) {
    let pool = fleet.pool_spec("a").unwrap();
    let needs = Needs { utilization: true, history: true, ..Needs::default() };
    let question = MetricsQuery { fleet, pool, needs, now_ms };
    let values = heartbeats.figures(question).now_or_never().unwrap();
    let utilization = match values.utilization {
        navarch_scaling::metrics_source::MetricValue::Known(reading) => Some(reading.value),
        _ => None,
    };
    (utilization, values.history)
}

fn percents(samples: &[Sample]) -> Vec<f64> {
    samples.iter().map(|sample| sample.utilization).collect()
}

/// With per-node samples, a pool with one busy and one idle node would appear to have oscillating
/// load.
#[tokio::test(flavor = "current_thread")]
async fn each_utilization_sample_is_the_mean_over_the_nodes_of_the_pool_at_one_time() {
    let world = running(predictive(4), 4);
    world.register("standalone", "z1", Some("a"));
    let heartbeats = Heartbeats::new(Arc::clone(&world.liveness));
    assert_eq!(query_metrics(&heartbeats, &world.fleet(), world.now_ms()), (None, vec![]));
    let mut seen = (None, vec![]);
    for round in 0..3_u32 {
        for (node, base) in [("m-i1", 100.0), ("m-i2", 0.0), ("standalone", 100.0)] {
            let percent = if base > 50.0 { base - f64::from(round) * 10.0 } else { base };
            world.heartbeat(node, percent);
        }
        seen = query_metrics(&heartbeats, &world.fleet(), world.now_ms());
        world.advance(30).await;
    }
    assert_eq!(seen.0, Some(40.0));
    assert_eq!(percents(&seen.1), [50.0, 45.0, 40.0]);
    let moments: Vec<u64> = seen.1.windows(2).map(|two| two[1].at_ms - two[0].at_ms).collect();
    assert_eq!(moments, [30_000; 2]);
    world.accept(Kind::CordonNode(CordonNode {
        node_id: "m-i1".to_owned(),
        ..CordonNode::default()
    }));
    world.heartbeat("m-i1", 90.0);
    world.heartbeat("m-i2", 10.0);
    world.accept(Kind::DrainNode(DrainNode { node_id: "m-i2".to_owned(), ..DrainNode::default() }));
    let (utilization, _) = query_metrics(&heartbeats, &world.fleet(), world.now_ms());
    assert_eq!(
        utilization,
        Some(90.0),
        "cordoned nodes count toward utilization; draining nodes do not"
    );
}

/// Without utilization history on followers, a predictive pool would use its fallback strategy for
/// minutes after each failover.
#[tokio::test(flavor = "current_thread")]
async fn follower_builds_utilization_history_from_replicated_heartbeat_batches() {
    let world = running(predictive(3), 1);
    let follower = Heartbeats::new(Arc::default());
    for percent in [50.0, 60.0, 70.0] {
        world.heartbeat("m-i1", percent);
        world.reconcile(&mut Digest::new(Arc::clone(&world.liveness)));
        let fleet = &world.fleet();
        let pools = &[fleet.pool_spec("a").unwrap()];
        follower.follow(AutoscalerPass { fleet, pools, now_ms: fleet.log_time_ms() });
        world.advance(30).await;
    }
    let (utilization, history) = query_metrics(&follower, &world.fleet(), world.now_ms());
    assert_eq!(utilization, Some(70.0), "utilization must come from the last digest");
    assert_eq!(percents(&history), [50.0, 60.0, 70.0, 70.0]);
}

#[tokio::test(flavor = "current_thread")]
async fn predictive_autoscaler_forecasts_as_far_ahead_as_the_pool_takes_to_provision_a_node() {
    let world = TestFleet::new(vec![predictive(3)]);
    assert_eq!(provisioning_delay_ms(&world.fleet(), "a"), DEFAULT_DELAY_MS);
    world.order("i1", "a");
    world.advance(90).await;
    world.accept(Kind::RecordPurchase(navarch_proto::fleet::RecordPurchase {
        instance_id: "i1".to_owned(),
        provider_ref: "m-i1".to_owned(),
        ..navarch_proto::fleet::RecordPurchase::default()
    }));
    world.advance(30).await;
    world.register("m-i1", "z1", None);
    assert_eq!(provisioning_delay_ms(&world.fleet(), "a"), 120_000);
    for number in 2..=3 {
        world.running(&format!("i{number}"), "a");
    }
    assert_eq!(
        provisioning_delay_ms(&world.fleet(), "a"),
        0,
        "the delay is the median of recent launches"
    );
    world.order("i4", "a");
    assert_eq!(
        provisioning_delay_ms(&world.fleet(), "a"),
        0,
        "instances that are not ready must not count"
    );

    let world = running(predictive(3), 1);
    let mut seen = Vec::new();
    for percent in [50.0, 64.0, 78.0] {
        world.heartbeat("m-i1", percent);
        seen.push(pass(&world));
        world.advance(30).await;
    }
    assert_eq!(
        seen[1],
        (1, "fewer utilization samples than the 3 needed for a forecast: holding 1".to_owned())
    );
    assert_eq!(seen[2].0, 1, "with zero provisioning delay the target must not change");
    assert!(
        seen[2].1.contains("changing by +28.00 per minute, is forecast to be 78.0 % in 0 s"),
        "{}",
        seen[2].1
    );
}

#[tokio::test(flavor = "current_thread")]
async fn pool_whose_metrics_are_missing_is_a_problem_unless_it_has_nothing_to_measure() {
    let problems = |world: &TestFleet| {
        pass(world);
        let all = MissingMetrics(Autoscalers::default()).problems(&world.fleet(), world.now_ms());
        Vec::from_iter(all.into_iter().map(|one| one.key))
    };
    let world = TestFleet::new(vec![queue(10)]);
    report(&world, 70, 60_000);
    assert_eq!(problems(&world), [""; 0]);
    world.advance(60).await;
    assert_eq!(problems(&world), ["no-metrics/a"]);
    assert_eq!(problems(&TestFleet::new(vec![predictive(3)])), [""; 0]);
    let prometheus = PrometheusSpec { utilization_query: "load".to_owned(), ..Default::default() };
    let metrics =
        Some(PoolMetricsSpec { prometheus: Some(prometheus), order: vec!["pushed".into()] });
    let empty = TestFleet::new(vec![PoolSpec { metrics, ..predictive(3) }]);
    assert_eq!(problems(&empty), ["no-metrics/a"], "nothing else would grow the pool");
}

#[tokio::test(flavor = "current_thread")]
async fn reactive_pool_keeps_its_last_machine_unless_a_pushed_utilization_is_zero() {
    let reactive = Strategy::Reactive(Reactive { scale_up_at: 80.0, scale_down_at: 20.0 });
    let world = TestFleet::new(vec![PoolSpec { cooldown_ms: 0, ..scaled(reactive, 0, 4) }]);
    world.accept(Kind::ScalePool(ScalePool { pool: "a".into(), target: 1, ..Default::default() }));
    world.running("i1", "a");
    for utilization in [12.5, 0.0] {
        world.advance(5).await;
        world.heartbeat("m-i1", utilization);
        let (target, reason) = pass(&world);
        assert!(target == 1 && reason.contains("the last machine stays"), "{reason}");
    }
    let (pool, utilization) = ("a".to_owned(), Some(0.0));
    world.accept(Kind::RecordPoolMetrics(RecordPoolMetrics {
        pool,
        utilization,
        ..Default::default()
    }));
    assert_eq!(pass(&world).0, 0);
}

#[tokio::test(flavor = "current_thread")]
async fn composite_records_its_decision_when_a_member_gains_or_loses_data_at_the_same_target() {
    let member = |strategy| Autoscaling { strategy: Some(strategy) };
    let autoscalers = vec![
        member(Strategy::Scheduled(Box::default())),
        member(Strategy::Queue(Queue { jobs_per_node: 10 })),
    ];
    let composite = Strategy::Composite(Composite { mode: "max".to_owned(), autoscalers });
    let world = TestFleet::new(vec![scaled(composite, 1, 20)]);
    let lacks_data = |world: &TestFleet| {
        let (target, reason) = pass(world);
        assert_eq!(target, 1, "{reason}");
        reason.contains("no recent queue depth data")
    };
    assert!(lacks_data(&world));
    report(&world, 10, 60_000);
    assert!(!lacks_data(&world));
    world.advance(60).await;
    assert!(lacks_data(&world));
    assert!(lacks_data(&world));
    assert_eq!(world.events("pool-decided").len(), 3);
}
