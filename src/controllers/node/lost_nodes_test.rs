use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use navarch_proto::fleet::{ClearLost, Settings, TerminateInstance};

use super::*;
use crate::{
    node::digest::Digest,
    testing::{TestFleet, pool, settings, spec},
};

/// Returns a fleet with standalone nodes `n0`, `n1`, ... in one pool. `zone` maps a node's number
/// to its zone.
fn nodes(count: usize, zone: impl Fn(usize) -> String) -> TestFleet {
    let world = TestFleet::new(vec![pool("a", 0, 9)]);
    for number in 0..count {
        world.register(&format!("n{number}"), &zone(number), Some("a"));
    }
    world
}

fn one_zone(_: usize) -> String {
    "z1".to_owned()
}

/// Runs the controller once per second, with heartbeats every ten seconds from the nodes that
/// `is_alive` selects. Returns each lost node and the second at which it was first seen as lost.
async fn live(
    world: &TestFleet,
    controller: &mut LostNodes,
    seconds: u64,
    is_alive: impl Fn(&str) -> bool,
) -> Vec<(String, u64)> {
    let mut lost: Vec<(String, u64)> = Vec::new();
    for second in 0..=seconds {
        let fleet = world.fleet();
        if second % 10 == 0 {
            for node in fleet.nodes().filter(|node| is_alive(node.id.as_str())) {
                world.heartbeat(node.id.as_str(), 50.0);
            }
        }
        world.reconcile(controller);
        for node in world.fleet().nodes().filter(|node| node.is_lost()) {
            let id = node.id.to_string();
            if !lost.iter().any(|(known, _)| *known == id) {
                lost.push((id, second));
            }
        }
        world.advance(1).await;
    }
    lost
}

fn seconds(lost: &[(String, u64)]) -> Vec<u64> {
    lost.iter().map(|&(_, second)| second).collect()
}

fn controller(world: &TestFleet) -> LostNodes {
    LostNodes::new(Arc::clone(&world.liveness), MissingInstances::default())
}

#[tokio::test(flavor = "current_thread")]
async fn silent_node_is_declared_lost_at_heartbeat_timeout() {
    let world = nodes(4, one_zone);
    world.advance(100).await;
    world.heartbeat("n1", 50.0);
    let lost = live(&world, &mut controller(&world), 60, |id| id != "n1").await;
    assert_eq!(lost, [("n1".to_owned(), 30)]);
    assert!(world.node("n1").status() == navarch_proto::api::NodeStatus::Unhealthy);
}

#[tokio::test(flavor = "current_thread")]
async fn heartbeat_timeout_restarts_whenever_the_leader_refuses_a_connection() {
    static REFUSED: AtomicU64 = AtomicU64::new(0);
    let world = nodes(4, one_zone);
    world.liveness.refused_connections().count_with(|| REFUSED.load(Relaxed));
    let mut controller = controller(&world);
    for _ in 0..5 {
        REFUSED.fetch_add(1, Relaxed);
        assert_eq!(live(&world, &mut controller, 19, |id| id != "n1").await, []);
    }
    assert_eq!(seconds(&live(&world, &mut controller, 30, |id| id != "n1").await), [10]);
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_never_sends_a_heartbeat_is_lost_one_heartbeat_timeout_after_registration() {
    let world = nodes(4, one_zone);
    let mut controller = controller(&world);
    live(&world, &mut controller, 99, |_| true).await;
    world.register("late", "z1", Some("a"));
    let lost = live(&world, &mut controller, 60, |id| id != "late").await;
    assert_eq!(lost, [("late".to_owned(), 30)]);
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_waits_a_full_heartbeat_timeout_before_declaring_a_node_lost() {
    let mut world = nodes(4, one_zone);
    let lost = live(&world, &mut controller(&world), 28, |_| false).await;
    assert!(lost.is_empty());
    world.new_session();
    let lost = live(&world, &mut controller(&world), 40, |id| id != "n1").await;
    assert_eq!(lost, [("n1".to_owned(), 30)]);
}

#[tokio::test(flavor = "current_thread")]
async fn heartbeat_timeout_scales_with_the_heartbeat_interval_before_and_after_a_failover() {
    let mut whole = spec(vec![pool("a", 0, 9)]);
    // With 40 nodes and a fleet-wide limit of one heartbeat per second, the heartbeat interval is
    // 40 s and the timeout 120 s.
    let few = Settings { max_heartbeats_per_second: 1, ..settings() };
    whole.settings = Some(few);
    let mut world = TestFleet::with_spec(whole);
    for number in 0..40 {
        world.register(&format!("n{number}"), "z1", Some("a"));
    }
    let number = world.number("n1");
    world.liveness.record_heartbeat(number, world.now_ms(), None, 40_000);
    let lost = live(&world, &mut controller(&world), 130, |id| id != "n1").await;
    assert_eq!(lost, [("n1".to_owned(), 120)]);
    world.accept(Kind::ClearLost(ClearLost { node_id: "n1".to_owned(), seen_ms: world.now_ms() }));
    world.new_session();
    let lost = live(&world, &mut controller(&world), 130, |id| id != "n1").await;
    assert_eq!(lost, [("n1".to_owned(), 120)]);
}

#[tokio::test(flavor = "current_thread")]
async fn no_node_is_declared_lost_while_many_nodes_miss_heartbeats() {
    let table = [
        ("all of a fleet", 3, 3, 0),
        ("6 of 10", 10, 6, 0),
        ("5 of 10", 10, 5, 5),
        ("3 of 5", 5, 3, 0),
        ("2 of 3: few", 3, 2, 2),
    ];
    for (what, count, silent, expected) in table {
        let world = nodes(count, one_zone);
        let is_alive = |id: &str| id[1..].parse::<usize>().unwrap() >= silent;
        let lost = live(&world, &mut controller(&world), 400, is_alive).await;
        assert_eq!(lost.len(), expected, "{what}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn zone_outage_suspends_node_loss_detection_only_in_that_zone() {
    // Zone z0 (n0 to n4) is entirely silent, but 5 of 15 nodes is below the pool's threshold.
    let zone = |number| if number < 5 { "z0".to_owned() } else { "z1".to_owned() };
    let world = nodes(15, zone);
    let is_alive = |id: &str| id[1..].parse::<usize>().unwrap() >= 5 && id != "n7";
    let lost = live(&world, &mut controller(&world), 400, is_alive).await;
    assert_eq!(lost, [("n7".to_owned(), 30)]);
}

#[tokio::test(flavor = "current_thread")]
async fn at_most_a_tenth_of_a_pool_is_declared_lost_per_minute() {
    for (count, silent, expected) in [(9, 3, vec![30, 90, 150]), (20, 5, vec![30, 30, 90, 90, 150])]
    {
        let world = nodes(count, one_zone);
        let is_alive = |id: &str| id[1..].parse::<usize>().unwrap() >= silent;
        let lost = live(&world, &mut controller(&world), 200, is_alive).await;
        assert_eq!(seconds(&lost), expected, "{count}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn replacement_nodes_do_not_raise_the_limit_on_nodes_declared_lost_per_minute() {
    let mut whole = spec(vec![pool("a", 10, 20)]);
    whole.settings = Some(Settings { losses_a_minute_percent: 40, ..settings() });
    let world = TestFleet::with_spec(whole);
    for number in 0..10 {
        world.running(&format!("i{number}"), "a");
    }
    let mut controller = controller(&world);
    // Five silent nodes of ten do not open the breaker, and four may be declared lost per minute.
    let is_alive = |id: &str| !["m-i0", "m-i1", "m-i2", "m-i3", "m-i4"].contains(&id);
    assert_eq!(live(&world, &mut controller, 32, is_alive).await.len(), 4);
    for number in 0..4 {
        world.running_in_place_of(&format!("new{number}"), "a", &format!("i{number}"));
    }
    let lost = live(&world, &mut controller, 50, is_alive).await;
    assert_eq!(lost.len(), 4, "a minute has not passed");
    let lost = live(&world, &mut controller, 20, is_alive).await;
    assert_eq!(lost.len(), 5);
}

#[tokio::test(flavor = "current_thread")]
async fn rate_limit_on_declaring_nodes_lost_survives_leader_change() {
    let world = nodes(9, one_zone);
    let is_alive = |id: &str| id != "n0" && id != "n1";
    let lost = live(&world, &mut controller(&world), 39, is_alive).await;
    assert_eq!(seconds(&lost), [30]);
    let lost = live(&world, &mut controller(&world), 60, is_alive).await;
    assert_eq!(
        seconds(&lost),
        [0, 50],
        "the first node was already lost under the previous leader"
    );
}

#[tokio::test(flavor = "current_thread")]
async fn fully_silent_fleet_of_one_or_two_nodes_is_declared_lost_after_ten_heartbeat_timeouts() {
    for count in [1, 2] {
        let world = nodes(count, one_zone);
        let lost = live(&world, &mut controller(&world), 400, |_| false).await;
        assert_eq!(seconds(&lost)[0], 300, "{count}");
    }
    let world = nodes(2, one_zone);
    let lost = live(&world, &mut controller(&world), 60, |id| id == "n0").await;
    assert_eq!(
        lost,
        [("n1".to_owned(), 30)],
        "the normal timeout applies while another node sends heartbeats"
    );
}

#[tokio::test(flavor = "current_thread")]
async fn heartbeat_that_arrives_just_before_a_node_is_declared_lost_cancels_the_declaration() {
    let world = nodes(4, one_zone);
    world.advance(30).await;
    for id in ["n0", "n2", "n3"] {
        world.heartbeat(id, 50.0);
    }
    let mut controller = controller(&world);
    let plan = controller.plan(&world.fleet(), world.now_ms());
    assert_eq!(plan.len(), 1);
    assert!(controller.still_silent(&world.fleet(), &plan[0], world.now_ms()));
    world.heartbeat("n1", 50.0);
    assert!(!controller.still_silent(&world.fleet(), &plan[0], world.now_ms()));
    // Once the heartbeat is replicated, the stale proposal to declare the node lost is rejected.
    world.reconcile(&mut Digest::new(Arc::clone(&world.liveness)));
    let stale = world.reject(Kind::DeclareLost(plan[0].clone()));
    assert_eq!(stale, navarch_proto::fleet::RejectionCode::Stale);
}

#[tokio::test(flavor = "current_thread")]
async fn terminating_instances_do_not_count_as_missing_heartbeats() {
    let world = TestFleet::new(vec![pool("a", 0, 9)]);
    for number in 0..8 {
        world.running(&format!("i{number}"), "a");
    }
    for number in 0..5 {
        let instance_id = format!("i{number}");
        world.accept(Kind::TerminateInstance(TerminateInstance {
            instance_id,
            ..TerminateInstance::default()
        }));
    }
    let is_alive = |id: &str| ["m-i6", "m-i7"].contains(&id);
    let lost = live(&world, &mut controller(&world), 100, is_alive).await;
    assert_eq!(lost, [("m-i5".to_owned(), 30)]);
}

#[tokio::test(flavor = "current_thread")]
async fn nodes_lost_long_ago_stop_counting_toward_the_circuit_breaker_threshold() {
    let world = nodes(9, one_zone);
    let mut controller = controller(&world);
    let is_alive = |id: &str| id[1..].parse::<usize>().unwrap() >= 4;
    assert_eq!(live(&world, &mut controller, 300, is_alive).await.len(), 4);
    // Two more nodes go silent. That makes 6 of 9 failing, until the four earlier losses leave the
    // breaker's time window.
    let is_alive = |id: &str| id[1..].parse::<usize>().unwrap() >= 6;
    let lost = live(&world, &mut controller, 900, is_alive).await;
    assert_eq!(lost.len(), 6);
    assert!(lost[4].1 > 200, "{lost:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn node_is_not_silent_while_it_follows_an_earlier_and_longer_interval() {
    let world = TestFleet::new(vec![crate::testing::pool("a", 1, 1)]);
    world.running("i1", "a");
    let (fleet, node) = (world.fleet(), world.node("m-i1"));
    world.liveness.record_heartbeat(node.number, world.now_ms(), None, 600_000);
    let is_silent = |ms| world.liveness.is_silent(&fleet, &node, fleet.log_time().plus_ms(ms));
    assert_eq!([590_000, 1_900_000].map(is_silent), [false, true]);
}
