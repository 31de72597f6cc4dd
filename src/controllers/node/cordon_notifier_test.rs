use navarch_proto::fleet::{
    BeginAdoption, CordonNode, DrainNode, EndAdoption, NotifierSpec, RefuseDrain, UncordonNode,
    proposal::Kind,
};

use super::*;
use crate::testing::{
    TestFleet, pool, spec,
    workloads::{Answer, failed, refused},
};

fn world() -> TestFleet {
    let mut whole = spec(vec![pool("a", 0, 5)]);
    let notifier = NotifierSpec { r#type: "webhook".to_owned(), ..NotifierSpec::default() };
    whole.settings.get_or_insert_default().notifier = Some(notifier);
    let world = TestFleet::with_spec(whole);
    world.running("i1", "a");
    world.running("i2", "a");
    world
}

fn announcer(world: &TestFleet) -> CordonNotifier {
    CordonNotifier::new(Arc::clone(&world.notifiers), BusyKeys::default())
}

fn cordon(world: &TestFleet, node_id: &str, reason: &str) {
    let (node_id, reason) = (node_id.to_owned(), reason.to_owned());
    world.accept(Kind::CordonNode(CordonNode { node_id, reason, ..CordonNode::default() }));
}

fn uncordon(world: &TestFleet, node_id: &str, reason: &str) {
    let (node_id, reason) = (node_id.to_owned(), reason.to_owned());
    world.accept(Kind::UncordonNode(UncordonNode { node_id, reason, ..UncordonNode::default() }));
}

fn drain(world: &TestFleet, node_id: &str) {
    let node_id = node_id.to_owned();
    world.accept(Kind::DrainNode(DrainNode { node_id, ..DrainNode::default() }));
}

#[tokio::test(flavor = "current_thread")]
async fn workload_scheduler_is_notified_once_of_each_cordon_and_uncordon() {
    let world = world();
    let mut announcer = announcer(&world);
    assert_eq!(world.reconcile(&mut announcer), Report::default());
    cordon(&world, "m-i1", "fan noise");
    assert_eq!(world.reconcile(&mut announcer).steps, 1);
    assert_eq!(world.workloads.take_calls(), ["cordon m-i1: fan noise"]);
    uncordon(&world, "m-i1", "repaired");
    cordon(&world, "m-i2", "");
    world.reconcile(&mut announcer);
    assert_eq!(world.workloads.take_calls(), ["uncordon m-i1: repaired", "cordon m-i2: "]);
    assert_eq!(world.reconcile(&mut announcer), Report::default());
    assert_eq!(world.workloads.take_calls(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn workload_scheduler_is_notified_only_of_the_latest_cordon_or_uncordon_of_a_node() {
    let world = world();
    let mut announcer = announcer(&world);
    cordon(&world, "m-i1", "");
    uncordon(&world, "m-i1", "never mind");
    cordon(&world, "m-i2", "");
    drain(&world, "m-i2");
    world.reconcile(&mut announcer);
    assert_eq!(
        world.workloads.take_calls(),
        ["uncordon m-i1: never mind"],
        "drains are left to the drainer"
    );
    // A newer notification replaces one that is waiting for a retry.
    world.workloads.answer([failed()]);
    cordon(&world, "m-i1", "one");
    world.reconcile(&mut announcer);
    uncordon(&world, "m-i1", "two");
    world.reconcile(&mut announcer);
    assert_eq!(world.workloads.take_calls(), ["cordon m-i1: one", "uncordon m-i1: two"]);
}

#[tokio::test(flavor = "current_thread")]
async fn canceling_a_drain_notifies_the_workload_scheduler_whether_the_node_stays_cordoned() {
    let world = world();
    let mut announcer = announcer(&world);
    let refuse = |node_id: &str| {
        let reason = "wanted again".to_owned();
        RefuseDrain { node_id: node_id.to_owned(), reason, node_revision: 0 }
    };
    cordon(&world, "m-i2", "");
    drain(&world, "m-i1");
    drain(&world, "m-i2");
    world.reconcile(&mut announcer);
    assert_eq!(world.workloads.take_calls(), [""; 0]);
    world.accept(Kind::RefuseDrain(refuse("m-i1")));
    world.accept(Kind::RefuseDrain(refuse("m-i2")));
    world.reconcile(&mut announcer);
    let expected = ["uncordon m-i1: wanted again", "cordon m-i2: wanted again"];
    assert_eq!(world.workloads.take_calls(), expected);
    // The workload system is not notified of a drain that it refused itself.
    drain(&world, "m-i1");
    let leader = world.leader("drainer");
    leader.propose(Kind::RefuseDrain(refuse("m-i1"))).await.unwrap();
    world.reconcile(&mut announcer);
    assert_eq!(world.workloads.take_calls(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn restored_group_repeats_no_old_uncordon_and_sends_new_ones_when_adopt_mode_ends() {
    for new_leader_at in ["never", "before the end", "after the end"] {
        let mut world = world();
        cordon(&world, "m-i1", "");
        uncordon(&world, "m-i1", "in the snapshot");
        cordon(&world, "m-i2", "fan noise");
        let restore = BeginAdoption { machine_tag: "old".to_owned(), ..Default::default() };
        world.accept(Kind::BeginAdoption(restore));
        let mut notifier = announcer(&world);
        world.reconcile(&mut notifier);
        assert_eq!(world.workloads.take_calls(), ["cordon m-i2: fan noise"]);
        uncordon(&world, "m-i2", "repaired");
        world.advance(600).await;
        if new_leader_at == "before the end" {
            world.new_session();
            notifier = announcer(&world);
        }
        world.reconcile(&mut notifier);
        assert_eq!(world.workloads.take_calls(), [""; 0], "{new_leader_at}");
        world.accept(Kind::EndAdoption(EndAdoption {}));
        if new_leader_at == "after the end" {
            world.new_session();
            notifier = announcer(&world);
        }
        world.reconcile(&mut notifier);
        assert_eq!(world.workloads.take_calls(), ["uncordon m-i2: repaired"], "{new_leader_at}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn failed_cordon_notification_is_retried_until_it_is_accepted() {
    let world = world();
    let mut announcer = announcer(&world);
    world.workloads.answer((0..20).map(|_| failed()));
    cordon(&world, "m-i1", "");
    assert_eq!(
        world.reconcile(&mut announcer).last_error,
        "the cordon notification for node m-i1 will be retried: 503 Service Unavailable: later"
    );
    for _ in 0..30 {
        world.advance(80).await;
        world.reconcile(&mut announcer);
    }
    assert_eq!(world.workloads.take_calls().len(), 21);
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_notification_that_the_workload_scheduler_refuses_is_not_retried() {
    let world = world();
    let mut announcer = announcer(&world);
    world.workloads.answer([refused()]);
    cordon(&world, "m-i1", "");
    let report = world.reconcile(&mut announcer);
    assert_eq!(report.failed, 1);
    assert!(report.last_error.contains("was dropped: refused: 403"), "{report:?}");
    world.advance(120).await;
    world.reconcile(&mut announcer);
    assert_eq!(world.workloads.take_calls().len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_resends_cordon_notifications_only_from_the_last_two_minutes() {
    let mut world = world();
    cordon(&world, "m-i1", "long ago");
    world.advance(121).await;
    cordon(&world, "m-i2", "just now");
    world.new_session();
    world.reconcile(&mut announcer(&world));
    assert_eq!(world.workloads.take_calls(), ["cordon m-i2: just now"]);
}

/// Concurrent calls for one node could reach the workload system out of order.
#[tokio::test(flavor = "current_thread")]
async fn drain_notification_waits_for_in_flight_cordon_of_same_node() {
    let world = world();
    let busy_keys = BusyKeys::default();
    let mut announcer = CordonNotifier::new(Arc::clone(&world.notifiers), busy_keys.clone());
    let mut drainer = crate::operation::drain::drainer::Drainer::new(
        Arc::clone(&world.notifiers),
        Arc::clone(&world.liveness),
        busy_keys,
    );
    world.workloads.answer([Answer::Late(Duration::from_secs(3))]);
    cordon(&world, "m-i1", "slow");
    let (announcing, draining) = (world.leader(NAME), world.leader("drainer"));
    let announcements = async {
        for _ in 0..5 {
            announcer.reconcile(&announcing).await;
        }
    };
    let drains = async {
        world.advance(1).await;
        drain(&world, "m-i1");
        drainer.reconcile(&draining).await;
        assert_eq!(world.workloads.take_calls(), ["cordon m-i1: slow"]);
        world.advance(3).await;
    };
    futures::join!(announcements, drains);
    world.reconcile(&mut drainer);
    assert_eq!(world.workloads.take_calls(), ["drain m-i1: "]);
}
