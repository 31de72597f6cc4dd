use navarch_proto::{
    api::HealthStatus,
    fleet::{CordonNode, DrainNode, ScalePool},
};

use super::*;
use crate::testing::{TestFleet, pool, spec, words};

fn planned(world: &TestFleet) -> Vec<String> {
    let controller = ScaleDown::new(Arc::clone(&world.liveness), Default::default());
    words(&controller.plan(&world.fleet(), world.now_ms()))
}

fn scale(world: &TestFleet, target: u32) {
    world.accept(Kind::ScalePool(ScalePool {
        pool: "a".to_owned(),
        target,
        hold_until_ms: 0,
        ..Default::default()
    }));
}

fn pass(world: &TestFleet) {
    world.reconcile(&mut ScaleDown::new(Arc::clone(&world.liveness), Default::default()));
    world.reconcile(&mut world.operations());
}

/// Returns a fleet whose pool has a target of `count` and as many running instances.
fn running(count: u32) -> TestFleet {
    let world = TestFleet::with_spec(spec(vec![pool("a", 0, 9)]));
    scale(&world, count);
    for number in 1..=count {
        world.running(&format!("i{number}"), "a");
        world.heartbeat(&format!("m-i{number}"), 50.0);
    }
    world
}

/// Like `running`, but with a webhook notifier, so that drains do not finish immediately.
fn running_with_webhook(count: u32) -> TestFleet {
    use navarch_proto::fleet::{ApplyFleetSpec, NotifierSpec};

    let world = running(count);
    let mut spec = (**world.fleet().spec().unwrap()).clone();
    let webhook = NotifierSpec { r#type: "webhook".to_owned(), ..NotifierSpec::default() };
    spec.settings.get_or_insert_default().notifier = Some(webhook);
    let apply = ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() };
    world.accept(Kind::ApplyFleetSpec(apply));
    world
}

fn cordon(world: &TestFleet, node_id: &str) {
    let node_id = node_id.to_owned();
    world.accept(Kind::CordonNode(CordonNode { node_id, ..CordonNode::default() }));
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_drains_before_terminating_and_stops_at_target() {
    let world = running(4);
    assert_eq!(planned(&world), [""; 0]);
    scale(&world, 2);
    assert_eq!(planned(&world), ["scale-down m-i1", "scale-down m-i2"]);
    let states = || world.states("a").into_iter().map(|(_, state)| state).collect::<Vec<_>>();
    for _ in 0..2 {
        pass(&world);
        assert_eq!(planned(&world), [""; 0], "while they drain");
        assert_eq!(states(), ["running"; 4]);
    }
    world.reconcile(&mut world.drainer());
    pass(&world);
    assert_eq!(states(), ["terminating", "terminating", "running", "running"]);
    assert_eq!(planned(&world), [""; 0]);
    assert_eq!(world.fleet().pool_counts("a").size(), 2);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_removes_unregistered_unhealthy_and_cordoned_instances_before_idle_ones() {
    let world = running(6);
    world.advance(1).await;
    world.launched("i7", "a");
    world.heartbeat("m-i4", 10.0);
    world.heartbeat("m-i5", 90.0);
    cordon(&world, "m-i3");
    world.report("m-i2", HealthStatus::Unhealthy, HealthStatus::Unknown);
    // The removal order is: unregistered and unhealthy, then cordoned, then least utilized, then
    // oldest.
    let order = [
        "terminate i7",
        "scale-down m-i2",
        "scale-down m-i3",
        "scale-down m-i4",
        "scale-down m-i1",
        "scale-down m-i6",
    ];
    for (surplus, target) in (1..=6).zip((1..=6).rev()) {
        scale(&world, target);
        let mut seen = planned(&world);
        seen.sort_unstable();
        let mut expected = order[..surplus].to_vec();
        expected.sort_unstable();
        assert_eq!(seen, expected, "target {target}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_does_not_terminate_an_instance_whose_launch_is_pending() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.order("i1", "a");
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_does_not_drain_running_instances_to_make_room_for_pending_launches() {
    let world = running(3);
    scale(&world, 5);
    world.order("i4", "a");
    world.order("i5", "a");
    scale(&world, 2);
    assert_eq!(
        planned(&world),
        ["scale-down m-i1"],
        "pending launch requests must not count as surplus"
    );
    scale(&world, 3);
    assert_eq!(planned(&world), [""; 0]);
    world.launched("i6", "a");
    assert_eq!(planned(&world), ["terminate i6"], "a launched instance without a node goes first");
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_keeps_draining_the_selected_node_when_utilization_changes() {
    let world = running_with_webhook(3);
    scale(&world, 2);
    pass(&world);
    world.heartbeat("m-i2", 0.0);
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_drain_is_cancelled_when_target_rises() {
    let world = running_with_webhook(4);
    let scheduling_state = |id: &str| world.node(id).scheduling_state.to_string();
    cordon(&world, "m-i4");
    scale(&world, 2);
    pass(&world);
    assert_eq!(["m-i1", "m-i4"].map(scheduling_state), ["draining"; 2]);
    scale(&world, 4);
    pass(&world);
    assert_eq!(["m-i1", "m-i4"].map(scheduling_state), ["active", "cordoned"]);
    scale(&world, 2);
    pass(&world);
    world.advance(7 * 86_400).await;
    world.reconcile(&mut world.drainer());
    assert_eq!(["m-i1", "m-i4"].map(scheduling_state), ["draining"; 2], "work may run for weeks");
    for node_id in ["m-i1", "m-i4"].map(str::to_owned) {
        let finish = navarch_proto::fleet::FinishDrain { node_id, ..Default::default() };
        world.accept(Kind::FinishDrain(finish));
    }
    assert_eq!(["m-i1", "m-i4"].map(scheduling_state), ["drained"; 2]);
    // Raising the target also undoes a finished drain, but not one that an operator requested.
    scale(&world, 4);
    let node_id = "m-i2".to_owned();
    world.accept(Kind::DrainNode(DrainNode { node_id, ..DrainNode::default() }));
    pass(&world);
    assert_eq!(["m-i1", "m-i2", "m-i4"].map(scheduling_state), ["active", "draining", "cordoned"]);
    assert_eq!(world.fleet().pool_counts("a").size(), 4);
}

#[tokio::test(flavor = "current_thread")]
async fn canceling_a_scale_down_does_not_clear_the_nodes_unhealthy_status() {
    let world = running(3);
    let cause = || world.node("m-i2").operation().map(|one| one.cause.to_string());
    world.report("m-i2", HealthStatus::Healthy, HealthStatus::Unhealthy);
    scale(&world, 2);
    pass(&world);
    assert_eq!(cause().as_deref(), Some("scale-down"));
    world.reconcile(&mut world.drainer());
    assert_eq!(world.node("m-i2").scheduling_state.to_string(), "drained");
    scale(&world, 3);
    pass(&world);
    assert_eq!(cause(), None);
    let node = world.node("m-i2");
    assert_eq!((node.scheduling_state, node.health.latched), (SchedulingState::Cordoned, true));
    // A node that is due for replacement is replaced instead.
    world.report("m-i2", HealthStatus::Healthy, HealthStatus::Unhealthy);
    scale(&world, 2);
    pass(&world);
    assert_eq!(cause().as_deref(), Some("scale-down"));
    world.reconcile(&mut world.drainer());
    scale(&world, 3);
    pass(&world);
    assert_eq!(cause().as_deref(), Some("fault"));
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_after_a_restore_waits_for_silent_nodes_and_removes_them_first() {
    use navarch_proto::fleet::{BeginAdoption, DeclareLost, EndAdoption};

    let world = running(3);
    world.advance(1).await;
    let (machine_tag, restored_ms) = ("cluster-1".to_owned(), world.now_ms());
    world.accept(Kind::BeginAdoption(BeginAdoption {
        machine_tag,
        snapshot_index: 1,
        restored_ms,
    }));
    world.accept(Kind::EndAdoption(EndAdoption {}));
    world.advance(1).await;
    world.heartbeat("m-i1", 0.0);
    world.heartbeat("m-i2", 0.0);
    scale(&world, 2);
    assert_eq!(planned(&world), [""; 0], "the machine of m-i3 may be gone");
    let (node_id, node_revision) = ("m-i3".to_owned(), world.node("m-i3").revision.0);
    world.accept(Kind::DeclareLost(DeclareLost { node_id, node_revision, ..Default::default() }));
    assert_eq!(planned(&world), ["scale-down m-i3"]);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_that_waits_for_a_machine_without_an_agent_is_a_problem() {
    use crate::{alert::sources::ProblemSource as _, operation::waits::Waits};

    let world = running(0);
    scale(&world, 1);
    world.launched("i1", "a");
    let machine_tag = "cluster-1".to_owned();
    let restore = navarch_proto::fleet::BeginAdoption { machine_tag, ..Default::default() };
    world.accept(Kind::BeginAdoption(restore));
    world.accept(Kind::EndAdoption(Default::default()));
    scale(&world, 0);
    pass(&world);
    let problems = || Waits(Schedulers::default()).problems(&world.fleet(), world.now_ms());
    assert!(problems()[0].text.contains("instance i1 has no agent"), "{:?}", problems());
    world.advance(86_400).await;
    pass(&world);
    assert!(world.instance("i1").is_live(), "the adopted machine may run jobs");
    assert!(problems()[0].text.contains("`navarch instance terminate i1`"), "{:?}", problems());
}
