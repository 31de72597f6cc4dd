use navarch_proto::fleet::{AcceptDrain, DrainNode, RefuseDrain, ScalePool, proposal::Kind};

use super::*;
use crate::{
    pool::scale_down::ScaleDown,
    testing::{TestFleet, pool, spec, workloads::refused},
};

fn world() -> TestFleet {
    let mut whole = spec(vec![pool("a", 0, 5)]);
    let notifier = crate::testing::webhook();
    whole.settings.get_or_insert_default().notifier = Some(notifier);
    let world = TestFleet::with_spec(whole);
    world.running("i1", "a");
    world.running("i2", "a");
    world
}

fn drain(world: &TestFleet) {
    let node_id = "m-i1".to_owned();
    world.accept(Kind::DrainNode(DrainNode { node_id, ..DrainNode::default() }));
}

async fn refuse_as(world: &TestFleet, controller: &'static str) {
    drain(world);
    let refusal = RefuseDrain { node_id: "m-i1".to_owned(), ..RefuseDrain::default() };
    world.leader(controller).propose(Kind::RefuseDrain(refusal)).await.unwrap();
}

/// Returns the remaining drain backoff of node `m-i1`, in seconds.
fn held_s(world: &TestFleet, drain_backoff: &mut DrainBackoff) -> u64 {
    drain_backoff.read(&world.fleet());
    let now_ms = world.now_ms();
    let held = |seconds: u64| drain_backoff.hold("m-i1", now_ms + seconds * 1_000);
    (0..4_000).find(|seconds| !held(*seconds)).unwrap()
}

#[tokio::test(flavor = "current_thread")]
async fn delay_before_the_next_drain_doubles_each_time_the_workload_scheduler_refuses_one() {
    let world = world();
    let mut drain_backoff = DrainBackoff::default();
    assert_eq!(held_s(&world, &mut drain_backoff), 0);
    let mut pauses = Vec::new();
    for _ in 0..7 {
        refuse_as(&world, "drainer").await;
        pauses.push(held_s(&world, &mut drain_backoff));
    }
    assert_eq!(pauses, [60, 120, 240, 480, 960, 1_800, 1_800]);
    // An accepted drain resets the backoff, and a drain that Navarch cancels does not count as a
    // refusal.
    drain(&world);
    let accept = AcceptDrain { node_id: "m-i1".to_owned(), ..AcceptDrain::default() };
    world.accept(Kind::AcceptDrain(accept));
    assert_eq!(held_s(&world, &mut drain_backoff), 0);
    refuse_as(&world, "scale-down").await;
    assert_eq!(held_s(&world, &mut drain_backoff), 0);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_picks_another_node_after_the_workload_scheduler_refuses_a_drain() {
    let world = world();
    let mut scale_down = ScaleDown::new(std::sync::Arc::clone(&world.liveness), Default::default());
    let scale =
        ScalePool { pool: "a".to_owned(), target: 1, hold_until_ms: 0, ..Default::default() };
    world.accept(Kind::ScalePool(scale));
    world.workloads.answer([refused()]);
    for _ in 0..3 {
        world.reconcile(&mut scale_down);
        world.reconcile(&mut world.operations());
        world.reconcile(&mut world.drainer());
    }
    let calls = world.workloads.take_calls();
    let why = "pool a is above its target";
    assert_eq!(calls[..2], [format!("drain m-i1: {why}"), format!("drain m-i2: {why}")]);
    assert_eq!(world.node("m-i1").scheduling_state.to_string(), "active");
    assert_eq!(world.node("m-i2").scheduling_state.to_string(), "draining");
}
