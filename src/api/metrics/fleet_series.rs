//! Metrics for cost, paused launches, disk space and certificate expiry. Only the leader exports
//! the fleet-wide ones.

use std::{collections::BTreeMap, sync::atomic::AtomicU64};

use navarch_fleet::{LogTime, dollars};
use navarch_scaling::hold_label;
use navarch_store::View;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};

use super::{disk, gpu_series, incident_series, lifecycle_series};
use crate::{auth::warnings::SecuritySettings, call::Api};

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Pool {
    pool: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Held {
    pool: String,
    kind: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Call {
    provider: String,
    result: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Breaker {
    scope: String,
    name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Port {
    port: &'static str,
}

type Real<L> = Family<L, Gauge<f64, AtomicU64>>;

/// Registers the metrics that every replica exports about itself.
pub(crate) fn of_replica(registry: &mut Registry, api: &Api) {
    let settings = api.auth.settings.get();
    if let Some(space) = settings.and_then(|settings| disk::space(&settings.data_dir)) {
        let sizes = [
            (
                "disk_free_bytes",
                "Free space on the disk that holds the data directory, in bytes",
                space.free_bytes,
            ),
            (
                "disk_size_bytes",
                "Size of the disk that holds the data directory, in bytes",
                space.size_bytes,
            ),
        ];
        for (name, help, bytes) in sizes {
            let gauge = Gauge::<i64>::default();
            gauge.set(i64::try_from(bytes).unwrap_or(i64::MAX));
            registry.register(name, help, gauge);
        }
    }
    let ends = Family::<Port, Gauge>::default();
    for (port, at_s) in settings.into_iter().flat_map(SecuritySettings::certificate_expiries) {
        ends.get_or_create(&Port { port }).set(at_s);
    }
    let help = "Earliest expiry of a port's TLS certificates, in seconds since the Unix epoch";
    registry.register("certificate_expiry_timestamp_seconds", help, ends);
    let dropped = Counter::<u64>::default();
    dropped.inc_by(navarch_host::log_queue::dropped());
    registry.register("log_lines_dropped", "Log lines that could not be written", dropped);
    let calls = Family::<Call, Counter>::default();
    for ((provider, result), count) in api.metrics.provider_calls.all() {
        calls.get_or_create(&Call { provider, result }).inc_by(count);
    }
    let help = "Provider API calls since this replica started, by result";
    registry.register("provider_calls", help, calls);
}

/// Registers the fleet-wide metrics, which only the leader exports.
pub(crate) fn of_fleet(registry: &mut Registry, api: &Api, view: &View, now: LogTime) {
    register_costs(registry, view, now);
    register_pauses(registry, view);
    gpu_series::register(registry, &view.fleet, &api.liveness, now);
    incident_series::register(registry, &view.fleet);
    lifecycle_series::register(registry, &view.fleet, now);
    super::problem_series::register(registry, &view.fleet, now);
    let utilization = Real::<Pool>::default();
    let held = Family::<Held, Gauge>::default();
    for pool in view.fleet.pools() {
        let name = pool.name.to_string();
        if let Some(busy) = api.pool_utilization(&name) {
            utilization.get_or_create(&Pool { pool: name.clone() }).set(f64::from(busy) / 100.0);
        }
        if !pool.held_reason.is_empty() {
            let kind = if pool.held_kind.is_empty() {
                hold_label(&pool.held_reason)
            } else {
                &pool.held_kind
            };
            held.get_or_create(&Held { pool: name, kind: kind.to_owned() }).set(1);
        }
    }
    registry.register(
        "pool_utilization_ratio",
        "Mean GPU utilization of a pool, from 0 to 1",
        utilization,
    );
    registry.register(
        "pool_purchases_held",
        "1 while instance launches are paused for a pool, labeled with the category of the cause",
        held,
    );
    let overridden = Family::<Breaker, Gauge>::default();
    for (key, _) in view.fleet.breakers().filter(|(_, breaker)| breaker.force(now).is_some()) {
        let labels = Breaker { scope: key.scope.as_str().to_owned(), name: key.name.to_string() };
        overridden.get_or_create(&labels).set(1);
    }
    let help = "1 while an operator has forced a circuit breaker open or closed";
    registry.register("breaker_overridden", help, overridden);
}

fn register_pauses(registry: &mut Registry, view: &View) {
    let fleet = Gauge::<i64>::default();
    fleet.set(view.fleet.fleet_pause().is_some().into());
    registry.register("fleet_paused", "1 while an operator has paused the whole fleet", fleet);
    let pools = Family::<Pool, Gauge>::default();
    for pool in view.fleet.pools() {
        let is_paused = view.fleet.is_paused(pool.name.as_str());
        pools.get_or_create(&Pool { pool: pool.name.to_string() }).set(is_paused.into());
    }
    registry.register("pool_paused", "1 while a pool is paused, alone or with the fleet", pools);
}

fn register_costs(registry: &mut Registry, view: &View, now: LogTime) {
    let hourly_cost = Real::<Pool>::default();
    let machines = crate::unpriced::billed_machines(&view.fleet);
    // An external pool without a price has no series, because its cost is not zero.
    for one in
        machines.filter(|one| one.price.is_some() || view.fleet.external_pool(one.pool).is_none())
    {
        let labels = Pool { pool: one.pool.to_owned() };
        let price = one.price.map_or(0.0, |price| price.per_hour);
        hourly_cost.get_or_create(&labels).inc_by(price);
    }
    let help = "Cost per hour of a pool's instances with known prices, in US dollars; an upper \
                bound if some count at the on-demand price";
    registry.register("pool_cost_dollars_per_hour", help, hourly_cost);
    let mut sums = BTreeMap::<String, u64>::new();
    // A counter must not fall when a machine without a recorded price terminates.
    for (key, nano_dollars) in view.fleet.recorded_spending((0, u32::MAX), now) {
        let sum = sums.entry(key.pool.to_string()).or_default();
        *sum = sum.saturating_add(nano_dollars);
    }
    let spent = Family::<Pool, Counter<f64, AtomicU64>>::default();
    for (pool, nano_dollars) in sums {
        spent.get_or_create(&Pool { pool }).inc_by(dollars(nano_dollars));
    }
    let help = "Total cost of a pool's instances over the last 13 months, in US dollars; an \
                upper bound if some count at the on-demand price";
    registry.register("pool_spent_dollars", help, spent);
}
