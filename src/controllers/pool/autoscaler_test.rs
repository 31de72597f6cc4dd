use futures::FutureExt as _;
use navarch_fleet::ENVELOPE_FORMAT;
use navarch_proto::{
    api::HealthStatus,
    fleet::{
        Autoscaling, DeclareLost, Envelope, Proposal, Reactive, RecordPoolMetrics,
        RecordTermination, ScalePool, Scheduled, TerminateInstance, Window, autoscaling::Strategy,
    },
};
use prost::Message as _;

use super::*;
use crate::{
    node::digest::Digest,
    testing::{TestFleet, pool, words},
};

fn reactive(scale_up_at: f64, scale_down_at: f64) -> Option<Autoscaling> {
    let reactive = Reactive { scale_up_at, scale_down_at };
    Some(Autoscaling { strategy: Some(Strategy::Reactive(reactive)) })
}

fn scaled(min: u32, max: u32) -> PoolSpec {
    PoolSpec { autoscaling: reactive(80.0, 20.0), ..pool("a", min, max) }
}

/// Returns a pool that shrinks as soon as its load falls.
fn impatient() -> PoolSpec {
    PoolSpec { scale_down_cooldown_ms: Some(0), ..scaled(1, 6) }
}

fn scale(world: &TestFleet, target: u32, hold_until_ms: u64) {
    world.accept(Kind::ScalePool(ScalePool {
        pool: "a".to_owned(),
        target,
        hold_until_ms,
        ..Default::default()
    }));
}

fn autoscaler(world: &TestFleet) -> Autoscaler {
    Autoscaler::new(Arc::clone(&world.metrics), Autoscalers::default(), Default::default())
}

/// Returns the proposals that one run of the autoscaler would make. The test's metrics sources
/// respond immediately.
fn steps(world: &TestFleet) -> Vec<Kind> {
    let (fleet, now_ms) = (world.fleet(), world.now_ms());
    let autoscaler = autoscaler(world);
    let gathered = autoscaler
        .gather(&fleet, now_ms)
        .now_or_never()
        .expect("a metrics source did not respond immediately");
    plan(
        &fleet,
        &gathered,
        &Autoscalers::default(),
        &world.schedulers(),
        &mut Serving::new(),
        LogTime::from_ms(now_ms).into(),
    )
}

/// Returns the planned steps that change a pool's target.
fn planned(world: &TestFleet) -> Vec<String> {
    let fleet = world.fleet();
    let changes = |step: &Kind| match step {
        Kind::SetPoolTarget(step) => {
            fleet.pool(&step.pool).is_none_or(|pool| pool.target != step.target)
        }
        _ => true,
    };
    let steps: Vec<_> = steps(world).into_iter().filter(changes).collect();
    words(&steps)
}

#[tokio::test(flavor = "current_thread")]
async fn each_new_autoscaler_decision_is_recorded_once_with_its_inputs() {
    let world = running(scaled(1, 4), 3, 90.0);
    let last = |world: &TestFleet| {
        let fleet = world.fleet();
        let last = fleet.pool("a").unwrap().decision.clone().unwrap();
        let inputs = last.inputs.clone().unwrap();
        (last.cause.clone(), last.target, inputs.size, inputs.utilization)
    };
    assert_eq!(pass(&world), 1);
    assert_eq!(last(&world), ("demand".to_owned(), 4, 3, Some(90.0)));
    world.running("i4", "a");
    heartbeat(&world, 4, 10.0);
    assert_eq!(pass(&world), 1, "the cooldown blocks the scale-down");
    assert_eq!(last(&world).0, "cooldown");
    assert_eq!(pass(&world), 0, "the decision must be recorded only once");
    heartbeat(&world, 4, 95.0);
    assert_eq!(pass(&world), 1);
    assert_eq!(last(&world).0, "at-limit");
    assert_eq!(world.events("pool-decided").len(), 3);
}

#[tokio::test(flavor = "current_thread")]
async fn paused_pool_is_neither_scaled_nor_repaired() {
    use navarch_proto::fleet::PausePool;

    use crate::{instance::launch::provisioner::Provisioner, pool::scale_down::ScaleDown};

    let world = running(scaled(1, 6), 3, 99.0);
    world.report("m-i1", HealthStatus::Unhealthy, HealthStatus::Unhealthy);
    world.report("m-i1", HealthStatus::Unhealthy, HealthStatus::Unhealthy);
    let pause = |paused| {
        let reason = "maintenance".to_owned();
        Kind::PausePool(PausePool { pool: "a".to_owned(), paused, reason, ..PausePool::default() })
    };
    world.accept(pause(true));
    scale(&world, 4, 0);
    let occupancy = |world: &TestFleet| world.fleet().pool_counts("a").occupancy();
    world.reconcile(&mut Provisioner::new(Arc::clone(&world.providers), Default::default()));
    world.reconcile(&mut world.operations());
    assert_eq!(pass(&world), 0);
    assert_eq!(occupancy(&world), 3, "nothing may be launched");
    scale(&world, 1, 0);
    world.reconcile(&mut ScaleDown::new(Arc::clone(&world.liveness), Default::default()));
    world.reconcile(&mut world.operations());
    assert_eq!(world.node("m-i2").scheduling_state.to_string(), "active");
    world.accept(pause(false));
    scale(&world, 4, 0);
    world.reconcile(&mut Provisioner::new(Arc::clone(&world.providers), Default::default()));
    assert_eq!(occupancy(&world), 4);
    assert_eq!(world.events("pool-pause").len() + world.events("pool-resume").len(), 2);
}

#[tokio::test(flavor = "current_thread")]
async fn open_circuit_breaker_blocks_scale_up_that_would_compensate_for_unhealthy_nodes() {
    use navarch_proto::fleet::{BreakerScope, RecordBreaker};

    let world = running(PoolSpec { auto_replace: false, ..scaled(3, 6) }, 3, 50.0);
    for node in ["m-i1", "m-i2", "m-i3"] {
        world.report(node, HealthStatus::Unhealthy, HealthStatus::Unhealthy);
        world.report(node, HealthStatus::Unhealthy, HealthStatus::Unhealthy);
    }
    let breaker = |open| {
        let revision = world.fleet().breakers().next().map_or(0, |(_, one)| one.revision.0);
        world.accept(Kind::RecordBreaker(RecordBreaker {
            scope: BreakerScope::Pool.into(),
            name: "a".to_owned(),
            open,
            reason: "3 of 3".to_owned(),
            breaker_revision: revision,
            ..RecordBreaker::default()
        }));
    };
    breaker(true);
    assert_eq!(planned(&world), [""; 0]);
    breaker(false);
    assert_eq!(planned(&world).len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn nodes_still_marked_unhealthy_do_not_count_as_capacity() {
    let world = running(PoolSpec { auto_replace: false, ..scaled(3, 6) }, 3, 50.0);
    for status in [HealthStatus::Unhealthy, HealthStatus::Unhealthy, HealthStatus::Healthy] {
        world.report("m-i1", HealthStatus::Healthy, status);
    }
    assert_eq!(planned(&world), ["target a 4"]);
}

#[tokio::test(flavor = "current_thread")]
async fn autoscaler_does_not_compensate_for_a_node_that_an_operator_is_replacing() {
    let world = running(scaled(3, 6), 3, 50.0);
    world.report("m-i1", HealthStatus::Unhealthy, HealthStatus::Unknown);
    world.accept(Kind::CreateOperation(navarch_proto::fleet::CreateOperation {
        node_id: "m-i1".to_owned(),
        cause: "operator".to_owned(),
        action: "replace".to_owned(),
        ..Default::default()
    }));
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn autoscaler_does_not_compensate_for_a_node_that_a_spare_is_about_to_cover() {
    use navarch_proto::fleet::DrainNode;

    use crate::pool::spares::Spares;

    let world = running(PoolSpec { spares: 1, ..scaled(2, 6) }, 2, 50.0);
    world.running("i3", "a");
    heartbeat(&world, 3, 50.0);
    world.reconcile(&mut Spares::new(Arc::clone(&world.liveness), Schedulers::default()));
    assert_eq!(world.fleet().ready_spares("a").count(), 1);
    let nodes = ["m-i1", "m-i2", "m-i3"].into_iter();
    let active = nodes.filter(|node| world.node(node).spare_since.is_none());
    for (node, expected) in active.zip([vec![], vec!["target a 3"]]) {
        world.accept(Kind::DrainNode(DrainNode { node_id: node.to_owned(), ..Default::default() }));
        assert_eq!(planned(&world), expected, "{node}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn pool_shrinks_only_to_its_highest_need_since_the_demand_fell() {
    let strategy = Some(Strategy::Queue(navarch_proto::fleet::Queue { jobs_per_node: 1 }));
    let world = running(
        PoolSpec { autoscaling: Some(Autoscaling { strategy }), ..pool("a", 0, 9) },
        8,
        50.0,
    );
    // Each pass has a new controller, as after a change of the leader.
    let depths = [2, 2, 2, 2, 8, 1, 5, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1];
    let mut targets = Vec::new();
    for depth in depths {
        let (pool, queue_depth) = ("a".to_owned(), Some(depth));
        let metrics = RecordPoolMetrics {
            pool,
            queue_depth,
            ttl_ms: 120_000,
            ..RecordPoolMetrics::default()
        };
        world.accept(Kind::RecordPoolMetrics(metrics));
        pass(&world);
        targets.push(world.fleet().pool("a").unwrap().target);
        world.advance(60).await;
    }
    assert_eq!(targets, [8, 8, 8, 8, 8, 8, 8, 8, 8, 8, 5, 5, 5, 5, 5, 5, 1]);
}

#[tokio::test(flavor = "current_thread")]
async fn empty_pool_that_follows_its_utilization_gets_one_machine_unless_it_is_held() {
    let world = TestFleet::new(vec![scaled(0, 4)]);
    assert_eq!(planned(&world), ["target a 1"]);
    scale(&world, 0, world.now_ms() + 60_000);
    assert_eq!(planned(&world), [""; 0]);
}

fn pass(world: &TestFleet) -> u32 {
    world.reconcile(&mut autoscaler(world)).steps
}

/// Returns a fleet whose pool has a target of `count` and as many running instances at
/// `utilization`.
fn running(spec: PoolSpec, count: u32, utilization: f64) -> TestFleet {
    let world = TestFleet::new(vec![spec]);
    scale(&world, count, 0);
    for number in 1..=count {
        world.running(&format!("i{number}"), "a");
    }
    heartbeat(&world, count, utilization);
    world
}

fn heartbeat(world: &TestFleet, count: u32, utilization: f64) {
    for number in 1..=count {
        world.heartbeat(&format!("m-i{number}"), utilization);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn pool_target_size_changes_only_when_utilization_is_outside_the_thresholds() {
    for (utilization, expected) in
        [(90.0, vec!["target a 4"]), (80.0, vec![]), (20.0, vec![]), (10.0, vec!["target a 2"])]
    {
        let world = running(impatient(), 3, utilization);
        assert_eq!(planned(&world), expected, "{utilization} %");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn last_utilization_of_a_vanished_machine_is_no_load() {
    let world = running(scaled(1, 6), 3, 50.0);
    world.heartbeat("m-i2", 100.0);
    world.heartbeat("m-i3", 100.0);
    world.advance(20).await;
    // The work of the third machine has moved to the first.
    world.heartbeat("m-i1", 60.0);
    world.heartbeat("m-i2", 95.0);
    assert_eq!(planned(&world), [""; 0]);
    world.heartbeat("m-i3", 100.0);
    assert_eq!(planned(&world), ["target a 4"]);
}

#[tokio::test(flavor = "current_thread")]
async fn autoscaler_does_not_scale_again_until_the_cooldown_ends() {
    let world = running(scaled(1, 6), 3, 90.0);
    assert_eq!(pass(&world), 1);
    world.running("i4", "a");
    world.advance(299).await;
    heartbeat(&world, 4, 90.0);
    assert_eq!(planned(&world), [""; 0]);
    world.advance(1).await;
    assert_eq!(planned(&world), ["target a 5"]);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_up_and_scale_down_have_separate_cooldowns() {
    let patient = PoolSpec {
        scale_up_cooldown_ms: Some(0),
        scale_down_cooldown_ms: Some(900_000),
        ..scaled(1, 6)
    };
    let mut world = running(patient, 3, 90.0);
    assert_eq!(pass(&world), 1);
    world.running("i4", "a");
    world.advance(1).await;
    heartbeat(&world, 4, 90.0);
    assert_eq!(planned(&world), ["target a 5"], "scale-up has no cooldown");
    pass(&world);
    world.running("i5", "a");
    heartbeat(&world, 5, 10.0);
    pass(&world);
    world.new_session();
    world.advance(899).await;
    heartbeat(&world, 5, 10.0);
    pass(&world);
    assert_eq!(world.fleet().pool("a").unwrap().target, 5, "the scale-down cooldown has not ended");
    world.advance(1).await;
    heartbeat(&world, 5, 10.0);
    assert_eq!(planned(&world), ["target a 4"]);
}

#[tokio::test(flavor = "current_thread")]
async fn scaling_cooldown_and_operator_suspension_of_autoscaling_survive_leader_change() {
    let mut world = running(scaled(1, 6), 3, 90.0);
    pass(&world);
    world.running("i4", "a");
    world.advance(200).await;
    world.new_session();
    world.advance(99).await;
    heartbeat(&world, 4, 90.0);
    assert_eq!(planned(&world), [""; 0]);
    world.advance(1).await;
    assert_eq!(planned(&world), ["target a 5"]);
    scale(&world, 4, world.now_ms() + 60_000);
    world.new_session();
    world.advance(59).await;
    heartbeat(&world, 4, 90.0);
    assert_eq!(planned(&world), [""; 0]);
    world.advance(1).await;
    assert_eq!(planned(&world), ["target a 5"]);
}

#[tokio::test(flavor = "current_thread")]
async fn autoscaler_keeps_target_size_when_utilization_data_is_missing() {
    let world = running(impatient(), 3, 10.0);
    world.advance(15).await;
    assert_eq!(planned(&world), ["target a 2"], "utilization is fresh until a heartbeat is late");
    world.advance(1).await;
    assert_eq!(planned(&world), [""; 0], "the target must not change");
    assert_eq!(pass(&world), 1, "the missing data must be recorded");
    assert_eq!(
        &*world.fleet().pool("a").unwrap().reason,
        "no recent utilization data (pushed: no value was pushed for this metric, or the last pushed value has expired; heartbeats: no node in service has \
         reported utilization recently): holding 3"
    );
    world.advance(30).await;
    assert_eq!(steps(&world), [], "each reason must be recorded only once");
    heartbeat(&world, 3, 50.0);
    assert_eq!(pass(&world), 1, "fresh data must replace the no-data decision");
    assert_eq!(
        &*world.fleet().pool("a").unwrap().reason,
        "utilization 50.0 % (heartbeats 0 s ago) is within 20 to 80 %: stay at 3"
    );
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_autoscales_on_utilization_from_replicated_heartbeats() {
    let mut world = running(scaled(1, 6), 3, 90.0);
    world.reconcile(&mut Digest::new(Arc::clone(&world.liveness)));
    world.new_session();
    assert_eq!(planned(&world), ["target a 4"]);
}

#[tokio::test(flavor = "current_thread")]
async fn terminated_instances_do_not_count_as_capacity() {
    let spec = PoolSpec { auto_replace: false, ..scaled(3, 6) };
    let world = running(spec, 3, 50.0);
    world.register("standalone", "z1", Some("a"));
    assert_eq!(planned(&world), [""; 0]);
    let instance_id = "i1".to_owned();
    world.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: instance_id.clone(),
        ..TerminateInstance::default()
    }));
    world.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
    let fleet = world.fleet();
    let (spec, pool) = (fleet.pool_spec("a").unwrap(), fleet.pool("a").unwrap());
    let unavailable =
        unavailable(&fleet, &world.liveness, world.now_ms()).get("a").copied().unwrap_or_default();
    let view = view(&fleet, spec, pool, ResolvedMetrics::default(), unavailable);
    assert_eq!((view.healthy, view.size, view.booting), (2, 2, 0));
}

#[tokio::test(flavor = "current_thread")]
async fn autoscaler_does_not_compensate_for_a_lost_node_whose_operation_is_not_planned_yet() {
    let world = running(scaled(3, 6), 3, 50.0);
    let (node_id, node_revision) = ("m-i1".to_owned(), world.node("m-i1").revision.0);
    let lost = Kind::DeclareLost(DeclareLost { node_id, node_revision, ..Default::default() });
    let envelope = Envelope {
        format: ENVELOPE_FORMAT,
        log_time_ms: world.now_ms(),
        proposal: Some(Proposal { kind: Some(lost) }),
        ..Default::default()
    };
    let mut fleet = FleetState::clone(&world.fleet());
    fleet.apply(1_000, &envelope.encode_to_vec()).unwrap();
    assert!(fleet.node("m-i1").is_some_and(|node| node.is_lost() && node.operation().is_none()));
    assert_eq!(unavailable(&fleet, &world.liveness, world.now_ms())["a"].to_be_replaced, 1);
}

#[tokio::test(flavor = "current_thread")]
async fn autoscaler_compensates_for_failed_nodes_only_without_auto_replace() {
    for (auto_replace, expected) in [(true, vec![]), (false, vec!["target a 4"])] {
        let spec = PoolSpec { auto_replace, ..scaled(3, 6) };
        let lost = running(spec.clone(), 3, 50.0);
        let (node_id, node_revision) = ("m-i1".to_owned(), lost.node("m-i1").revision.0);
        lost.accept(Kind::DeclareLost(DeclareLost {
            node_id,
            node_revision,
            ..DeclareLost::default()
        }));
        assert_eq!(planned(&lost), expected, "lost");
        let unhealthy = running(spec, 3, 50.0);
        for _ in 0..2 {
            unhealthy.report("m-i1", HealthStatus::Unhealthy, HealthStatus::Unknown);
        }
        assert_eq!(planned(&unhealthy), expected, "unhealthy");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn scheduled_target_size_is_clamped_to_pool_limits() {
    let window =
        Window { start_hour: 0, end_hour: 24, min_nodes: 9, max_nodes: 9, ..Window::default() };
    let scheduled = Scheduled { schedule: vec![window], ..Scheduled::default() };
    let autoscaling =
        Some(Autoscaling { strategy: Some(Strategy::Scheduled(Box::new(scheduled))) });
    let world = TestFleet::new(vec![PoolSpec { autoscaling, ..pool("a", 1, 6) }]);
    assert_eq!(planned(&world), ["target a 6"]);
    assert_eq!(pass(&world), 1);
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn schedule_follows_the_calendar_while_the_fleets_time_is_ahead_and_a_hold_keeps_its_length()
{
    const HOUR_MS: u64 = 3_600_000;
    let hour = u32::try_from(TestFleet::new(Vec::new()).now_ms() / HOUR_MS % 24).unwrap();
    let window = Window {
        start_hour: hour,
        end_hour: hour + 1,
        min_nodes: 5,
        max_nodes: 5,
        ..Window::default()
    };
    let scheduled = Scheduled { schedule: vec![window], ..Scheduled::default() };
    let autoscaling =
        Some(Autoscaling { strategy: Some(Strategy::Scheduled(Box::new(scheduled))) });
    let world = TestFleet::new(vec![PoolSpec { autoscaling, ..pool("a", 1, 6) }]);
    let target = |passed_ms: u64, ahead_ms: u64| {
        let fleet = LogTime::from_ms(world.now_ms() + passed_ms);
        let now = Now { fleet, calendar: LogTime::from_ms(fleet.as_ms() - ahead_ms) };
        let (autoscalers, schedulers) = (Autoscalers::default(), Schedulers::default());
        words(&plan(
            &world.fleet(),
            &Gathered::default(),
            &autoscalers,
            &schedulers,
            &mut Serving::new(),
            now,
        ))
    };
    assert_eq!(target(0, 0), ["target a 5"]);
    scale(&world, 3, world.now_ms() + HOUR_MS);
    assert_eq!(target(HOUR_MS, 8 * HOUR_MS), ["target a 1"]);
    assert_eq!(target(8 * HOUR_MS, 8 * HOUR_MS), ["target a 5"]);
}

#[tokio::test(flavor = "current_thread")]
async fn stale_autoscaler_decision_does_not_override_a_target_size_set_by_an_operator() {
    let world = running(scaled(1, 6), 3, 90.0);
    let stale = steps(&world);
    scale(&world, 5, 0);
    let mut report = Report::default();
    let carried = world.leader(NAME).apply_steps(stale, &mut report).await;
    assert!(carried.is_continue());
    assert_eq!((report.steps, report.failed, report.overtaken), (0, 0, 1));
    assert_eq!(world.fleet().pool("a").unwrap().target, 5);
}

#[tokio::test(flavor = "current_thread")]
async fn panicking_custom_autoscaler_affects_only_its_pool() {
    use navarch_scaling::Needs;

    struct CustomAutoscaler(&'static str);

    impl navarch_scaling::Autoscaler for CustomAutoscaler {
        fn name(&self) -> &str {
            self.0
        }

        fn needs(&self) -> Needs {
            Needs { utilization: true, history: true, ..Needs::default() }
        }

        fn decide(&self, view: &PoolView) -> Decision {
            assert!(self.0 != "x-breaks", "no luck");
            Decision::demand(view, 3, &format!("{} samples", view.history.len()))
        }
    }

    let world = TestFleet::new(vec![scaled(1, 4), pool("b", 1, 4)]);
    world.running("i1", "b");
    world.heartbeat("m-i1", 50.0);
    let custom = |name| Arc::new(CustomAutoscaler(name)) as Arc<dyn navarch_scaling::Autoscaler>;
    let custom = [("a".to_owned(), custom("x-breaks")), ("b".to_owned(), custom("x-three"))];
    let autoscalers = Autoscalers::new(custom.into()).unwrap();
    let mut autoscaler =
        Autoscaler::new(Arc::clone(&world.metrics), autoscalers, Default::default());
    let report = world.reconcile(&mut autoscaler);
    assert_eq!((report.steps, report.failed), (2, 0));
    let fleet = world.fleet();
    let target_and_reason = |name| {
        let pool = fleet.pool(name).unwrap();
        (pool.target, pool.reason.to_string())
    };
    assert_eq!(
        target_and_reason("a"),
        (1, "x-breaks: the custom autoscaler panicked: no luck: holding 1".to_owned())
    );
    assert_eq!(
        target_and_reason("b"),
        (3, "x-three: 1 samples: 1 to 3".to_owned()),
        "the metrics that the autoscaler needs must be gathered"
    );
    assert_eq!(world.reconcile(&mut autoscaler).steps, 1, "a panic must be recorded only once");
}
