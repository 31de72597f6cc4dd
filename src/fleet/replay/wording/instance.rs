//! Released texts about launching and terminating instances. Never edit them.

use crate::wording::macros::texts;

texts! {
    pool_is_full(pool, occupancy, limit) =>
        "pool {pool} has {occupancy} instances that are not known to be gone, and max_nodes is \
         {limit}; raise it or wait";

    duplicate_instance_id(id) =>
        "instance {id} exists already; one id is one order, mint a new one";

    launch_on_retiring_provider(provider) =>
        "provider {} is being removed; apply a file that has it to buy there", provider;

    replacement_terminating => "its replacement is given back";

    relaunch_limit_reached(pool, limit) =>
        "pool {} has bought {limit} machines again within an hour, which is its limit", pool;

    never_became_ready(machines, place, reason) =>
        "{} never served ({place}): {}", machines, reason;

    launches_paused(machines, place, reason, until, pool) =>
        "{machines} never served ({place}; the last: {reason}); the next is ordered after {}, or \
         at once with `navarch pool retry {pool}`", until;

    waiting_for_trial_launch(instance, machines, place, reason) =>
        "{} has to serve first: {machines} never served ({place}; the last: {reason})", instance;

    launch_verb => "be bought";

    instance_launched => "bought";

    instance_terminating => "it is being given back";

    awaiting_termination => "it is being given back; wait for the provider";

    launch_pending => "its order has not been answered";

    launch_pending_keeps_slot => "its order has not been answered; it keeps its slot";

    already_launched => "it is bought already";

    invalid_failure_kind(kind) => "{} is no failure kind; say why the instance failed", kind;

    launch_request_failed => "the order failed";

    duplicate_orphan_id(id) => "instance {id} exists already; mint a new id for the orphan";

    invalid_price(price_per_hour) =>
        "{price_per_hour} is no price; give US dollars an hour, 0 for unknown";

    machine_of_other_instance(provider_ref, instance) =>
        "machine {provider_ref} is that of instance {}", instance;

    machine_launched_late => "its machine turned up late";

    node_is_not_the_machine => "the instance's machine is another one";

    termination_verb => "be recorded as gone";

    termination_confirmed => "the provider confirmed that its machine is gone";

    instance_not_found(id) => "instance {id} is not on record";

    provider_in_backoff(name, instance_type, region, failures, until) =>
        "provider {name} had no {} in {:?} {} times in a row; ask again after {}",
        instance_type, region, failures, until;

    replaced_in_other_pool(instance, actual, pool) =>
        "instance {} is of pool {}, not of {pool}", instance, actual;

    retention_expired => "its retention is over";

    machine_terminated => "its machine is gone";
}
