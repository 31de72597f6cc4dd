//! A pool keeps the machines that it prefers to pay for.

use std::sync::Arc;

use bytes::Bytes;
use navarch_fleet::LogTime;
use navarch_proto::fleet::{
    PoolProvider, PoolSpec, RecordPurchase, RequestInstance, ScalePool, proposal::Kind,
};
use navarch_scaling::removal_order;
use rstest::rstest;

use super::unused_reservations::UnusedReservations;
use crate::{
    alert::sources::ProblemSource as _,
    testing::{TestFleet, pool, spec},
};

/// A machine's provider, market and price.
type Machine = (&'static str, &'static str, f64);

fn reservation_of(market: &str) -> String {
    if market == "reserved" { "cr-1".to_owned() } else { String::new() }
}

fn entry(name: &str, market: &str, priority: i32) -> PoolProvider {
    let (name, reservation, market) = (name.to_owned(), reservation_of(market), market.to_owned());
    PoolProvider { name, market, reservation, priority, weight: 1, ..PoolProvider::default() }
}

/// Returns a pool with the idle machines i1, i2 and so on, launched in that order.
async fn fleet_of(strategy: &str, providers: Vec<PoolProvider>, machines: &[Machine]) -> TestFleet {
    let pool = PoolSpec { providers, strategy: strategy.to_owned(), ..pool("a", 0, 9) };
    let world = TestFleet::with_spec(spec(vec![pool]));
    world.accept(Kind::ScalePool(ScalePool { pool: "a".into(), target: 9, ..Default::default() }));
    for (number, &(provider, market, price_per_hour)) in (1..).zip(machines) {
        let (instance_id, node) = (format!("i{number}"), format!("m-i{number}"));
        world.accept(Kind::RequestInstance(RequestInstance {
            instance_id: instance_id.clone(),
            pool: "a".to_owned(),
            provider: provider.to_owned(),
            region: "eu".to_owned(),
            instance_type: if market == "spot" { "h100-8x:spot" } else { "h100-8x" }.to_owned(),
            market: market.to_owned(),
            reservation: reservation_of(market),
            request_body: Bytes::from_static(b"{}"),
            ..RequestInstance::default()
        }));
        let provider_ref = node.clone();
        let purchase =
            RecordPurchase { instance_id, provider_ref, price_per_hour, ..Default::default() };
        world.accept(Kind::RecordPurchase(purchase));
        world.register(&node, "z1", None);
        world.heartbeat(&node, 0.0);
        world.advance(1).await;
    }
    world
}

fn order(world: &TestFleet) -> String {
    let fleet = world.fleet();
    let order = removal_order(&fleet, "a", 0, |node| world.liveness.last_seen(&fleet, node.number));
    order.iter().map(|one| one.id.as_str()).collect::<Vec<_>>().join(" ")
}

const RESERVED: Machine = ("cloud", "reserved", 31.0);
const SPOT: Machine = ("cloud", "spot", 20.0);
const ON_DEMAND: Machine = ("cloud", "", 55.0);
const DEARER: Machine = ("other", "", 70.0);

#[rstest]
#[case::reservation("", vec![entry("cloud", "reserved", 1), entry("cloud", "", 2)], &[RESERVED, ON_DEMAND], "i2 i1")]
#[case::reservation_as_fallback("cost", vec![entry("cloud", "spot", 1), entry("cloud", "reserved", 2)], &[RESERVED, SPOT], "i2 i1")]
#[case::fallback_of_spot("", vec![entry("cloud", "spot", 1), entry("cloud", "", 2)], &[SPOT, ON_DEMAND], "i2 i1")]
#[case::priority("", vec![entry("cloud", "", 2), entry("other", "", 1)], &[DEARER, ON_DEMAND], "i2 i1")]
#[case::cost("cost", vec![entry("cloud", "", 2), entry("other", "", 1)], &[ON_DEMAND, DEARER], "i2 i1")]
#[case::round_robin("round-robin", vec![entry("cloud", "", 1), entry("other", "", 2)], &[ON_DEMAND, DEARER], "i1 i2")]
#[case::base("", vec![PoolProvider { on_demand_base: 1, ..entry("cloud", "spot", 1) }], &[ON_DEMAND, SPOT, ON_DEMAND], "i3 i2 i1")]
#[tokio::test(flavor = "current_thread")]
async fn removals_reverse_the_order_of_launches(
    #[case] strategy: &str,
    #[case] providers: Vec<PoolProvider>,
    #[case] machines: &[Machine],
    #[case] expected: &str,
) {
    assert_eq!(order(&fleet_of(strategy, providers, machines).await), expected);
}

#[tokio::test(flavor = "current_thread")]
async fn price_decides_among_busy_machines_but_an_idle_one_goes_first() {
    let providers = vec![entry("cloud", "reserved", 1), entry("cloud", "", 2)];
    let world = fleet_of("", providers, &[RESERVED, ON_DEMAND, RESERVED]).await;
    world.heartbeat("m-i1", 40.0);
    world.heartbeat("m-i2", 60.0);
    assert_eq!(order(&world), "i3 i2 i1");
}

#[rstest]
#[case::room(Some(1), ON_DEMAND, true)]
#[case::full(Some(0), ON_DEMAND, false)]
#[case::unknown(None, ON_DEMAND, false)]
#[case::nothing_on_demand(Some(1), RESERVED, false)]
#[tokio::test(flavor = "current_thread")]
async fn reservation_with_room_beside_a_machine_on_demand_is_a_problem(
    #[case] free: Option<u32>,
    #[case] machine: Machine,
    #[case] is_problem: bool,
) {
    let providers = vec![entry("cloud", "reserved", 1), entry("cloud", "", 2)];
    let world = fleet_of("", providers, &[machine]).await;
    world.cloud().reserve(free);
    let (fleet, now_ms) = (world.fleet(), world.now_ms());
    world.providers.refresh_reservations(&fleet, |_| true, LogTime::from_ms(now_ms)).await;
    let problems = UnusedReservations(Arc::clone(&world.providers)).problems(&fleet, now_ms);
    let keys: Vec<_> = problems.iter().map(|one| one.key.as_str()).collect();
    assert_eq!(keys, is_problem.then_some("unused-reservation/a").as_slice());
}
