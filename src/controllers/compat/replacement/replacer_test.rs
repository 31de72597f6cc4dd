use navarch_proto::{
    api::HealthStatus,
    fleet::{
        ClearLost, DeclareLost, FailInstance, FailureKind, PoolSpec, RecordTermination, ScalePool,
        TerminateInstance,
    },
};

use super::*;
use crate::testing::{TestFleet, pool, spec, words};

const HEALTHY: HealthStatus = HealthStatus::Healthy;
const UNHEALTHY: HealthStatus = HealthStatus::Unhealthy;
const UNKNOWN: HealthStatus = HealthStatus::Unknown;

fn replacer(world: &TestFleet) -> Replacer {
    Replacer::new(Arc::clone(&world.providers), Arc::clone(&world.liveness))
}

/// Sends heartbeats for all nodes that are not lost, so that silence does not affect the test.
fn heartbeat(world: &TestFleet) {
    for node in world.fleet().nodes().filter(|node| !node.is_lost()) {
        world.heartbeat(node.id.as_str(), 50.0);
    }
}

/// Returns the replacer's next steps, except those that only update the reason why replacements are
/// on hold.
fn planned(world: &TestFleet) -> Vec<String> {
    heartbeat(world);
    let mut number = 0;
    let new_id = || {
        number += 1;
        format!("new{number}")
    };
    let steps = words(&replacer(world).plan(&world.fleet(), world.now_ms(), new_id));
    steps.into_iter().filter(|step| !step.starts_with("hold-replacement")).collect()
}

/// Runs the replacer once and returns the reason why the pool's replacements are on hold.
fn held(world: &TestFleet, pool: &str) -> String {
    heartbeat(world);
    world.reconcile(&mut replacer(world));
    world.fleet().pool(pool).unwrap().replacement_held.to_string()
}

fn lose(world: &TestFleet, node_id: &str) {
    let fleet = world.fleet();
    let node = world.node(node_id);
    world.accept(Kind::DeclareLost(DeclareLost {
        node_id: node_id.to_owned(),
        last_seen_ms: fleet.last_seen(node.number).map_or(0, |seen| seen.at.as_ms()),
        node_revision: node.revision.0,
        reason: "silent".to_owned(),
    }));
}

/// Advances one second and marks a lost node as seen again.
async fn find(world: &TestFleet, node_id: &str) {
    world.advance(1).await;
    let (node_id, seen_ms) = (node_id.to_owned(), world.now_ms());
    world.accept(Kind::ClearLost(ClearLost { node_id, seen_ms }));
}

/// Returns a fleet whose pools each have three running instances, no room to grow and no hourly
/// replacement limit.
fn running(pools: &[&str]) -> TestFleet {
    let tight = |name: &&str| PoolSpec { replace_per_hour_percent: 100, ..pool(name, 3, 3) };
    with_machines(pools.iter().map(tight).collect(), 3)
}

/// Returns a fleet whose pool `a` has `count` running instances, room to double and the default
/// disruption budget.
fn roomy(count: u32) -> TestFleet {
    with_machines(vec![pool("a", count, 2 * count)], count)
}

fn with_machines(pools: Vec<PoolSpec>, count: u32) -> TestFleet {
    let names: Vec<_> = pools.iter().map(|pool| pool.name.clone()).collect();
    let world = TestFleet::at_level(1, spec(pools));
    for name in names {
        for number in 1..=count {
            world.running(&format!("{name}{number}"), &name);
        }
    }
    world
}

#[tokio::test(flavor = "current_thread")]
async fn three_node_pool_replaces_lost_machines_one_at_a_time() {
    let world = running(&["a", "b"]);
    for node in ["m-a1", "m-a2", "m-b3"] {
        lose(&world, node);
    }
    let fail = |id: &str| format!("fail {id} FAILURE_KIND_NODE_LOST");
    assert_eq!(planned(&world), [fail("a1"), fail("b3")]);
    world.reconcile(&mut replacer(&world));
    assert_eq!(planned(&world), [""; 0], "failed, with a machine");
    let instance_id = "a1".to_owned();
    world.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: instance_id.clone(),
        ..TerminateInstance::default()
    }));
    assert_eq!(planned(&world), [""; 0], "terminating");
    world.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
    assert_eq!(planned(&world), [""; 0], "below the target");
    world.launched("a4", "a");
    assert_eq!(planned(&world), [""; 0], "booting");
    world.register("m-a4", "z1", None);
    assert_eq!(planned(&world), [fail("a2")]);
}

#[tokio::test(flavor = "current_thread")]
async fn replacement_requires_consecutive_unhealthy_reports() {
    /// The check status and the event status of one health report.
    type Reported = (HealthStatus, HealthStatus);

    let table: [(&str, &[Reported], bool); 6] = [
        ("one", &[(UNHEALTHY, UNKNOWN)], false),
        ("two", &[(UNHEALTHY, UNKNOWN), (UNHEALTHY, UNKNOWN)], true),
        (
            "a healthy one between",
            &[(UNHEALTHY, UNKNOWN), (HEALTHY, UNKNOWN), (UNHEALTHY, UNKNOWN)],
            false,
        ),
        ("one event", &[(HEALTHY, UNHEALTHY)], false),
        ("an event and any report", &[(HEALTHY, UNHEALTHY), (HEALTHY, UNKNOWN)], true),
        ("degraded only", &[(HealthStatus::Degraded, UNKNOWN); 3], false),
    ];
    for (what, reports, replaced) in table {
        let world = running(&["a"]);
        for &(checks, events) in reports {
            world.report("m-a2", checks, events);
        }
        let expected = if replaced { vec!["drain m-a2"] } else { vec![] };
        assert_eq!(planned(&world), expected, "{what}");
    }
}

/// An agent sends each event only once, and an agent that crashed when its GPU failed sends no
/// further health reports.
#[tokio::test(flavor = "current_thread")]
async fn single_unhealthy_event_without_later_reports_triggers_replacement_after_ten_minutes() {
    let world = running(&["a"]);
    world.report("m-a2", HEALTHY, UNHEALTHY);
    world.advance(599).await;
    assert_eq!(planned(&world), [""; 0]);
    world.advance(1).await;
    assert_eq!(planned(&world), ["drain m-a2"]);
    // The instance is marked as failed only after its node has drained.
    world.reconcile(&mut replacer(&world));
    assert_eq!(planned(&world), [""; 0]);
    world.reconcile(&mut world.drainer());
    assert_eq!(planned(&world), ["fail a2 FAILURE_KIND_NODE_UNHEALTHY"]);
}

#[tokio::test(flavor = "current_thread")]
async fn healthy_report_after_drain_does_not_stop_replacement() {
    let world = running(&["a"]);
    for _ in 0..2 {
        world.report("m-a2", UNHEALTHY, UNKNOWN);
    }
    world.reconcile(&mut replacer(&world));
    world.reconcile(&mut world.drainer());
    world.report("m-a2", HEALTHY, UNKNOWN);
    assert_eq!(planned(&world), ["fail a2 FAILURE_KIND_NODE_UNHEALTHY"]);
}

#[tokio::test(flavor = "current_thread")]
async fn clearing_unhealthy_status_prevents_node_replacement() {
    use navarch_proto::fleet::UncordonNode;

    let world = running(&["a"]);
    world.report("m-a2", HEALTHY, UNHEALTHY);
    let node_id = "m-a2".to_owned();
    world.accept(Kind::UncordonNode(UncordonNode { node_id, ..UncordonNode::default() }));
    world.advance(601).await;
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn standalone_nodes_and_nodes_in_pools_without_auto_replace_are_not_replaced() {
    let mut manual = pool("a", 1, 3);
    manual.auto_replace = false;
    let world = TestFleet::at_level(1, spec(vec![manual, pool("b", 0, 3)]));
    world.running("a1", "a");
    world.register("standalone", "z1", Some("b"));
    for node in ["m-a1", "standalone"] {
        world.report(node, UNHEALTHY, UNHEALTHY);
        world.report(node, UNHEALTHY, UNHEALTHY);
        lose(&world, node);
    }
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn replacing_a_lost_machine_does_not_wait_for_the_drain_of_an_unhealthy_machine() {
    let world = running(&["a"]);
    for _ in 0..2 {
        world.report("m-a1", UNHEALTHY, UNKNOWN);
    }
    world.reconcile(&mut replacer(&world));
    assert_eq!(world.node("m-a1").administrative.to_string(), "draining");
    lose(&world, "m-a3");
    assert_eq!(planned(&world), ["fail a3 FAILURE_KIND_NODE_LOST"]);
}

#[tokio::test(flavor = "current_thread")]
async fn lost_node_is_not_replaced_while_its_pool_is_below_its_target_size() {
    let world = roomy(3);
    lose(&world, "m-a1");
    world.accept(Kind::ScalePool(ScalePool {
        pool: "a".to_owned(),
        target: 4,
        hold_until_ms: 0,
        ..Default::default()
    }));
    assert_eq!(planned(&world), [""; 0]);
}

/// A replacement in an oversized pool would be scaled down immediately and then launched again, in
/// a loop.
#[tokio::test(flavor = "current_thread")]
async fn lost_node_is_not_replaced_while_its_pool_is_above_its_target_size() {
    let world = roomy(3);
    let scale = |target| {
        let pool = "a".to_owned();
        world.accept(Kind::ScalePool(ScalePool {
            pool,
            target,
            hold_until_ms: 0,
            ..Default::default()
        }));
    };
    scale(4);
    world.running("a4", "a");
    scale(3);
    lose(&world, "m-a2");
    assert_eq!(planned(&world), [""; 0]);
    assert!(held(&world, "a").contains("above its target"));
    scale(4);
    assert_eq!(planned(&world).len(), 1, "now it is missed");
}

/// Returns the ID of the instance that replaces instance `id`.
fn replacement_of(world: &TestFleet, id: &str) -> String {
    world.instance(id).replaced_by.as_ref().expect("it is being replaced").to_string()
}

fn come_up(world: &TestFleet, id: &str) {
    world.accept(Kind::RecordPurchase(navarch_proto::fleet::RecordPurchase {
        instance_id: id.to_owned(),
        provider_ref: format!("m-{id}"),
        ..Default::default()
    }));
    world.register(&format!("m-{id}"), "z1", None);
}

#[tokio::test(flavor = "current_thread")]
async fn replacement_is_launched_before_the_old_node_drains_if_the_pool_is_below_max_nodes() {
    let world = roomy(3);
    world.report("m-a2", HEALTHY, UNHEALTHY);
    world.report("m-a2", HEALTHY, UNKNOWN);
    assert_eq!(planned(&world), ["order for a2"]);
    world.reconcile(&mut replacer(&world));
    assert_eq!(world.fleet().pool_counts("a").size(), 3, "the pair counts one");
    assert_eq!(planned(&world), [""; 0], "the new one is on its way");
    assert_eq!(world.node("m-a2").administrative.to_string(), "active");
    let new = replacement_of(&world, "a2");
    come_up(&world, &new);
    assert_eq!(planned(&world), ["drain m-a2"]);
    world.reconcile(&mut replacer(&world));
    world.reconcile(&mut world.drainer());
    assert_eq!(planned(&world), ["fail a2 FAILURE_KIND_NODE_UNHEALTHY"]);
    world.reconcile(&mut replacer(&world));
    assert_eq!(world.fleet().pool_counts("a").size(), 3);
}

#[tokio::test(flavor = "current_thread")]
async fn replacement_is_canceled_when_the_lost_node_recovers() {
    let world = roomy(3);
    lose(&world, "m-a1");
    world.reconcile(&mut replacer(&world));
    let new = replacement_of(&world, "a1");
    find(&world, "m-a1").await;
    assert_eq!(world.fleet().pool_counts("a").size(), 4, "{new} is surplus");
    assert_eq!(planned(&world), [""; 0]);
    assert_eq!(world.events("replacement"), ["replacement-cancelled"]);
    // One unhealthy report does not justify a replacement, even if the node was briefly lost
    // afterwards.
    world.report("m-a2", UNHEALTHY, UNKNOWN);
    lose(&world, "m-a2");
    world.reconcile(&mut replacer(&world));
    find(&world, "m-a2").await;
    assert!(!world.instance("a2").is_being_replaced());
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn healthy_report_does_not_cancel_started_replacement() {
    let world = roomy(3);
    world.report("m-a2", UNHEALTHY, UNKNOWN);
    world.report("m-a2", UNHEALTHY, UNKNOWN);
    world.reconcile(&mut replacer(&world));
    world.report("m-a2", HEALTHY, UNKNOWN);
    assert_eq!(
        planned(&world),
        [""; 0],
        "the verdict is still latched, and the replacement is launching"
    );
    come_up(&world, &replacement_of(&world, "a2"));
    assert_eq!(planned(&world), ["drain m-a2"]);
}

#[tokio::test(flavor = "current_thread")]
async fn failed_replacement_launch_is_retried_after_backoff() {
    let world = roomy(3);
    lose(&world, "m-a1");
    world.reconcile(&mut replacer(&world));
    let instance_id = replacement_of(&world, "a1");
    world.accept(Kind::FailInstance(FailInstance {
        instance_id,
        kind: FailureKind::Invalid.into(),
        ..FailInstance::default()
    }));
    assert_eq!(planned(&world), [""; 0], "the place is left alone for a while");
    assert!(held(&world, "a").contains("cannot launch"), "{}", held(&world, "a"));
    world.advance(40).await;
    assert_eq!(planned(&world), ["order for a1"]);
    assert_eq!(held(&world, "a"), "");
    assert_eq!(world.events("replacement-").len(), 3, "cancelled, held, released");
}

#[path = "replacer_budgets_test.rs"]
mod budgets;
#[path = "preflight_test.rs"]
mod preflight_of_machines;
#[path = "repairs_test.rs"]
mod repairs_of_agents;

/// A full reservation has no spare capacity until the lost machine is terminated.
#[tokio::test(flavor = "current_thread")]
async fn lost_machine_is_removed_before_it_is_replaced_if_provider_has_no_capacity() {
    let world = roomy(4);
    lose(&world, "m-a1");
    assert_eq!(planned(&world), ["order for a1"]);
    world.reconcile(&mut replacer(&world));
    let id = replacement_of(&world, "a1");
    let refused = FailInstance {
        instance_id: id,
        kind: FailureKind::Capacity.into(),
        ..FailInstance::default()
    };
    world.accept(Kind::FailInstance(refused));
    assert_eq!(planned(&world), ["fail a1 FAILURE_KIND_NODE_LOST"]);
}

#[tokio::test(flavor = "current_thread")]
async fn instance_of_lost_node_is_not_marked_failed_while_pool_is_paused() {
    let world = running(&["a"]);
    lose(&world, "m-a1");
    let pool = "a".to_owned();
    let pause = navarch_proto::fleet::PausePool { pool, paused: true, ..Default::default() };
    world.accept(Kind::PausePool(pause));
    assert_eq!(planned(&world), [""; 0]);
    assert_eq!(held(&world, "a"), "an operator paused the pool");
}
