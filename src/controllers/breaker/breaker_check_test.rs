//! Tests of how breakers block replacements.

use navarch_fleet::HIGHEST_LEVEL;
use navarch_proto::{
    api::HealthStatus,
    fleet::{
        BreakerForce, BreakerScope, DeclareLost, OverrideBreaker, PoolSpec, RecordBreaker,
        proposal::Kind,
    },
};

use std::sync::Arc;

use crate::{
    compat::replacement::replacer::Replacer,
    testing::{TestFleet, pool, spec, words},
};

/// Returns a fleet whose pool `a` has ten running instances, room to grow and no replacement rate
/// limit.
fn world(level: u32) -> TestFleet {
    let pool = PoolSpec {
        replace_at_once_percent: 100,
        replace_per_hour_percent: 100,
        ..pool("a", 10, 20)
    };
    let world = TestFleet::at_level(level, spec(vec![pool]));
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

fn planned(world: &TestFleet) -> Vec<String> {
    let mut number = 0;
    let new_id = || {
        number += 1;
        format!("new{number}")
    };
    let replacer = Replacer::new(Arc::clone(&world.providers), Arc::clone(&world.liveness));
    words(&replacer.plan(&world.fleet(), world.now_ms(), new_id))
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
        let world = world(HIGHEST_LEVEL);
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
async fn open_circuit_breaker_blocks_node_replacement_and_records_the_reason_below_level_2() {
    for (scope, name, words) in [
        (BreakerScope::Fleet, "", "the fleet"),
        (BreakerScope::Pool, "a", "pool a"),
        (BreakerScope::Zone, "cloud//z1", "zone cloud//z1"),
    ] {
        let world = world(1);
        heartbeat(&world, 0);
        lose(&world, "m-i0");
        assert_eq!(planned(&world), ["order for i0"]);
        record(&world, true, scope, name);
        let held =
            format!("hold-replacement a \"stopped by the circuit breaker of {words}: 6 of 9\"");
        assert_eq!(planned(&world), [held]);
        world.reconcile(&mut Replacer::new(
            Arc::clone(&world.providers),
            Arc::clone(&world.liveness),
        ));
        assert_eq!(planned(&world), [""; 0], "the hold must be recorded only once");
        record(&world, false, scope, name);
        assert_eq!(planned(&world), ["order for i0", "hold-replacement a \"\""]);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn circuit_breaker_that_is_about_to_open_already_blocks_node_replacement() {
    let held = "stopped by the circuit breaker of the fleet, which is about to open";
    for (silent, unhealthy, is_blocked) in [(6, 0, true), (5, 0, false), (1, 5, true)] {
        let world = world(HIGHEST_LEVEL);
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

#[tokio::test(flavor = "current_thread")]
async fn circuit_breaker_that_is_about_to_open_already_blocks_node_replacement_below_level_2() {
    let world = world(1);
    world.advance(20).await;
    lose(&world, "m-i0");
    heartbeat(&world, 6);
    let held = "hold-replacement a \"stopped by the circuit breaker of the fleet, which is about to open\"";
    assert_eq!(planned(&world), [held]);
    heartbeat(&world, 5);
    assert_eq!(planned(&world), ["order for i0"]);
    for number in 1..6 {
        for _ in 0..2 {
            let id = format!("m-i{number}");
            world.report(&id, HealthStatus::Unhealthy, HealthStatus::Unknown);
        }
    }
    heartbeat(&world, 1);
    assert_eq!(planned(&world), [held], "5 newly unhealthy and one lost of 10");
}

/// The old instance must not be terminated during an outage just because its replacement is
/// running.
#[tokio::test(flavor = "current_thread")]
async fn open_circuit_breaker_pauses_node_replacement_in_progress() {
    let world = world(HIGHEST_LEVEL);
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
async fn open_circuit_breaker_pauses_node_replacement_in_progress_below_level_2() {
    let world = world(1);
    heartbeat(&world, 0);
    lose(&world, "m-i0");
    world.reconcile(&mut Replacer::new(Arc::clone(&world.providers), Arc::clone(&world.liveness)));
    let new = world.instance("i0").replaced_by.as_ref().unwrap().to_string();
    world.accept(Kind::RecordPurchase(navarch_proto::fleet::RecordPurchase {
        instance_id: new.clone(),
        provider_ref: format!("m-{new}"),
        ..Default::default()
    }));
    world.register(&format!("m-{new}"), "z1", None);
    assert_eq!(planned(&world), ["fail i0 FAILURE_KIND_NODE_LOST"]);
    world.accept(Kind::OverrideBreaker(OverrideBreaker {
        scope: BreakerScope::Pool.into(),
        name: "a".to_owned(),
        force: BreakerForce::Open.into(),
        duration_ms: 60_000,
        reason: "wait".to_owned(),
        breaker_revision: 0,
    }));
    assert_eq!(
        planned(&world),
        ["hold-replacement a \"stopped by the circuit breaker of pool a: wait\""]
    );
}

#[tokio::test(flavor = "current_thread")]
async fn zone_circuit_breaker_raises_no_alert_if_a_pool_circuit_breaker_already_has() {
    let (zone, pool) = ((BreakerScope::Zone, "cloud//z1"), (BreakerScope::Pool, "a"));
    for (order, alerts) in [([zone, pool], 2), ([pool, zone], 1)] {
        let (world, mut controller) =
            (world(HIGHEST_LEVEL), crate::alert::alerts::Alerts::default());
        for (scope, name) in order {
            record(&world, true, scope, name);
            world.reconcile(&mut controller);
            world.advance(360).await;
            world.reconcile(&mut controller);
        }
        assert_eq!(world.events("alert"), vec!["alert-firing"; alerts]);
    }
}
