//! Reports machines without their own price, whose cost is unknown or an upper bound.

use navarch_fleet::{EXTERNAL_PROVIDER, FleetState, LogTime, Price, UPPER_BOUND_NOTE};
use navarch_util::plural;

/// A billed instance, or a node of an external pool.
pub(crate) struct BilledMachine<'a> {
    pub(crate) pool: &'a str,
    pub(crate) provider: &'a str,
    pub(crate) since: LogTime,
    pub(crate) price: Option<Price>,
}

/// Returns all machines that cost money now.
pub(crate) fn billed_machines(fleet: &FleetState) -> impl Iterator<Item = BilledMachine<'_>> {
    let instances = fleet.billed_instances().map(|one| BilledMachine {
        pool: one.pool.as_str(),
        provider: one.provider.as_str(),
        since: one.rented_from(),
        price: fleet.price_of(one),
    });
    instances.chain(fleet.pools().flat_map(|pool| members(fleet, pool.name.as_str())))
}

fn members<'a>(fleet: &'a FleetState, pool: &'a str) -> impl Iterator<Item = BilledMachine<'a>> {
    let (provider, price) = (EXTERNAL_PROVIDER, fleet.member_price(pool));
    let nodes = fleet.external_pool(pool).into_iter().flat_map(|_| fleet.nodes_in_pool(pool));
    let members = nodes.filter(|node| node.instance_id.is_none());
    members.map(move |node| BilledMachine { pool, provider, since: node.pool_since, price })
}

/// The current cost of a pool or of the fleet, and what makes its costs inexact.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HourlyCost {
    /// The sum of the known prices, in US dollars per hour.
    pub(crate) dollars: f64,
    /// The number of billed machines that have no price at all.
    unpriced: usize,
    has_upper_bound: bool,
}

impl HourlyCost {
    pub(crate) fn of_pool(fleet: &FleetState, pool: &str) -> Self {
        let has_upper_bound = fleet.has_upper_bound(pool);
        let prices = fleet.billed_in_pool(pool).map(|one| fleet.price_of(one));
        let prices = prices.chain(members(fleet, pool).map(|one| one.price));
        Self { has_upper_bound, ..Self::of(prices) }
    }

    pub(crate) fn of_fleet(fleet: &FleetState) -> Self {
        let has_upper_bound = fleet.pools().any(|pool| fleet.has_upper_bound(pool.name.as_str()));
        Self { has_upper_bound, ..Self::of(billed_machines(fleet).map(|one| one.price)) }
    }

    /// Returns whether there are machines, and none of them has a price.
    pub(crate) fn is_unknown(self) -> bool {
        self.unpriced > 0 && self.dollars <= 0.0
    }

    fn of(prices: impl Iterator<Item = Option<Price>>) -> Self {
        let mut cost = Self::default();
        for price in prices {
            match price {
                Some(price) => cost.dollars += price.per_hour,
                None => cost.unpriced += 1,
            }
        }
        cost
    }

    /// Returns why the costs are inexact, or `None` if they are exact.
    pub(crate) fn caveat(self) -> Option<String> {
        match (self.unpriced, self.has_upper_bound) {
            (0, false) => None,
            (0, true) => Some(UPPER_BOUND_NOTE.to_owned()),
            (count, false) => Some(left_out(count)),
            (count, true) => Some(format!("{}; other {UPPER_BOUND_NOTE}", left_out(count))),
        }
    }
}

/// Returns a clause stating that a cost total excludes `count` machines without a price.
fn left_out(count: usize) -> String {
    format!(
        "leaves out {count} {} no price",
        plural(count, "machine that has", "machines that have")
    )
}

/// Returns the warnings about cost budgets over machines without their own price.
pub(crate) fn cost_warnings(fleet: &FleetState) -> Vec<String> {
    let mut warnings = Vec::new();
    let pools = fleet.spec().into_iter().flat_map(|spec| &spec.pools);
    for name in pools.filter(|pool| pool.budget.is_some()).map(|pool| &pool.name) {
        let unpriced = HourlyCost::of_pool(fleet, name).unpriced;
        if unpriced > 0 {
            let left_out = left_out(unpriced);
            let first = fleet.billed_in_pool(name).find(|one| fleet.price_of(one).is_none());
            let provider = first.and_then(|one| fleet.provider_spec(one.provider.as_str()));
            let remedy = match provider.map(|spec| spec.r#type.as_str()) {
                None => "set `external.price_per_hour`",
                Some("aws" | "gcp" | "kubernetes") => "set the provider's `prices`",
                Some("static") => "set each host's `price_per_hour` before its launch",
                Some(_) => "the provider must report `price_per_hour` at the launch",
            };
            warnings.push(format!("the cost budget of pool {name} {left_out}; {remedy}"));
        }
        // No price can help a machine whose market is not recorded, such as an adopted one.
        let lacks_market_price = fleet.billed_in_pool(name).any(|one| {
            !one.billed_as().1.is_empty()
                && fleet.price_of(one).is_some_and(|price| price.is_upper_bound)
        });
        if lacks_market_price {
            warnings.push(format!(
                "in the cost budget of pool {name}, {UPPER_BOUND_NOTE}; set the provider's \
                 `prices` by market for new machines"
            ));
        }
    }
    warnings
}
