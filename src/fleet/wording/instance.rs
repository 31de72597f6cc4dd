//! Texts about launching and terminating instances.

use super::macros::texts;

texts! {
    pool_is_full(pool, occupancy, limit) =>
        "pool {pool} has {occupancy} instances that are not confirmed as terminated, and \
         max_nodes is {limit}; raise max_nodes or wait";

    duplicate_instance_id(id) =>
        "instance {id} exists already; use a new id for each launch request";

    launch_on_retiring_provider(provider) =>
        "provider {provider} is being removed; to launch instances there, apply a configuration \
         that includes it";

    replacement_terminating => "the instance's replacement is being terminated";

    relaunch_limit_reached(pool, limit) =>
        "pool {pool} has reached its limit of {limit} relaunches per hour \
         (max_repurchases_per_hour)";

    never_became_ready(machines, place, reason) =>
        "{machines} failed soon after launch ({place}): {reason}";

    launches_paused(machines, place, reason, until, pool) =>
        "{machines} failed soon after launch ({place}; last failure: {reason}); launches resume after \
         {until}, or immediately with `navarch pool retry {pool}`";

    waiting_for_trial_launch(instance, machines, place, reason) =>
        "waiting for {instance} to become ready before launching more: {machines} never became \
         ready ({place}; last failure: {reason})";

    launch_verb => "be recorded as launched";

    instance_launched => "launched";

    instance_terminating => "the instance is being terminated";

    awaiting_termination => "the instance is being terminated; wait for the provider to confirm";

    launch_pending => "the provider has not responded to its launch request";

    launch_pending_keeps_slot =>
        "the provider has not responded to its launch request, so it still counts toward the \
         pool's max_nodes";

    already_launched => "the instance has already been launched";

    invalid_failure_kind(kind) =>
        "{kind} is not a valid failure kind; specify why the instance failed";

    launch_request_failed => "the launch request failed";

    duplicate_orphan_id(id) =>
        "instance {id} exists already; use a new id to record the orphaned machine";

    invalid_price(price_per_hour) =>
        "{price_per_hour} is not a valid price; use US dollars per hour, or 0 if the price is \
         unknown";

    machine_of_other_instance(provider_ref, instance) =>
        "machine {provider_ref} belongs to instance {instance}";

    machine_launched_late =>
        "the instance's machine was launched after the instance had failed or terminated";

    node_is_not_the_machine =>
        "the node is not the machine that the provider launched for the instance";

    termination_verb => "be recorded as terminated";

    termination_confirmed => "the provider confirmed that the instance's machine is terminated";

    instance_not_found(id) => "instance {id} does not exist";

    provider_in_backoff(name, instance_type, region, failures, until) =>
        "provider {name} could not launch {instance_type} in {region:?} {failures} times in a \
         row; retry after {until}";

    replaced_in_other_pool(instance, actual, pool) =>
        "instance {instance} belongs to pool {actual}, not to pool {pool}";

    retention_expired => "the instance record's retention period expired";

    machine_terminated => "the instance's machine is terminated";
}
