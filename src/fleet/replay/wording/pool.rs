//! Released texts about pools, providers and the configuration. Never edit them.

use crate::{
    limits::{LONGEST_METRICS_TTL_MS, MAX_POOL_NODES},
    wording::macros::texts,
};

texts! {
    omitted_pool_has_instances(pool, occupancy) =>
        "pool {} has {occupancy} instances that are not known to be gone; apply with --force to \
         drain them, give them back and remove the pool, or set its min_nodes to 0, scale it to \
         0 and remove it once they are gone", pool;

    omitted_provider_has_instances(provider, machines) =>
        "provider {} has {machines} instances that are not known to be gone, which nobody else \
         can give back; remove it once they are, or apply with --force if the pools that they \
         are of go, too", provider;

    provider_endpoint_changed(provider, machines, before, after) =>
        "provider {} has {machines} instances that are not known to be gone, at {}; at {} nobody \
         would give them back, or find what was ordered: give the other cloud a name of its own, \
         or, if it is the same one under another address, apply with --force",
        provider, before, after;

    retiring_pool_has_instances(name, occupancy) =>
        "pool {name} has {occupancy} instances that are not known to be gone; it goes once they \
         are";

    retiring_provider_has_instances(name, machines) =>
        "provider {name} has {machines} instances that are not known to be gone; it goes once \
         they are";

    empty_metrics_report(pool) =>
        "the report on pool {pool} holds no figure; give pending_jobs, queue_depth or utilization";

    metrics_ttl_too_long(pool, ttl_ms) =>
        "pool {pool}: ttl_ms is {ttl_ms}; the limit is {LONGEST_METRICS_TTL_MS}, one hour: \
         report again before the figures expire";

    heartbeat_timeout_too_short(timeout_ms, interval_ms) =>
        "heartbeat_timeout, {} ms, is not longer than heartbeat_interval, {} ms; every node \
         would be lost between two beats", timeout_ms, interval_ms;

    retirement_began =>
        "left out of the configuration while it has machines, which are given back first";

    pool_added_back(actor) => "{} took it back into the configuration", actor;

    target_clamped(actor) => "held to the limits that {} set", actor;

    scaled_manually(actor, why, reason) => "{} scaled it{why}{}", actor, reason;

    pause_ends_in_past(name) => "the pause of pool {name} would be over at once";

    queue_depth_too_low(pool, depth, pending) =>
        "pool {pool}: queue_depth, {depth}, is below pending_jobs, {pending}; it counts the jobs \
         that wait and those that run";

    invalid_utilization(pool, percent) =>
        "pool {pool}: utilization is {percent}; give percent from 0 to 100";

    pool_is_not_retiring(name) =>
        "pool {name} is not being removed; leave it out of the file and apply that";

    provider_is_not_retiring(name) =>
        "provider {name} is not being removed; leave it out of the file and apply that";

    retirement_finished => "the last of its machines is gone";

    omitted_provider_is_in_use(provider, used, pool) =>
        "provider {} has {used} machines of pool {pool}, which stays; keep the provider in the \
         file without naming it in the pool, drain and terminate them, and remove it once they \
         are gone", provider;

    pool_is_retiring(pool, machines) =>
        "pool {} is being removed, {} of its machines are left; apply a file that has it to keep \
         it", pool, machines;

    duplicate_name(what, name) => "{what} {name} comes twice; rename one";

    invalid_max_nodes(max_nodes) => "max_nodes is {}; give 1 to {MAX_POOL_NODES}", max_nodes;

    invalid_strategy(strategy) =>
        "strategy {:?} is not known; give priority, cost, availability or round-robin", strategy;

    pool_without_provider => "no provider is named";
}
