//! Tests of the costs of spot and reserved machines that have no price of their own.

use bytes::Bytes;
use navarch_analysis::instance_info;
use navarch_fleet::{FleetState, LogTime, Price, UPPER_BOUND_NOTE};
use navarch_proto::{
    api::{CostGroup, CostInfo, RegisterNodeRequest},
    fleet::{
        AdoptMachine, FleetSpec, RecordPurchase, RegisterNode, RequestInstance, proposal::Kind,
    },
};
use navarch_scaling::{Autoscalers, LaunchHold, hold_label};
use navarch_store::{FleetStore, liveness::Liveness, testing::TestGroup};

use crate::{
    operator::instance::held_machines_test::{accept, apply},
    unpriced::{HourlyCost, cost_warnings},
};

const TYPE: &str = "p5.48xlarge";
const ON_DEMAND: &str = "{on-demand: 50}";

/// Returns a configuration with the pool `a`, which launches on `market` and may spend $90.
fn spec(prices: &str, market: &str) -> FleetSpec {
    let yaml = format!(
        "providers:\n  cloud: {{type: aws, region: us-east-1, prices: {{{TYPE}: {prices}}}}}\n\
         pools:\n  a: {{providers: [{{name: cloud, market: {market}}}], instance_type: h100-8x, \
         min_nodes: 2, max_nodes: 2, budget: {{dollars_a_month: 90, then: hold}}}}\n"
    );
    navarch_config::parse_fleet(&yaml, "").unwrap()
}

fn fleet(prices: &str, market: &str) -> FleetStore {
    let (store, _) = TestGroup::new().leading(1);
    apply(&store, spec(prices, market));
    store
}

/// Launches the instance `i1`, and records `price_per_hour` as its price.
fn launch(store: &FleetStore, market: &str, reservation: &str, price_per_hour: f64) {
    let launch = RequestInstance {
        instance_id: "i1".to_owned(),
        pool: "a".to_owned(),
        provider: "cloud".to_owned(),
        region: "us-east-1".to_owned(),
        instance_type: if market == "spot" { format!("{TYPE}:spot") } else { TYPE.to_owned() },
        market: market.to_owned(),
        reservation: reservation.to_owned(),
        request_body: Bytes::from_static(b"{}"),
        ..Default::default()
    };
    accept(store, Kind::RequestInstance(launch));
    let (instance_id, provider_ref) = ("i1".to_owned(), "m1".to_owned());
    let launched =
        RecordPurchase { instance_id, provider_ref, price_per_hour, ..Default::default() };
    accept(store, Kind::RecordPurchase(launched));
}

fn price(store: &FleetStore) -> Option<Price> {
    let fleet = store.view().fleet;
    fleet.price_of(fleet.instance("i1").unwrap())
}

fn total(fleet: &FleetState, by: CostGroup, now: LogTime) -> CostInfo {
    let costs = super::get_costs::costs(fleet, &Liveness::default(), by, (0, now.day()), now);
    let total = costs.total.unwrap();
    assert!(costs.costs.iter().all(|row| row.is_upper_bound == total.is_upper_bound), "{by:?}");
    total
}

#[tokio::test(flavor = "current_thread")]
async fn machine_counts_at_its_own_price_or_else_at_the_on_demand_price_as_an_upper_bound() {
    let both = "{on-demand: 50, spot: 20}";
    // Each row has the current prices, the market, the reservation, the recorded price, and the
    // expected price with whether it is an upper bound.
    let table = [
        (ON_DEMAND, "", "", 50.0, Some((50.0, false))),
        (ON_DEMAND, "spot", "", 50.0, Some((50.0, true))),
        (ON_DEMAND, "spot", "", 45.0, Some((45.0, true))),
        (ON_DEMAND, "spot", "", 0.0, Some((50.0, true))),
        (ON_DEMAND, "", "cr-1", 0.0, Some((50.0, true))),
        (both, "spot", "", 20.0, Some((20.0, false))),
        (both, "spot", "", 18.0, Some((18.0, false))),
        (both, "spot", "", 50.0, Some((50.0, true))),
        (both, "spot", "", 0.0, Some((20.0, false))),
        ("{spot: 20}", "", "cr-1", 0.0, None),
    ];
    for (prices, market, reservation, recorded, expected) in table {
        let store = fleet(prices, "spot");
        launch(&store, market, reservation, recorded);
        let actual = price(&store).map(|price| (price.per_hour, price.is_upper_bound));
        assert_eq!(actual, expected, "{prices} {market} {reservation} {recorded}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn adopted_machine_counts_at_the_on_demand_price_as_an_upper_bound() {
    for price_per_hour in [0.0, 50.0] {
        let store = fleet(ON_DEMAND, "on-demand");
        let (node_id, provider) = ("m1".to_owned(), "cloud".to_owned());
        let request = Some(RegisterNodeRequest { node_id, provider, ..Default::default() });
        accept(&store, Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
        let adopt = AdoptMachine {
            instance_id: "i1".to_owned(),
            pool: "a".to_owned(),
            provider: "cloud".to_owned(),
            provider_ref: "m1".to_owned(),
            region: "us-east-1".to_owned(),
            instance_type: TYPE.to_owned(),
            price_per_hour,
            by_operator: true,
            ..Default::default()
        };
        accept(&store, Kind::AdoptMachine(adopt));
        assert_eq!(price(&store), Some(Price { per_hour: 50.0, is_upper_bound: true }));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn spot_machine_without_its_own_price_spends_the_cost_budget_and_is_labeled_everywhere() {
    for recorded in [50.0, 0.0] {
        let store = fleet(ON_DEMAND, "spot");
        launch(&store, "spot", "", recorded);
        let fleet = store.view().fleet;
        let now = fleet.log_time().plus_ms(2 * 3_600_000);
        for by in [CostGroup::Pool, CostGroup::Provider, CostGroup::Day] {
            let total = total(&fleet, by, now);
            assert!((total.dollars - 100.0).abs() < 0.1, "{total:?}");
            assert_eq!((total.is_upper_bound, total.machines_without_price), (true, 0));
        }
        let hold = LaunchHold::of_cost_budget(&fleet, "a", now).unwrap().to_string();
        assert_eq!(hold_label(&hold), "budget");
        let (autoscalers, liveness) = (Autoscalers::default(), Liveness::default());
        let explained =
            crate::operator::explain::explain_pool(&fleet, "a", &autoscalers, &liveness, now);
        let mut findings = explained.unwrap().findings.into_iter();
        let finding = findings.find(|one| one.topic == "cost budget").unwrap().text;
        let caveat = HourlyCost::of_fleet(&fleet).caveat().unwrap();
        for text in [hold, finding, caveat, cost_warnings(&fleet).concat()] {
            assert!(text.contains(UPPER_BOUND_NOTE) && !text.contains("leaves out"), "{text}");
        }
        let info = instance_info(&fleet, fleet.instance("i1").unwrap());
        assert_eq!((info.price_per_hour, info.price_is_upper_bound), (50.0, true));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn cost_of_a_pool_without_machines_is_an_upper_bound_only_if_its_market_has_no_price() {
    for (prices, market, expected) in [
        (ON_DEMAND, "spot", true),
        (ON_DEMAND, "on-demand", false),
        ("{on-demand: 50, spot: 20}", "spot", false),
    ] {
        let store = fleet(prices, market);
        assert_eq!(store.view().fleet.has_upper_bound("a"), expected, "{prices} {market}");
    }
}
