use std::sync::Arc;

use navarch_analysis::list_problems;
use navarch_proto::fleet::{
    ApplyFleetSpec, BreakerScope, Budget, HoldPool, OverrideBreaker, RecordBreaker,
};
use navarch_provider::{CallCounts, ProviderError};

use super::*;
use crate::testing::{TestFleet, pool, spec};

fn keys(world: &TestFleet) -> Vec<String> {
    let fleet = world.fleet();
    let firing = fleet.alerts().filter(|alert| alert.over.is_none());
    firing.map(|alert| alert.key.to_string()).collect()
}

#[tokio::test(flavor = "current_thread")]
async fn pool_below_target_fires_one_alert_after_thirty_minutes() {
    let world = TestFleet::new(vec![pool("a", 2, 5)]);
    let hold = |reason: &str| {
        Kind::HoldPool(HoldPool {
            pool: "a".to_owned(),
            reason: reason.to_owned(),
            kind: String::new(),
        })
    };
    world.accept(hold("no capacity"));
    let mut controller = Alerts::default();
    world.reconcile(&mut controller);
    world.advance(1_700).await;
    world.reconcile(&mut controller);
    assert_eq!(keys(&world), Vec::<String>::new(), "the shortage has not lasted long enough");
    world.advance(200).await;
    for mut controller in [controller, Alerts::default()] {
        world.reconcile(&mut controller);
        assert_eq!(keys(&world), ["pool-short/a"]);
    }
    assert_eq!(world.events("alert").len(), 1);
    world.accept(hold(""));
    world.running("i1", "a");
    world.reconcile(&mut Alerts::default());
    assert_eq!(keys(&world), ["pool-short/a"], "one machine is still missing");
    world.running("i2", "a");
    world.reconcile(&mut Alerts::default());
    assert_eq!(keys(&world), Vec::<String>::new());
    assert_eq!(world.events("alert"), ["alert-firing", "alert-resolved"]);
}

#[tokio::test(flavor = "current_thread")]
async fn pool_that_cannot_launch_its_spare_is_short() {
    let mut spec = pool("a", 1, 5);
    spec.spares = 1;
    let world = TestFleet::new(vec![spec]);
    world.running("i1", "a");
    world.accept(Kind::HoldPool(HoldPool {
        pool: "a".to_owned(),
        reason: "sold out".to_owned(),
        kind: String::new(),
    }));
    let problems = list_problems(&world.fleet(), world.store.log_time());
    assert_eq!(problems[0].text, "pool a has 1 of 2 machines, including spares: sold out");
}

#[tokio::test(flavor = "current_thread")]
async fn each_cost_budget_threshold_fires_one_alert() {
    let mut thrifty = pool("a", 1, 5);
    thrifty.budget = Some(Budget { dollars_a_month: 10.0, at_percent: vec![50, 100], hold: false });
    let world = TestFleet::new(vec![pool("a", 1, 5)]);
    let spec = Some(spec(vec![thrifty]));
    world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec { spec, ..ApplyFleetSpec::default() }));
    world.running("i1", "a");
    let price = world.instance("i1").price_per_hour;
    let mut controller = Alerts::default();
    let mut alert_counts = Vec::new();
    for percent in [40.0, 55.0, 60.0, 110.0] {
        let spent_s = Duration::from_secs_f64(percent / 100.0 * 10.0 / price * 3_600.0).as_secs();
        let passed_s =
            (world.store.log_time_ms() - world.instance("i1").created_at.as_ms()) / 1_000;
        world.advance(spent_s.saturating_sub(passed_s)).await;
        world.reconcile(&mut controller);
        alert_counts.push(keys(&world).len());
    }
    assert_eq!(alert_counts, [0, 1, 1, 2], "passing 100 % must not resolve the alert for 50 %");
    let events = world.events("alert");
    assert_eq!(events.iter().filter(|kind| *kind == "alert-firing").count(), 2, "{events:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn alert_for_a_failing_provider_survives_a_leader_change_until_a_provider_call_succeeds() {
    let (world, calls) = (TestFleet::new(vec![pool("a", 0, 5)]), Arc::new(CallCounts::default()));
    let mut controller = Alerts::default().with_source(Box::new(Arc::clone(&calls)));
    let mut firing = || {
        world.reconcile(&mut controller);
        keys(&world)
    };
    for _ in 0..2 {
        calls.note::<()>("cloud", &Err(ProviderError::Unanswered("timeout".into())));
        assert_eq!(firing(), [""; 0]);
        world.advance(601).await;
    }
    assert_eq!(firing(), ["provider/cloud/failing"]);
    calls.forget_failures();
    assert_eq!(firing(), ["provider/cloud/failing"]);
    calls.note("cloud", &Ok(()));
    assert_eq!(firing(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn breaker_alert_is_not_resolved_by_forcing_the_breaker_open() {
    let (world, mut controller) = (TestFleet::new(vec![pool("a", 0, 5)]), Alerts::default());
    let (scope, name, reason) = (BreakerScope::Pool.into(), "a".to_owned(), "6 of 9".to_owned());
    let open = RecordBreaker { scope, name, reason, open: true, ..Default::default() };
    world.accept(Kind::RecordBreaker(open.clone()));
    world.reconcile(&mut controller);
    world.advance(1_800).await;
    world.reconcile(&mut controller);
    let RecordBreaker { name, reason, .. } = open;
    let (force, duration_ms) = (navarch_proto::fleet::BreakerForce::Open.into(), 60_000);
    let force = OverrideBreaker { scope, name, reason, force, duration_ms, breaker_revision: 0 };
    world.accept(Kind::OverrideBreaker(force));
    world.reconcile(&mut controller);
    assert_eq!(keys(&world), ["breaker/pool a"]);
}

#[tokio::test(flavor = "current_thread")]
async fn zone_breaker_alert_is_suppressed_only_by_the_breaker_of_a_pool_in_that_zone() {
    for (open_pool, alerts) in [("a", 1), ("b", 2)] {
        let world = TestFleet::new(vec![pool("a", 0, 5), pool("b", 0, 5)]);
        world.running("i1", "a");
        for (scope, name) in [(BreakerScope::Zone, "cloud//z1"), (BreakerScope::Pool, open_pool)] {
            let (scope, name, reason) = (scope.into(), name.to_owned(), "6 of 9".to_owned());
            let open = RecordBreaker { scope, name, reason, open: true, ..Default::default() };
            world.accept(Kind::RecordBreaker(open));
        }
        let now = LogTime::from_ms(world.store.log_time_ms());
        assert_eq!(list_problems(&world.fleet(), now).len(), alerts, "pool {open_pool}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn lasting_overload_fires_an_alert_that_survives_a_leader_change() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    let source = crate::alert::sources::Agents(Arc::clone(&world.liveness));
    let mut controller = Alerts::default().with_source(Box::new(source));
    for _ in 0..=10 {
        assert_eq!(keys(&world), Vec::<String>::new());
        world.liveness.refused_connections().record_deferral();
        world.reconcile(&mut controller);
        world.advance(60).await;
    }
    world.liveness.open_session(world.store.log_time_ms());
    world.reconcile(&mut controller);
    assert_eq!(keys(&world), ["overload"]);
    world.advance(600).await;
    world.reconcile(&mut controller);
    assert_eq!(keys(&world), Vec::<String>::new());
}

#[tokio::test(flavor = "current_thread")]
async fn health_policy_that_the_leader_cannot_load_is_a_problem_until_it_is_replaced() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    let source = Box::<navarch_health::HealthEvaluator>::default();
    let mut controller = Alerts::default().with_source(source);
    for (policy, expected) in [("version: v9\nrules: []\n", "health-rule"), ("", "")] {
        let mut spec = spec(vec![pool("a", 0, 5)]);
        policy.clone_into(&mut spec.policy_yaml);
        let spec = Some(spec);
        world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec { spec, ..ApplyFleetSpec::default() }));
        world.reconcile(&mut controller);
        let listed = list_problems(&world.fleet(), LogTime::from_ms(world.now_ms()));
        assert_eq!(listed.into_iter().map(|one| one.key).collect::<String>(), expected);
        assert_eq!(keys(&world).concat(), expected);
    }
}
