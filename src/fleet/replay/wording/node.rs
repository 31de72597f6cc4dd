//! Released texts about nodes, spares and commands. Never edit them.

use crate::{limits::MAX_OPEN_COMMANDS, wording::macros::texts};

texts! {
    heartbeats_resumed => "its node is heard from again";

    uncordon_of_spare(node) =>
        "node {} is a spare, and steps in by itself; to use it now, raise the target with \
         `navarch pool scale`", node;

    spare_activated(pool, in_service, target) =>
        "the spare steps in: pool {} had {} of {} nodes in service", pool, in_service, target;

    invalid_command_result(result) => "{} is no command result; give succeeded or failed", result;

    command_not_found(node_id, id) =>
        "node {node_id} has no command {id}: it is another node's, was never issued, or ended so \
         long ago that it was dropped; do not acknowledge it again";

    heartbeat_received => "a heartbeat came";

    forget_of_managed_node(node, instance) =>
        "node {} runs on instance {instance}; terminate that instead of forgetting the node", node;

    delivered_without_acknowledgement => "handed to an agent that does not acknowledge";

    command_deadline_passed(id, deadline, now) =>
        "the deadline of command {id}, {deadline}, is not after {}; give a later one", now;

    command_not_for_agent(command) =>
        "{} is carried out by the control plane, never handed to an agent", command;

    invalid_command_type(value) => "{value} is no command type; name one";

    command_limit_reached(node) =>
        "{MAX_OPEN_COMMANDS} commands wait for node {}, which is the limit; see whether its \
         agent runs", node;

    digest_lengths_differ(count, ages, utilizations) =>
        "the digest has {count} nodes, {} ages and {utilizations} utilisations; give one of each \
         a node", ages;

    repair_cancelled => "the node takes work again";

    awaiting_preflight(name) => "it takes work once it has passed {name}";

    lost_node_expired => "it has been lost for too long";

    instance_record_deleted => "its instance was dropped";

    duplicate_command_id(id) => "command {id} exists already; mint a new id for each command";

    nothing_to_uncordon => "is neither cordoned nor draining nor latched unhealthy";

    drain_is_not_for_verdict => "drains for another reason";
}
