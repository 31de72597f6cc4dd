//! Tests that orphan cleanup never terminates a machine that has a record or may be running a job.

use navarch_fleet::{InstanceState, SchedulingState};
use navarch_proto::fleet::{
    ApplyFleetSpec, BreakerScope, CordonNode, DrainNode, PausePool, RecordBreaker, RecordOrphan,
    RecordPurchase, RecordTermination, RejectionCode, TerminateInstance,
};

use super::{
    tests::{MINE, finish_drain, listed, orphans, run_operations, sweep, terminating},
    *,
};
use crate::testing::{TestFleet, pool, pool_provider, spec};

const OURS: (&str, &str) = (labels::CLUSTER, MINE);

/// Makes both providers list `machines`, as if they shared one cloud account.
fn list_at_both(world: &TestFleet, machines: &[Machine]) {
    world.clouds.values().for_each(|cloud| cloud.list_from_now(machines.to_vec()));
}

fn state(world: &TestFleet, node_id: &str) -> String {
    world.node(node_id).scheduling_state.to_string()
}

#[tokio::test(flavor = "current_thread")]
async fn machines_of_another_provider_that_shares_the_cloud_account_are_not_orphans() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.running("i1", "a");
    world.running("i2", "a");
    world.launched("i3", "a");
    world.order("i4", "a");
    list_at_both(
        &world,
        &[
            listed(&world, "m-i1", &[OURS, (labels::INSTANCE, "i1"), (labels::PROVIDER, "cloud")]),
            listed(&world, "m-i2", &[OURS]),
            listed(&world, "m-i3", &[OURS, (labels::INSTANCE, "i3")]),
            listed(&world, "m-i4", &[OURS, (labels::INSTANCE, "i4")]),
            listed(&world, "stray", &[OURS]),
            listed(&world, "labelled", &[OURS, (labels::PROVIDER, "other")]),
            listed(&world, "renamed", &[OURS, (labels::PROVIDER, "removed")]),
        ],
    );
    sweep(&world, &mut orphans(&world), 4).await;
    let mut terminated = terminating(&world);
    terminated.sort();
    assert_eq!(terminated, ["labelled", "renamed", "stray"], "each true orphan, once");
    assert!(world.fleet().instance_by_ref("other", "labelled").is_some());
    assert_eq!(world.events("orphan").len(), 3);
    assert_eq!([state(&world, "m-i1"), state(&world, "m-i2")], ["active"; 2]);
}

#[tokio::test(flavor = "current_thread")]
async fn renaming_a_provider_does_not_terminate_its_machines_as_orphans() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.running("i1", "a");
    let mut renamed = spec(vec![pool("a", 0, 5)]);
    renamed.pools[0].providers = vec![pool_provider("other")];
    let apply = |spec, force| {
        Kind::ApplyFleetSpec(ApplyFleetSpec { spec: Some(spec), force, ..Default::default() })
    };
    let mut without_old = renamed.clone();
    without_old.providers.remove(0);
    world.reject(apply(without_old.clone(), false));
    world.reject(apply(without_old, true));
    world.accept(apply(renamed, false));
    let labels = [OURS, (labels::INSTANCE, "i1"), (labels::PROVIDER, "cloud")];
    list_at_both(&world, &[listed(&world, "m-i1", &labels)]);
    sweep(&world, &mut orphans(&world), 4).await;
    assert_eq!(world.states("a"), [("i1".to_owned(), "running".to_owned())]);
    assert_eq!(world.events("orphan"), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn orphan_machine_of_read_only_provider_is_not_terminated_via_another_provider() {
    let mut spec = spec(vec![pool("a", 0, 5)]);
    spec.providers[1].options.insert("mode".to_owned(), "observe".to_owned());
    let world = TestFleet::with_spec(spec);
    list_at_both(&world, &[listed(&world, "stray", &[OURS, (labels::PROVIDER, "other")])]);
    sweep(&world, &mut orphans(&world), 4).await;
    assert_eq!((terminating(&world).len(), world.events("orphan").len()), (0, 1));
}

#[tokio::test(flavor = "current_thread")]
async fn orphan_is_found_even_if_another_cloud_uses_same_machine_id() {
    let mut spec = spec(vec![pool("a", 0, 5)]);
    spec.providers[1].url = "http://other.example".to_owned();
    let world = TestFleet::with_spec(spec);
    world.running("i1", "a");
    world.clouds["other"].list_from_now(vec![listed(
        &world,
        "m-i1",
        &[OURS, (labels::INSTANCE, "i9")],
    )]);
    sweep(&world, &mut orphans(&world), 1).await;
    assert_eq!(world.instance("i9").state, InstanceState::Terminating);
    assert_eq!(state(&world, "m-i1"), "active", "the node runs on the first cloud's machine");
}

#[tokio::test(flavor = "current_thread")]
async fn orphan_machine_with_a_registered_node_is_drained_before_termination() {
    // Instance `i1` has a closed record, and `i9` has no record.
    for instance_id in ["i1", "i9"] {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.order("i1", "a");
        world.accept(unanswered(&world.instance("i1")));
        world.register("stray", "z1", Some("a"));
        world.heartbeat("stray", 0.0);
        let labels = [OURS, (labels::INSTANCE, instance_id)];
        world.cloud().list_from_now(vec![listed(&world, "stray", &labels)]);
        let mut controller = orphans(&world);
        sweep(&world, &mut controller, 30).await;
        run_operations(&world);
        let node = world.node("stray");
        let SchedulingState::Draining(drain) = node.scheduling_state else { panic!("{node:?}") };
        assert_eq!((drain.deadline, terminating(&world).len()), (None, 0));
        let summary = world.reconcile(&mut controller).summary;
        assert_eq!(
            summary,
            "orphaned machine stray is not terminated yet: the machine's node stray is draining"
        );
        finish_drain(&world, "stray");
        world.reconcile(&mut controller);
        assert_eq!(terminating(&world), ["stray"]);
        let ended = RecordTermination { instance_id: instance_id.to_owned(), ended_ms: 0 };
        world.accept(Kind::RecordTermination(ended));
        assert_eq!(
            state(&world, "stray"),
            "terminated",
            "the node must be terminated with its machine"
        );
        world.advance(70).await;
        world.reconcile(&mut controller);
        assert_eq!(terminating(&world), [""; 0], "one listing may lag");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn orphan_machine_is_kept_while_its_pool_is_paused_or_its_node_is_cordoned() {
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..PausePool::default() };
    let cordon = CordonNode { node_id: "stray".to_owned(), ..CordonNode::default() };
    for (step, expected) in
        [(Kind::PausePool(pause), "active"), (Kind::CordonNode(cordon), "cordoned")]
    {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.register("stray", "z1", Some("a"));
        world.heartbeat("stray", 0.0);
        world.accept(step);
        world.cloud().list_from_now(vec![listed(&world, "stray", &[OURS, (labels::POOL, "a")])]);
        sweep(&world, &mut orphans(&world), 4).await;
        assert_eq!((state(&world, "stray").as_str(), terminating(&world).len()), (expected, 0));
    }
}

/// Returns a fleet that lists the orphan `stray` of pool `a`, whose node is idle.
fn with_idle_orphan() -> TestFleet {
    let world = TestFleet::with_spec(spec(vec![pool("a", 0, 5)]));
    world.register("stray", "z1", Some("a"));
    world.heartbeat("stray", 0.0);
    world.cloud().list_from_now(vec![listed(&world, "stray", &[OURS, (labels::POOL, "a")])]);
    world
}

/// Runs the controllers until the node `stray` is draining.
async fn start_drain(world: &TestFleet) -> Orphans {
    let mut controller = orphans(world);
    sweep(world, &mut controller, 1).await;
    run_operations(world);
    assert_eq!(state(world, "stray"), "draining");
    controller
}

fn record_stray() -> Kind {
    Kind::RecordOrphan(RecordOrphan {
        instance_id: "o1".to_owned(),
        pool: "a".to_owned(),
        provider: "cloud".to_owned(),
        provider_ref: "stray".to_owned(),
        ..RecordOrphan::default()
    })
}

fn open_breaker(scope: BreakerScope, name: &str) -> Kind {
    let (scope, name) = (scope.into(), name.to_owned());
    Kind::RecordBreaker(RecordBreaker { scope, name, open: true, ..RecordBreaker::default() })
}

fn reconfigure(change: impl FnOnce(&mut navarch_proto::fleet::FleetSpec)) -> Kind {
    let mut spec = spec(vec![pool("a", 0, 5)]);
    change(&mut spec);
    Kind::ApplyFleetSpec(ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() })
}

fn observe() -> Kind {
    reconfigure(|spec| drop(spec.providers[0].options.insert("mode".into(), "observe".into())))
}

#[tokio::test(flavor = "current_thread")]
async fn pausing_the_pool_opening_a_circuit_breaker_or_observe_mode_stops_orphan_termination() {
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..PausePool::default() };
    let blocks = [
        Kind::PausePool(pause),
        open_breaker(BreakerScope::Fleet, ""),
        open_breaker(BreakerScope::Pool, "a"),
        observe(),
    ];
    for block in &blocks {
        let world = with_idle_orphan();
        let mut controller = start_drain(&world).await;
        world.accept(block.clone());
        finish_drain(&world, "stray");
        sweep(&world, &mut controller, 0).await;
        assert_eq!(world.reject(record_stray()), RejectionCode::Stale, "{block:?}");
        world.cloud().list_from_now(vec![listed(&world, "no-node", &[OURS, (labels::POOL, "a")])]);
        sweep(&world, &mut controller, 4).await;
        assert_eq!(terminating(&world), [""; 0], "{block:?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn proposal_to_terminate_an_orphan_machine_is_rejected_until_its_node_is_drained() {
    let world = with_idle_orphan();
    assert_eq!(world.reject(record_stray()), RejectionCode::Stale);
    start_drain(&world).await;
    assert_eq!(world.reject(record_stray()), RejectionCode::Stale);
    finish_drain(&world, "stray");
    world.accept(record_stray());
}

#[tokio::test(flavor = "current_thread")]
async fn terminating_an_orphan_machine_also_terminates_the_node_with_the_same_name() {
    let world = with_idle_orphan();
    let machine = Machine {
        name: "stray".to_owned(),
        ..listed(&world, "m-7", &[OURS, (labels::INSTANCE, "i7")])
    };
    world.cloud().list_from_now(vec![machine]);
    let mut controller = start_drain(&world).await;
    finish_drain(&world, "stray");
    sweep(&world, &mut controller, 2).await;
    assert_eq!(
        (terminating(&world), state(&world, "stray").as_str()),
        (vec!["m-7".to_owned()], "drained")
    );
    world.accept(Kind::RecordTermination(RecordTermination {
        instance_id: "i7".to_owned(),
        ended_ms: 0,
    }));
    assert_eq!(state(&world, "stray"), "terminated");
}

#[tokio::test(flavor = "current_thread")]
async fn orphan_machine_is_not_terminated_if_an_operator_drained_its_node() {
    let world = with_idle_orphan();
    world
        .accept(Kind::DrainNode(DrainNode { node_id: "stray".to_owned(), ..DrainNode::default() }));
    finish_drain(&world, "stray");
    let mut controller = orphans(&world);
    sweep(&world, &mut controller, 3).await;
    assert!(terminating(&world).is_empty() && world.node("stray").operation().is_none());
    assert!(world.reconcile(&mut controller).summary.contains("is in maintenance"));
}

#[tokio::test(flavor = "current_thread")]
async fn orphan_removal_is_canceled_when_the_machine_no_longer_needs_termination() {
    let report_only =
        reconfigure(|spec| spec.settings.get_or_insert_default().orphans_report_only = true);
    for change in [Some(report_only), Some(observe()), None] {
        let world = with_idle_orphan();
        // An orphan's removal is canceled only after every provider has listed its machines.
        world.clouds["other"].list_from_now(Vec::new());
        let mut controller = start_drain(&world).await;
        match change {
            Some(change) => drop(world.accept(change)),
            None => world.cloud().list_from_now(Vec::new()),
        }
        sweep(&world, &mut controller, 2).await;
        assert_eq!(state(&world, "stray"), "active");
        assert!(world.node("stray").operation().is_none());
    }
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_does_not_cancel_an_orphan_removal_in_progress() {
    let mut world = with_idle_orphan();
    start_drain(&world).await;
    world.new_session();
    sweep(&world, &mut orphans(&world), 2).await;
    assert_eq!(
        (state(&world, "stray").as_str(), world.events("operation-finished").len()),
        ("draining", 0)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn orphan_machine_with_possibly_busy_gpus_is_kept_if_no_workload_scheduler_is_configured() {
    for (utilization, why) in [(Some(40.0), "GPUs are in use"), (None, "no GPU utilization")] {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.register("stray", "z1", Some("a"));
        utilization.into_iter().for_each(|percent| world.heartbeat("stray", percent));
        world.cloud().list_from_now(vec![listed(&world, "stray", &[OURS])]);
        let mut controller = orphans(&world);
        sweep(&world, &mut controller, 3).await;
        assert!(world.node("stray").operation().is_none());
        let summary = world.reconcile(&mut controller).summary;
        assert!(summary.contains(why), "{summary}");
        world.heartbeat("stray", 0.0);
        sweep(&world, &mut controller, 1).await;
        assert!(world.node("stray").is_orphan_being_removed());
    }
}

#[tokio::test(flavor = "current_thread")]
async fn duplicate_machine_is_kept_while_it_may_run_the_node_of_its_instance() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    let id = || "i1".to_owned();
    world.order("i1", "a");
    let launch = RecordPurchase { instance_id: id(), provider_ref: id(), ..Default::default() };
    world.accept(Kind::RecordPurchase(launch));
    world.register("i1", "z1", None);
    let labels = [OURS, (labels::INSTANCE, "i1"), (labels::POOL, "a")];
    let duplicate = listed(&world, "i1@host:22", &labels);
    world.cloud().list_from_now(vec![listed(&world, "i1", &labels), duplicate.clone()]);
    let mut controller = orphans(&world);
    sweep(&world, &mut controller, 3).await;
    assert_eq!((state(&world, "i1").as_str(), terminating(&world).len()), ("active", 0));
    let summary = world.reconcile(&mut controller).summary;
    assert!(summary.contains("instance i1 has two machines"), "{summary}");

    let terminate = TerminateInstance { instance_id: id(), ..Default::default() };
    world.accept(Kind::TerminateInstance(terminate));
    world.accept(Kind::RecordTermination(RecordTermination { instance_id: id(), ended_ms: 0 }));
    world.cloud().list_from_now(vec![duplicate]);
    sweep(&world, &mut controller, 2).await;
    assert_eq!(terminating(&world), ["i1@host:22"]);
}
