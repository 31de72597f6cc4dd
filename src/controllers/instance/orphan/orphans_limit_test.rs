//! Tests what happens when many machines look like orphans.

use navarch_proto::fleet::DeclareLost;

use super::{
    tests::{MINE, finish_drain, listed, orphans, run_operations, sweep, terminating},
    *,
};
use crate::{
    alert::alerts::Alerts,
    instance::orphan::orphans_limit::{OrphanAlerts, are_too_many},
    testing::{TestFleet, pool, spec},
};

/// Makes the provider list the orphaned machines `o0`, `o1` and so on.
fn list(world: &TestFleet, count: usize) {
    let machine = |number| listed(world, &format!("o{number}"), &[(labels::CLUSTER, MINE)]);
    world.cloud().list_from_now((0..count).map(machine).collect());
}

/// Returns a fleet with `count` orphans, of which the first `with_node` have an idle node.
fn with_orphans(count: usize, with_node: usize) -> TestFleet {
    let world = TestFleet::with_spec(spec(vec![pool("a", 0, 5)]));
    for id in (0..with_node).map(|number| format!("o{number}")) {
        world.register(&id, "z1", Some("a"));
        world.heartbeat(&id, 0.0);
    }
    list(&world, count);
    world
}

fn is_alerting(world: &TestFleet) -> bool {
    let source = Box::new(OrphanAlerts(Arc::clone(&world.liveness)));
    world.reconcile(&mut Alerts::default().with_source(source));
    world.fleet().alerts().any(|one| one.over.is_none() && &*one.key == "orphans/cloud/held")
}

fn draining(world: &TestFleet) -> usize {
    run_operations(world);
    world.fleet().nodes().filter(|node| node.scheduling_state.to_string() == "draining").count()
}

#[test]
fn orphan_termination_needs_approval_above_three_orphans_and_ten_percent_of_machines() {
    let cases = [(3, 3), (4, 4), (4, 39), (4, 40)];
    assert_eq!(
        cases.map(|(orphans, listed)| are_too_many(orphans, listed)),
        [false, true, true, false]
    );
}

#[tokio::test(flavor = "current_thread")]
async fn large_batch_of_silent_orphans_is_terminated_at_three_per_hour_across_leader_changes() {
    let mut world = with_orphans(12, 0);
    sweep(&world, &mut orphans(&world), 5).await;
    assert_eq!((terminating(&world).len(), is_alerting(&world)), (3, true));
    world.new_session();
    assert!(is_alerting(&world), "the alert must last until the new leader has a listing");
    let mut controller = orphans(&world);
    sweep(&world, &mut controller, 45).await;
    assert_eq!(terminating(&world).len(), 3);
    sweep(&world, &mut controller, 5).await;
    assert_eq!(terminating(&world).len(), 6);
}

#[tokio::test(flavor = "current_thread")]
async fn draining_lost_orphan_nodes_counts_toward_the_hourly_limit_on_orphan_terminations() {
    let world = with_orphans(8, 8);
    for node in world.fleet().nodes() {
        let (node_id, node_revision) = (node.id.to_string(), node.revision.0);
        world.accept(Kind::DeclareLost(DeclareLost {
            node_id,
            node_revision,
            ..DeclareLost::default()
        }));
    }
    sweep(&world, &mut orphans(&world), 5).await;
    assert_eq!(world.fleet().operations().count(), 3);
}

#[tokio::test(flavor = "current_thread")]
async fn large_batch_of_orphans_that_send_heartbeats_is_drained_only_after_operator_approval() {
    let world = with_orphans(5, 5);
    let (mut controller, held) = (orphans(&world), world.liveness.held_orphans());
    sweep(&world, &mut controller, 5).await;
    assert_eq!((draining(&world), held.all().len(), is_alerting(&world)), (0, 5, true));
    assert_eq!(held.release("released by ada").len(), 5);
    world.reconcile(&mut controller);
    assert_eq!((draining(&world), terminating(&world).len(), is_alerting(&world)), (5, 0, false));
    assert!(world.node("o0").scheduling_reason.ends_with("; released by ada"));
    (0..5).for_each(|number| finish_drain(&world, &format!("o{number}")));
    world.reconcile(&mut controller);
    assert_eq!(terminating(&world).len(), 5);
}

#[tokio::test(flavor = "current_thread")]
async fn approval_to_terminate_orphans_excludes_orphans_that_appear_later() {
    let world = with_orphans(8, 0);
    let (mut controller, held) = (orphans(&world), world.liveness.held_orphans());
    sweep(&world, &mut controller, 2).await;
    assert_eq!(held.release("released by ada").len(), 5);
    list(&world, 14);
    sweep(&world, &mut controller, 5).await;
    assert_eq!((terminating(&world).len(), held.all().len()), (8, 6));
}
