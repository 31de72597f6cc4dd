use navarch_analysis::plan_acknowledgment;
use navarch_fleet::EventKind;
use navarch_proto::{
    api::HealthStatus,
    fleet::{ClearRuleVerdicts, ForgetNode, RecordVerdict},
};

use super::*;
use crate::{
    node::lost_nodes::LostNodes,
    testing::{TestFleet, pool},
};

const WINDOW_S: u64 = 600;

/// Returns a fleet with standalone nodes `n0`, `n1`, ... in pool `a`. `zone` maps a node's number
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

/// One leader's breaker and lost-node controllers.
struct Leader {
    breaker: Breaker,
    lost: LostNodes,
}

impl Leader {
    fn of(world: &TestFleet) -> Self {
        let missing_instances = MissingInstances::default();
        Self {
            breaker: Breaker::new(Arc::clone(&world.liveness), missing_instances.clone()),
            lost: LostNodes::new(Arc::clone(&world.liveness), missing_instances),
        }
    }

    /// Runs both controllers once per second, with heartbeats every ten seconds from all but the
    /// first `silent` nodes. The lost-node controller runs before the breaker, which is the riskier
    /// order.
    async fn live(&mut self, world: &TestFleet, seconds: u64, silent: usize) {
        for second in 0..seconds {
            if second % 10 == 0 {
                for node in world.fleet().nodes() {
                    let id = node.id.as_str();
                    if id[1..].parse::<usize>().unwrap() >= silent {
                        world.heartbeat(id, 50.0);
                    }
                }
            }
            world.reconcile(&mut self.lost);
            world.reconcile(&mut self.breaker);
            world.advance(1).await;
        }
    }
}

fn lost(world: &TestFleet) -> usize {
    world.fleet().nodes().filter(|node| node.is_lost()).count()
}

/// Returns the names of the open breakers, such as `pool a`.
fn open(world: &TestFleet) -> Vec<String> {
    let now = LogTime::from_ms(world.now_ms());
    let fleet = world.fleet();
    let open = fleet.breakers().filter(|(_, breaker)| breaker.is_open(now));
    open.map(|(key, _)| key.to_string()).collect()
}

fn breaker(world: &TestFleet, key: &BreakerKey) -> Record {
    (**world.fleet().breaker(key).unwrap()).clone()
}

fn force(world: &TestFleet, force: BreakerForce, seconds: u64) {
    world.accept(Kind::OverrideBreaker(OverrideBreaker {
        scope: fleet::BreakerScope::Pool.into(),
        name: "a".to_owned(),
        force: force.into(),
        duration_ms: seconds * 1_000,
        reason: "a test".to_owned(),
        breaker_revision: 0,
    }));
}

/// Records an unhealthy verdict from the rule `bad`.
fn unhealthy(world: &TestFleet, node_id: &str) {
    world.accept(Kind::RecordVerdict(RecordVerdict {
        node_id: node_id.to_owned(),
        verdict: HealthStatus::Unhealthy.into(),
        events: HealthStatus::Unhealthy.into(),
        rule: "bad".to_owned(),
        policy_revision: world.fleet().policy_revision(),
        node_incarnation: world.node(node_id).incarnation,
        ..RecordVerdict::default()
    }));
}

#[tokio::test(flavor = "current_thread")]
async fn circuit_breaker_opens_when_many_nodes_miss_heartbeats_and_closes_after_recovery_window() {
    // Zone z0 has n0 to n6 and z1 has the rest, so six silent nodes exceed the threshold of the
    // pool and of z0.
    let world = nodes(10, |number| if number < 7 { "z0".to_owned() } else { "z1".to_owned() });
    let mut leader = Leader::of(&world);
    leader.live(&world, 100, 0).await;
    assert!(
        open(&world).is_empty() && !leader.breaker.troubled,
        "a healthy fleet must not be scanned"
    );
    leader.live(&world, 300, 6).await;
    assert_eq!(open(&world), ["pool a", "zone cloud//z0"]);
    let opening = breaker(&world, &BreakerKey::pool("a")).opening.unwrap();
    assert_eq!((opening.counts.silent, opening.counts.size), (6, 10));
    assert!(opening.reason.contains("6 silent and 0 newly unhealthy of 10 nodes, more than 55 %"));
    // Three silent nodes keep the breakers of the pool (10 nodes) and the zone (7 nodes) open. With
    // two silent nodes, both breakers can close.
    leader.live(&world, 2 * WINDOW_S, 3).await;
    assert_eq!((open(&world).len(), lost(&world)), (2, 0));
    leader.live(&world, WINDOW_S - 20, 2).await;
    assert_eq!((open(&world).len(), lost(&world)), (2, 0), "the window is not over");
    leader.live(&world, 30, 2).await;
    assert!(open(&world).is_empty());
    assert_eq!(lost(&world), 0, "heartbeat timeouts restart when the breaker closes");
    leader.live(&world, 31, 2).await;
    assert_eq!(lost(&world), 1, "after one timeout, a tenth of the pool may be lost per minute");
    leader.live(&world, 60, 2).await;
    assert_eq!((lost(&world), open(&world).len()), (2, 0));
    let kinds = world.events("breaker");
    let [opened, closed] =
        [EventKind::BreakerOpened, EventKind::BreakerClosed].map(EventKind::as_str);
    assert_eq!(kinds, [opened, opened, closed, closed]);
}

/// A new leader has not observed any missed heartbeats yet, and must not mistake that for recovery.
#[tokio::test(flavor = "current_thread")]
async fn leader_change_neither_closes_circuit_breaker_nor_restarts_its_recovery_window() {
    let mut world = nodes(10, one_zone);
    Leader::of(&world).live(&world, 60, 6).await;
    assert_eq!(open(&world).len(), 3, "the pool, its zone, and every zone");
    for _ in 0..30 {
        world.new_session();
        Leader::of(&world).live(&world, 28, 6).await;
        assert_eq!((open(&world).len(), lost(&world)), (3, 0));
        let calm = breaker(&world, &BreakerKey::pool("a")).opening.unwrap().calm_since;
        assert_eq!(calm, None, "a new leader must not treat unobserved silence as recovery");
    }
    Leader::of(&world).live(&world, 300, 0).await;
    let calm = breaker(&world, &BreakerKey::pool("a")).opening.unwrap().calm_since;
    world.new_session();
    Leader::of(&world).live(&world, 200, 0).await;
    assert_eq!(open(&world).len(), 3);
    assert_eq!(breaker(&world, &BreakerKey::pool("a")).opening.unwrap().calm_since, calm);
    Leader::of(&world).live(&world, 120, 0).await;
    assert!(open(&world).is_empty());
    assert_eq!(lost(&world), 0);
}

#[tokio::test(flavor = "current_thread")]
async fn missing_heartbeats_in_all_zones_open_the_fleet_wide_circuit_breaker() {
    let world = nodes(12, |number| format!("z{}", number % 2));
    world.register("n99", "z0", None);
    let mut leader = Leader::of(&world);
    leader.live(&world, 120, 8).await;
    let expected = ["the fleet", "pool a", "zone cloud//z0", "zone cloud//z1"];
    assert_eq!((open(&world), lost(&world)), (expected.map(str::to_owned).to_vec(), 0));
    // When one zone recovers, the fleet breaker closes and the other zone's breaker stays open.
    for second in 0..=WINDOW_S + 10 {
        if second % 10 == 0 {
            for number in [1, 3, 5, 7, 9, 11, 99] {
                world.heartbeat(&format!("n{number}"), 50.0);
            }
        }
        world.reconcile(&mut leader.breaker);
        world.advance(1).await;
    }
    assert_eq!(open(&world), ["pool a", "zone cloud//z0"]);
}

#[tokio::test(flavor = "current_thread")]
async fn circuit_breaker_stays_open_while_many_nodes_are_marked_unhealthy() {
    let world = nodes(10, one_zone);
    let mut leader = Leader::of(&world);
    leader.live(&world, 30, 0).await;
    for number in 0..5 {
        let id = format!("n{number}");
        unhealthy(&world, &id);
    }
    leader.live(&world, 30, 0).await;
    assert!(open(&world).is_empty(), "5 of 10 is below the threshold");
    unhealthy(&world, "n5");
    leader.live(&world, 2, 0).await;
    assert_eq!(open(&world), ["the fleet", "pool a", "zone cloud//z1"]);
    leader.live(&world, 3 * WINDOW_S, 0).await;
    assert_eq!(open(&world).len(), 3, "the unhealthy verdicts are still active");
    world.accept(Kind::ClearRuleVerdicts(ClearRuleVerdicts {
        rule: "bad".to_owned(),
        pool: String::new(),
        reason: "it was wrong".to_owned(),
    }));
    leader.live(&world, WINDOW_S + 10, 0).await;
    assert!(open(&world).is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn nodes_that_become_unhealthy_far_apart_in_time_do_not_open_the_circuit_breaker() {
    let world = nodes(10, one_zone);
    let mut leader = Leader::of(&world);
    for number in 0..8 {
        let id = format!("n{number}");
        unhealthy(&world, &id);
        leader.live(&world, WINDOW_S / 4, 0).await;
        assert!(open(&world).is_empty());
    }
}

#[tokio::test(flavor = "current_thread")]
async fn circuit_breaker_override_applies_until_it_expires() {
    let zone = |number| format!("z{}", number % 5);
    let world = nodes(10, zone);
    let mut leader = Leader::of(&world);
    // With n0 to n5 silent, only z0 loses both of its nodes, and two nodes are too few to open a
    // zone breaker.
    leader.live(&world, 60, 6).await;
    assert_eq!(open(&world), ["pool a"]);
    force(&world, BreakerForce::Closed, 200);
    leader.live(&world, 29, 6).await;
    assert_eq!(lost(&world), 0, "heartbeat timeouts restart at the override");
    leader.live(&world, 165, 6).await;
    assert_eq!(lost(&world), 3, "a tenth of the pool may be lost per minute");
    leader.live(&world, 60, 6).await;
    assert_eq!(
        (open(&world), lost(&world)),
        (vec!["pool a".to_owned()], 3),
        "the override has expired"
    );
    assert_eq!(world.events("breaker-reset").len(), 1);
    force(&world, BreakerForce::Closed, 100);
    world.accept(Kind::OverrideBreaker(OverrideBreaker {
        scope: fleet::BreakerScope::Pool.into(),
        name: "a".to_owned(),
        reason: "no, wait".to_owned(),
        ..OverrideBreaker::default()
    }));
    leader.live(&world, 60, 6).await;
    assert_eq!((open(&world).len(), lost(&world)), (1, 3));
}

#[tokio::test(flavor = "current_thread")]
async fn no_node_is_declared_lost_while_circuit_breaker_is_forced_open() {
    let world = nodes(10, one_zone);
    let mut leader = Leader::of(&world);
    force(&world, BreakerForce::Open, 300);
    leader.live(&world, 299, 1).await;
    assert_eq!(lost(&world), 0);
    leader.live(&world, 29, 1).await;
    assert_eq!(lost(&world), 0, "heartbeat timeouts restart when the override expires");
    leader.live(&world, 5, 1).await;
    assert_eq!(lost(&world), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn instances_missing_from_provider_listing_count_toward_circuit_breaker_threshold() {
    let world = TestFleet::new(vec![pool("a", 0, 9)]);
    for number in 0..6 {
        world.running(&format!("i{number}"), "a");
    }
    let missing_instances = MissingInstances::default();
    let mut controller = Breaker::new(Arc::clone(&world.liveness), missing_instances.clone());
    let heartbeat = || (0..6).for_each(|number| world.heartbeat(&format!("m-i{number}"), 50.0));
    heartbeat();
    missing_instances.listed("cloud", (0..3).map(|number| format!("i{number}")));
    world.reconcile(&mut controller);
    assert!(open(&world).is_empty(), "3 of 6 is below the threshold");
    missing_instances.listed("cloud", (0..4).map(|number| format!("i{number}")));
    world.reconcile(&mut controller);
    assert_eq!(open(&world), ["the fleet", "pool a", "zone cloud//z1"]);
    missing_instances.retain(|_| false);
    world.reconcile(&mut controller);
    assert_eq!(open(&world).len(), 3);
    world.advance(WINDOW_S + 1).await;
    heartbeat();
    world.reconcile(&mut controller);
    world.advance(WINDOW_S + 1).await;
    heartbeat();
    world.reconcile(&mut controller);
    assert!(open(&world).is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn zone_circuit_breaker_closes_when_the_zone_has_no_nodes() {
    let world = nodes(8, |number| if number < 4 { "z0".to_owned() } else { "z1".to_owned() });
    let mut leader = Leader::of(&world);
    leader.live(&world, 60, 4).await;
    assert_eq!(open(&world), ["zone cloud//z0"]);
    for number in 0..4 {
        world.accept(Kind::ForgetNode(ForgetNode { node_id: format!("n{number}") }));
    }
    leader.live(&world, WINDOW_S + 10, 4).await;
    assert!(open(&world).is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn one_silent_node_does_not_keep_the_fleets_breaker_open() {
    let world = nodes(8, one_zone);
    let mut leader = Leader::of(&world);
    leader.live(&world, 60, 8).await;
    assert_eq!(open(&world)[0], "the fleet");
    for number in 1..8 {
        world.accept(Kind::ForgetNode(ForgetNode { node_id: format!("n{number}") }));
    }
    leader.live(&world, WINDOW_S + 10, 8).await;
    assert_eq!(open(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn acknowledgment_of_a_pools_breaker_ends_when_more_nodes_go_silent() {
    let world = nodes(20, one_zone);
    let mut leader = Leader::of(&world);
    leader.live(&world, 100, 0).await;
    leader.live(&world, 300, 13).await;
    let now = LogTime::from_ms(world.now_ms());
    let plan = plan_acknowledgment(&world.fleet(), "breaker/pool a", now).unwrap();
    let (reason, until_ms) = ("known".to_owned(), now.as_ms() + 86_400_000);
    world.accept(Kind::AcknowledgeProblem(fleet::AcknowledgeProblem { reason, until_ms, ..plan }));
    for (silent, is_acknowledged) in [(13, true), (12, true), (13, true), (16, false)] {
        leader.live(&world, 120, silent).await;
        assert_eq!(world.fleet().acknowledgments().count() == 1, is_acknowledged, "{silent}");
    }
}
