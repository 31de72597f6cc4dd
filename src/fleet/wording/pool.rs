//! Texts about pools, providers and the configuration.

use super::macros::texts;
use crate::limits::{LONGEST_METRICS_TTL_MS, MAX_POOL_NODES};

texts! {
    omitted_pool_has_instances(pool, occupancy) =>
        "pool {pool} has {occupancy} instances; apply with --force to drain and terminate them \
         and remove the pool, or set its min_nodes to 0, scale it to 0 and remove it after they \
         have terminated";

    omitted_provider_has_instances(provider, machines) =>
        "provider {provider} has {machines} instances, which no other provider can terminate; \
         remove it after they have terminated, or apply with --force if their pools are also \
         being removed";

    provider_endpoint_changed(provider, machines, before, after) =>
        "provider {provider} has {machines} instances at {before}, and changing it to {after} \
         would leave Navarch unable to find or terminate them; add the new cloud as a provider \
         with a different name, or apply with --force if it is the same cloud at a new address";

    retiring_pool_has_instances(name, occupancy) =>
        "pool {name} has {occupancy} instances; it is removed after they have terminated";

    retiring_provider_has_instances(name, machines) =>
        "provider {name} has {machines} instances; it is removed after they have terminated";

    empty_metrics_report(pool) =>
        "the report for pool {pool} contains no metrics; set pending_jobs, queue_depth or \
         utilization";

    metrics_ttl_too_long(pool, ttl_ms) =>
        "pool {pool}: ttl_ms is {ttl_ms}; the limit is {LONGEST_METRICS_TTL_MS} (one hour); use \
         a shorter TTL and report again before the metrics expire";

    heartbeat_timeout_too_short(timeout_ms, interval_ms) =>
        "heartbeat_timeout ({timeout_ms} ms) is not longer than heartbeat_interval \
         ({interval_ms} ms), so every node would be declared lost between heartbeats; increase \
         heartbeat_timeout";

    retirement_began =>
        "removed from the configuration; its remaining machines are terminated first";

    pool_added_back(actor) => "{actor} added the pool back to the configuration";

    target_clamped(actor) => "target adjusted to the min_nodes and max_nodes that {actor} set";

    scaled_manually(actor, why, reason) => "scaled by {actor}{why}{reason}";

    pause_ends_in_past(name) =>
        "the end time of the pause of pool {name} is not in the future; set a later time";

    queue_depth_too_low(pool, depth, pending) =>
        "pool {pool}: queue_depth ({depth}) is less than pending_jobs ({pending}); queue_depth \
         must count both pending and running jobs";

    invalid_utilization(pool, percent) =>
        "pool {pool}: utilization is {percent}; use a percentage from 0 to 100";

    pool_is_not_retiring(name) =>
        "pool {name} is not being removed; delete it from the configuration and apply the file";

    provider_is_not_retiring(name) =>
        "provider {name} is not being removed; delete it from the configuration and apply the \
         file";

    retirement_finished => "all of its machines are terminated";

    omitted_provider_is_in_use(provider, used, pool) =>
        "provider {provider} has {used} machines in pool {pool}, which is not being removed; \
         keep the provider in the file but remove it from the pool, drain and terminate the \
         machines, and then remove the provider";

    pool_is_retiring(pool, machines) =>
        "pool {pool} is being removed and has {machines} machines left; to keep the pool, apply \
         a configuration that includes it";

    duplicate_name(what, name) => "{what} {name} is defined more than once; use unique names";

    invalid_max_nodes(max_nodes) =>
        "max_nodes is {max_nodes}; use a value from 1 to {MAX_POOL_NODES}";

    invalid_strategy(strategy) =>
        "{strategy:?} is not a valid strategy; use priority, cost, availability or round-robin";

    pool_without_provider => "no provider is specified; add at least one";
}
