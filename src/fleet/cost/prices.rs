//! Hourly prices of machines. A provider's `prices` are stored as the options `prices.TYPE` and
//! `prices.TYPE:MARKET`.
//!
//! A machine without its own price counts at the on-demand price, as an upper bound. The leader
//! records that price at launch, so that the cost outlives the machine. The record does not show
//! which price it has, so these queries compare it with the configuration.

use std::collections::BTreeSet;

use navarch_proto::{
    InstanceTypeNames,
    fleet::{PoolProvider, PoolSpec, ProviderSpec},
};

use super::spending::is_billed;
use crate::{instance::model::Instance, state::FleetState};

/// The clause that labels a cost that includes an upper bound.
pub const UPPER_BOUND_NOTE: &str =
    "machines without their own price count at the on-demand price, as an upper bound";

const PREFIX: &str = "prices.";

/// The price at which a machine counts toward costs and cost budgets.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Price {
    /// The price in US dollars per hour.
    pub per_hour: f64,
    /// Whether this is the on-demand price, and the machine may cost less.
    pub is_upper_bound: bool,
}

/// Returns the market (purchase option) under which a machine is billed. Empty means on demand.
pub fn market_of<'a>(market: &'a str, reservation: &str) -> &'a str {
    match market {
        "" | "on-demand" if reservation.is_empty() => "",
        "" | "on-demand" => "reserved",
        market => market,
    }
}

/// Returns the provider option that stores the price of an instance type on a market.
pub fn price_key(instance_type: &str, market: &str) -> String {
    match market {
        "" | "on-demand" => format!("{PREFIX}{instance_type}"),
        market => format!("{PREFIX}{instance_type}:{market}"),
    }
}

/// Returns the configured price of an instance type on a market, in US dollars per hour.
pub fn configured_price(spec: &ProviderSpec, instance_type: &str, market: &str) -> Option<f64> {
    spec.options.get(&price_key(instance_type, market))?.parse().ok()
}

/// Returns the configured price of an instance type on a market, or else its on-demand price.
pub fn price_or_on_demand(spec: &ProviderSpec, instance_type: &str, market: &str) -> Option<f64> {
    configured_price(spec, instance_type, market)
        .or_else(|| configured_price(spec, instance_type, ""))
}

impl Instance {
    /// Returns the provider's instance type and the market under which the machine is billed. The
    /// recorded type of a spot machine ends with its market, which older records have nowhere else.
    #[doc(hidden)]
    pub fn billed_as(&self) -> (&str, &str) {
        match self.instance_type.strip_suffix(":spot") {
            Some(instance_type) => (instance_type, "spot"),
            None => (&self.instance_type, market_of(&self.market, &self.reservation)),
        }
    }
}

impl FleetState {
    /// Returns the instance's recorded price. If it has none and is still billed, returns the price
    /// that is configured now. `None` means unknown.
    pub fn price_of(&self, instance: &Instance) -> Option<Price> {
        let (recorded, (instance_type, market)) = (instance.price_per_hour, instance.billed_as());
        // The market of an adopted machine is not recorded.
        if recorded > 0.0 && market.is_empty() && !instance.adopted {
            return Some(Price { per_hour: recorded, is_upper_bound: false });
        }
        let spec = self.provider_spec(instance.provider.as_str());
        let configured = |market: &str| configured_price(spec?, instance_type, market);
        let own = if market.is_empty() { None } else { configured(market) };
        let on_demand = configured("");
        if recorded > 0.0 {
            let is_upper_bound = match own {
                // The market may have got its price after the launch.
                Some(own) => own != recorded && on_demand == Some(recorded),
                None => on_demand.is_some(),
            };
            return Some(Price { per_hour: recorded, is_upper_bound });
        }
        let per_hour = own.or(on_demand).filter(|_| is_billed(instance))?;
        Some(Price { per_hour, is_upper_bound: own.is_none() })
    }

    /// Returns the providers at which a pool's cost includes an upper bound. The configuration
    /// counts as well as the instances, because the cost of a machine outlives its record.
    pub fn providers_with_upper_bound(&self, pool: &str) -> BTreeSet<&str> {
        let mut providers = BTreeSet::new();
        for instance in self.instances.in_pool(pool) {
            if self.price_of(instance).is_some_and(|price| price.is_upper_bound) {
                providers.insert(instance.provider.as_str());
            }
        }
        if let Some(spec) = self.pool_spec(pool) {
            let entries = spec.providers.iter().filter(|entry| self.lacks_own_price(spec, entry));
            providers.extend(entries.map(|entry| entry.name.as_str()));
        }
        providers
    }

    /// Returns whether a pool's cost includes an upper bound.
    pub fn has_upper_bound(&self, pool: &str) -> bool {
        !self.providers_with_upper_bound(pool).is_empty()
    }

    /// Returns whether the type of a pool's entry has an on-demand price, but none on its market.
    fn lacks_own_price(&self, pool: &PoolSpec, entry: &PoolProvider) -> bool {
        let Some(provider) = self.provider_spec(&entry.name) else { return false };
        let name =
            if entry.instance_type.is_empty() { &pool.instance_type } else { &entry.instance_type };
        let market = market_of(&entry.market, &entry.reservation);
        provider.options.keys().filter_map(|key| key.strip_prefix(PREFIX)).any(|native| {
            InstanceTypeNames::is_same(name, native)
                && configured_price(provider, native, market).is_none()
        })
    }
}
