use navarch_proto::fleet::{ApplyFleetSpec, Budget, HoldPool, SetLevel};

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
    world.accept(Kind::SetLevel(SetLevel { level: 1 }));
    let hold =
        |reason: &str| Kind::HoldPool(HoldPool { pool: "a".to_owned(), reason: reason.to_owned() });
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
    world.reconcile(&mut Alerts::default());
    assert_eq!(keys(&world), Vec::<String>::new());
    assert_eq!(world.events("alert"), ["alert-firing", "alert-resolved"]);
}

#[tokio::test(flavor = "current_thread")]
async fn each_cost_budget_threshold_fires_one_alert() {
    let mut thrifty = pool("a", 1, 5);
    thrifty.budget = Some(Budget { dollars_a_month: 10.0, at_percent: vec![50, 100], hold: false });
    let world = TestFleet::new(vec![pool("a", 1, 5)]);
    world.accept(Kind::SetLevel(SetLevel { level: 1 }));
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
