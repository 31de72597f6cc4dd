//! Tests that the orphan sweep never terminates a machine that has a record or may be running a
//! job.

use navarch_fleet::InstanceState;
use navarch_proto::fleet::{ApplyFleetSpec, CordonNode, FinishDrain, PausePool, RecordTermination};

use super::{
    tests::{MINE, listed, orphans, sweep, terminating},
    *,
};
use crate::testing::{TestFleet, pool, pool_provider, spec};

const OURS: (&str, &str) = (labels::CLUSTER, MINE);

/// Makes both providers list `machines`, as if they shared one cloud account.
fn list_at_both(world: &TestFleet, machines: &[Machine]) {
    world.clouds.values().for_each(|cloud| cloud.list_from_now(machines.to_vec()));
}

fn state(world: &TestFleet, node_id: &str) -> String {
    world.node(node_id).administrative.to_string()
}

#[tokio::test(flavor = "current_thread")]
async fn machines_of_another_provider_on_the_account_are_not_orphans() {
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
async fn renaming_a_provider_terminates_nothing() {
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
async fn orphan_machine_of_observe_mode_provider_is_not_terminated_via_another_provider() {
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
async fn orphan_with_a_node_is_drained_before_termination() {
    // Instance `i1` has a closed record, and `i9` has no record.
    for instance_id in ["i1", "i9"] {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.raise_level_to(2);
        world.order("i1", "a");
        world.accept(unanswered(&world.instance("i1")));
        world.register("stray", "z1", Some("a"));
        let labels = [OURS, (labels::INSTANCE, instance_id)];
        world.cloud().list_from_now(vec![listed(&world, "stray", &labels)]);
        let mut controller = orphans(&world);
        sweep(&world, &mut controller, 30).await;
        let node = world.node("stray");
        let SchedulingState::Draining(drain) = node.administrative else { panic!("{node:?}") };
        assert_eq!((drain.deadline, terminating(&world).len()), (None, 0));
        let summary = world.reconcile(&mut controller).summary;
        assert_eq!(
            summary,
            "orphaned machine stray is not terminated yet: its node stray is draining"
        );
        world.accept(Kind::FinishDrain(FinishDrain {
            node_id: "stray".to_owned(),
            ..Default::default()
        }));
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
async fn orphan_is_kept_while_pool_is_paused_or_node_is_cordoned() {
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..PausePool::default() };
    let cordon = CordonNode { node_id: "stray".to_owned(), ..CordonNode::default() };
    for (step, expected) in
        [(Kind::PausePool(pause), "active"), (Kind::CordonNode(cordon), "cordoned")]
    {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.register("stray", "z1", Some("a"));
        world.accept(step);
        world.cloud().list_from_now(vec![listed(&world, "stray", &[OURS, (labels::POOL, "a")])]);
        sweep(&world, &mut orphans(&world), 4).await;
        assert_eq!((state(&world, "stray").as_str(), terminating(&world).len()), (expected, 0));
    }
}
