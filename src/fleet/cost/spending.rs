//! Daily instance costs. Costs are computed on demand for running instances and stored for
//! terminated ones.

use std::{collections::BTreeMap, sync::Arc};

use super::model::{SpendingKey, cost_by_day};
use crate::{
    instance::model::Instance, replay::feature::Feature, state::FleetState, time::LogTime,
};

/// Retention of daily costs, in days: 13 months.
pub(crate) const KEPT_DAYS: u32 = 396;
/// Maximum expired cost entries that one termination removes.
const MAX_DROPPED_PER_CALL: usize = 64;

/// Returns the hourly price at which an instance counts, or 0 if it does not count.
type Pricing = fn(&FleetState, &Instance) -> f64;

impl FleetState {
    /// Records the instance's final cost, up to the provider's `ended_ms` if set, or else up to the
    /// current time on the replicated clock. Does nothing at feature level 0.
    pub(crate) fn record_final_cost(&mut self, instance: &Instance, ended_ms: u64) {
        if !self.supports(Feature::Costs) || instance.provider_ref.is_none() || is_free(instance) {
            return;
        }
        let ended = LogTime::optional(ended_ms).unwrap_or(self.log_time).min(self.log_time);
        let days = cost(instance, self.applied_price(instance), 0, ended);
        self.store_costs(days.map(|(day, nano_dollars)| (key_of(instance, day), nano_dollars)));
    }

    /// Adds to the daily costs, and drops some of the expired ones.
    pub(super) fn store_costs(&mut self, costs: impl IntoIterator<Item = (SpendingKey, u64)>) {
        for (key, nano_dollars) in costs {
            let before = self.spending.get(&key).copied().unwrap_or_default();
            self.spending.insert(key, before.saturating_add(nano_dollars));
        }
        let oldest = self.log_time.day().saturating_sub(KEPT_DAYS);
        let old =
            self.spending.keys().take_while(|key| key.day < oldest).take(MAX_DROPPED_PER_CALL);
        for key in old.cloned().collect::<Vec<_>>() {
            self.spending.remove(&key);
        }
    }

    /// Returns spending in nanodollars (USD) by day, pool and provider, for days `first` to `last`
    /// (since the Unix epoch), up to `now`. Instances that terminated before feature level 1 are
    /// not included. Billed instances count at the price that `price_of` returns.
    pub fn spending(&self, days: (u32, u32), now: LogTime) -> BTreeMap<SpendingKey, u64> {
        self.spending_at(Self::counted_price, days, now)
    }

    /// Returns the part of [`FleetState::spending`] that is due to prices in instance records,
    /// which a change of the configured prices does not affect.
    pub fn recorded_spending(&self, days: (u32, u32), now: LogTime) -> BTreeMap<SpendingKey, u64> {
        self.spending_at(Self::recorded_price, days, now)
    }

    fn spending_at(
        &self,
        price: Pricing,
        (first, last): (u32, u32),
        now: LogTime,
    ) -> BTreeMap<SpendingKey, u64> {
        let is_in_range = |key: &SpendingKey| (first..=last).contains(&key.day);
        let ended = self.spent_since(first).filter(|(key, _)| is_in_range(key));
        let mut sums: BTreeMap<SpendingKey, u64> =
            ended.map(|(key, nano_dollars)| (key.clone(), *nano_dollars)).collect();
        let of_instances = self.billed_instances().flat_map(|instance| {
            let days = cost(instance, price(self, instance), first, now);
            days.map(move |(day, nano_dollars)| (key_of(instance, day), nano_dollars))
        });
        let running = of_instances.chain(self.pools().flat_map(|it| it.unstored_costs(first, now)));
        for (key, nano_dollars) in running.filter(|(key, _)| is_in_range(key)) {
            let sum = sums.entry(key).or_default();
            *sum = sum.saturating_add(nano_dollars);
        }
        sums
    }

    /// Returns the stored costs from day `first` on, newest first.
    fn spent_since(&self, first: u32) -> impl Iterator<Item = (&SpendingKey, &u64)> {
        self.spending.iter().rev().take_while(move |(key, _)| key.day >= first)
    }

    /// Returns the instances that are being billed.
    pub fn billed_instances(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.instances.iter().filter(|one| is_billed(one))
    }

    /// Returns the pool's instances that are being billed.
    pub fn billed_in_pool<'a>(
        &'a self,
        pool: &str,
    ) -> impl Iterator<Item = &'a Arc<Instance>> + use<'a> {
        self.instances.in_pool(pool).filter(|one| is_billed(one))
    }

    /// Returns a pool's spending since the start of the month of `now`, in US dollars.
    pub fn spent_this_month(&self, pool: &str, now: LogTime) -> f64 {
        self.spent_this_month_at(Self::counted_price, pool, now)
    }

    fn spent_this_month_at(&self, price: Pricing, pool: &str, now: LogTime) -> f64 {
        let first = now.first_day_of_month();
        let ended = self.spent_since(first).filter(|(key, _)| key.pool.as_str() == pool);
        let ended = ended.map(|(_, nano_dollars)| *nano_dollars);
        let running =
            self.billed_in_pool(pool).flat_map(|one| cost(one, price(self, one), first, now));
        let running = running.map(|(_, nano_dollars)| nano_dollars);
        let members = self.pool(pool).into_iter().flat_map(|one| one.unstored_costs(first, now));
        let members = members.map(|(_, nano_dollars)| nano_dollars);
        dollars(ended.chain(running).chain(members).fold(0, u64::saturating_add))
    }

    /// Returns whether a pool has spent a cost budget that stops its growth.
    pub fn is_held_by_cost(&self, pool: &str, now: LogTime) -> bool {
        self.is_held_at(Self::counted_price, pool, now)
    }

    /// Returns [`FleetState::is_held_by_cost`] according to the rules of the group's feature level.
    pub(crate) fn is_held_by_applied_cost(&self, pool: &str, now: LogTime) -> bool {
        self.is_held_at(Self::applied_price, pool, now)
    }

    fn is_held_at(&self, price: Pricing, pool: &str, now: LogTime) -> bool {
        let budget = self.pool_spec(pool).and_then(|spec| spec.budget.as_ref());
        budget.is_some_and(|one| {
            one.hold && self.spent_this_month_at(price, pool, now) >= one.dollars_a_month
        })
    }

    fn recorded_price(&self, instance: &Instance) -> f64 {
        instance.price_per_hour
    }

    /// Returns the price that the state machine counts at the group's feature level.
    fn applied_price(&self, instance: &Instance) -> f64 {
        match self.supports(Feature::ConfiguredPrices) {
            true => self.counted_price(instance),
            false => self.recorded_price(instance),
        }
    }

    fn counted_price(&self, instance: &Instance) -> f64 {
        self.price_of(instance).map_or(0.0, |price| price.per_hour)
    }
}

/// Returns whether the instance is presumed to be billed.
pub(crate) fn is_billed(instance: &Instance) -> bool {
    instance.provider_ref.is_some() && instance.may_have_machine() && !is_free(instance)
}

/// Returns whether the machine is stopped, at a provider that does not bill it then.
fn is_free(instance: &Instance) -> bool {
    instance.listing.is_some_and(|one| one.is_free)
}

/// Converts nanodollars to US dollars.
#[allow(clippy::cast_precision_loss, reason = "a cent of ninety million dollars is still exact")]
pub fn dollars(nano_dollars: u64) -> f64 {
    nano_dollars as f64 / 1e9
}

/// Returns the instance's cost per day, from day `first` to `until`.
fn cost(
    instance: &Instance,
    price_per_hour: f64,
    first: u32,
    until: LogTime,
) -> impl Iterator<Item = (u32, u64)> {
    let earliest = LogTime::of_day(first.max(until.day().saturating_sub(KEPT_DAYS)));
    cost_by_day(
        price_per_hour,
        (instance.billed_until.unwrap_or(instance.rented_from()).max(earliest), until),
    )
}

fn key_of(instance: &Instance, day: u32) -> SpendingKey {
    SpendingKey { day, pool: instance.pool.clone(), provider: instance.provider.clone() }
}
