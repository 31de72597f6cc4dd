//! Tests of how breakers block replacements.

use navarch_proto::{
    api::HealthStatus,
    fleet::{BreakerScope, DeclareLost, PoolSpec, RecordBreaker, proposal::Kind},
};

use crate::testing::{TestFleet, pool, spec};

/// Returns a fleet whose pool `a` has ten running instances, room to grow and no replacement rate
/// limit.
fn world() -> TestFleet {
    let pool = PoolSpec {
        replace_at_once_percent: 100,
        replace_per_hour_percent: 100,
        ..pool("a", 10, 20)
    };
    let world = TestFleet::with_spec(spec(vec![pool]));
    for number in 0..10 {
        world.running(&format!("i{number}"), "a");
    }
    world
}

/// Sends heartbeats for all nodes except the first `silent` ones.
fn heartbeat(world: &TestFleet, silent: usize) {
    (silent..10).for_each(|number| world.heartbeat(&format!("m-i{number}"), 50.0));
}

fn lose(world: &TestFleet, node_id: &str) {
    let node = world.node(node_id);
    let last_seen_ms = world.fleet().last_seen(node.number).map_or(0, |seen| seen.at.as_ms());
    world.accept(Kind::DeclareLost(DeclareLost {
        node_id: node_id.to_owned(),
        last_seen_ms,
        node_revision: node.revision.0,
        reason: "silent".to_owned(),
    }));
}

/// Runs the operations controller. Returns whether a replacement for `i0` has been requested, and
/// why the pool's replacements are blocked.
fn operate(world: &TestFleet) -> (bool, String) {
    for _ in 0..3 {
        world.reconcile(&mut world.operations());
    }
    let held = world.fleet().pool("a").unwrap().replacement_held.to_string();
    (world.instance("i0").replaced_by.is_some(), held)
}

fn record(world: &TestFleet, open: bool, scope: BreakerScope, name: &str) {
    let fleet = world.fleet();
    let revision = fleet
        .breakers()
        .find(|(key, _)| {
            *key.name == *name && (scope != BreakerScope::Fleet || key.name.is_empty())
        })
        .map_or(0, |(_, breaker)| breaker.revision.0);
    world.accept(Kind::RecordBreaker(RecordBreaker {
        scope: scope.into(),
        name: name.to_owned(),
        open,
        reason: "6 of 9".to_owned(),
        breaker_revision: revision,
        ..RecordBreaker::default()
    }));
}

#[tokio::test(flavor = "current_thread")]
async fn open_circuit_breaker_blocks_node_replacement_and_records_the_reason() {
    for (scope, name, words) in [
        (BreakerScope::Fleet, "", "the fleet"),
        (BreakerScope::Pool, "a", "pool a"),
        (BreakerScope::Zone, "cloud//z1", "zone cloud//z1"),
    ] {
        let world = world();
        heartbeat(&world, 0);
        lose(&world, "m-i0");
        record(&world, true, scope, name);
        let held = format!("stopped by the circuit breaker of {words}: 6 of 9");
        assert_eq!(operate(&world), (false, held));
        let steps = world.reconcile(&mut world.operations()).steps;
        assert_eq!(steps, 0, "the reason must be recorded only once");
        record(&world, false, scope, name);
        assert_eq!(operate(&world), (true, String::new()));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn circuit_breaker_that_is_about_to_open_already_blocks_node_replacement() {
    let held = "stopped by the circuit breaker of the fleet, which is about to open";
    for (silent, unhealthy, is_blocked) in [(6, 0, true), (5, 0, false), (1, 5, true)] {
        let world = world();
        world.advance(20).await;
        lose(&world, "m-i0");
        for id in (1..=unhealthy).map(|number| format!("m-i{number}")) {
            for _ in 0..2 {
                world.report(&id, HealthStatus::Unhealthy, HealthStatus::Unknown);
            }
        }
        heartbeat(&world, silent);
        let expected = (!is_blocked, if is_blocked { held } else { "" }.to_owned());
        assert_eq!(operate(&world), expected, "{silent} silent, {unhealthy} unhealthy");
    }
}

/// The old instance must not be terminated during an outage just because its replacement is
/// running.
#[tokio::test(flavor = "current_thread")]
async fn open_circuit_breaker_pauses_node_replacement_in_progress() {
    let world = world();
    heartbeat(&world, 0);
    lose(&world, "m-i0");
    operate(&world);
    let new = world.instance("i0").replaced_by.as_ref().unwrap().to_string();
    record(&world, true, BreakerScope::Pool, "a");
    world.accept(Kind::RecordPurchase(navarch_proto::fleet::RecordPurchase {
        instance_id: new.clone(),
        provider_ref: format!("m-{new}"),
        ..Default::default()
    }));
    world.register(&format!("m-{new}"), "z1", None);
    world.heartbeat(&format!("m-{new}"), 0.0);
    world.report(&format!("m-{new}"), HealthStatus::Healthy, HealthStatus::Healthy);
    assert_eq!(operate(&world).1, "stopped by the circuit breaker of pool a: 6 of 9");
    assert_eq!(world.instance("i0").state.to_string(), "running");
    record(&world, false, BreakerScope::Pool, "a");
    operate(&world);
    assert_eq!(world.instance("i0").state.to_string(), "failed");
}

#[tokio::test(flavor = "current_thread")]
async fn zone_circuit_breaker_raises_no_alert_if_a_pool_circuit_breaker_already_has() {
    let (zone, pool) = ((BreakerScope::Zone, "cloud//z1"), (BreakerScope::Pool, "a"));
    for (order, alerts) in [([zone, pool], 2), ([pool, zone], 1)] {
        let (world, mut controller) = (world(), crate::alert::alerts::Alerts::default());
        for (scope, name) in order {
            record(&world, true, scope, name);
            world.reconcile(&mut controller);
            world.advance(360).await;
            world.reconcile(&mut controller);
        }
        assert_eq!(world.events("alert"), vec!["alert-firing"; alerts]);
    }
}
