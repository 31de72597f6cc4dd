//! The costs of external pools. A pool stores its current cost per hour, and adds the time since
//! the last change of that rate to the daily costs.

use std::sync::Arc;

use navarch_proto::fleet::ExternalStatus;

use super::{
    model::{SpendingKey, cost_by_day},
    prices::Price,
    spending::KEPT_DAYS,
};
use crate::{
    ids::ProviderName,
    node::model::Node,
    pool::{external::EXTERNAL_PROVIDER, model::Pool},
    state::FleetState,
    time::LogTime,
};

impl FleetState {
    /// Returns the price of the node's instance or external pool. `None` means unknown.
    pub fn price_of_node(&self, node: &Node) -> Option<Price> {
        match self.instance_of(node) {
            Some(instance) => self.price_of(instance),
            None => self.member_price(node.pool.as_ref()?.as_str()),
        }
    }

    /// Returns the price of one node of an external pool. `None` means unknown.
    #[doc(hidden)]
    pub fn member_price(&self, pool: &str) -> Option<Price> {
        let per_hour = self.external_pool(pool)?.price_per_hour;
        (per_hour > 0.0).then_some(Price { per_hour, is_upper_bound: false })
    }

    /// Returns whether nodes have joined or left a priced pool since its rate was recorded.
    #[doc(hidden)]
    pub fn has_outdated_rate(&self, pool: &Pool) -> bool {
        pool.external.as_ref().map(|one| one.dollars_an_hour) != self.rate(pool.name.as_str())
    }

    /// Returns the cost per hour of an external pool's current members.
    fn rate(&self, pool: &str) -> Option<f64> {
        let price = self.member_price(pool).map_or(0.0, |price| price.per_hour);
        Some(price * f64::from(self.present_members(pool)?))
    }

    /// Stores the cost of a pool's members so far, and records their current rate.
    pub(crate) fn bill_members(&mut self, name: &str) {
        let (rate, now) = (self.rate(name), self.log_time);
        let pool = self.pool(name).filter(|pool| pool.external.is_some() || rate.is_some());
        let Some(mut pool) = pool.cloned() else { return };
        self.store_costs(pool.unstored_costs(0, now));
        let gaps = Some(pool.selection_gaps());
        Arc::make_mut(&mut pool).external = rate.map(|dollars_an_hour| ExternalStatus {
            gaps,
            dollars_an_hour,
            billed_from_ms: now.as_ms(),
        });
        self.pools.insert(pool.name.clone(), pool);
    }
}

impl Pool {
    /// Returns an external pool's costs at its current rate, from day `first` to `now`.
    pub(super) fn unstored_costs(&self, first: u32, now: LogTime) -> Vec<(SpendingKey, u64)> {
        let Some(status) = &self.external else { return Vec::new() };
        let Ok(provider) = ProviderName::new(EXTERNAL_PROVIDER) else { return Vec::new() };
        let earliest = LogTime::of_day(first.max(now.day().saturating_sub(KEPT_DAYS)));
        let from = LogTime::from_ms(status.billed_from_ms).max(earliest);
        let key = |day| SpendingKey { day, pool: self.name.clone(), provider: provider.clone() };
        let days = cost_by_day(status.dollars_an_hour, (from, now));
        days.map(|(day, nano_dollars)| (key(day), nano_dollars)).collect()
    }
}
