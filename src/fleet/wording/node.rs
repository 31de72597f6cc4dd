//! Texts about nodes, spares and commands.

use super::macros::texts;
use crate::limits::MAX_OPEN_COMMANDS;

texts! {
    heartbeats_resumed => "the instance's node is sending heartbeats again";

    uncordon_of_spare(node) =>
        "node {node} is a spare and is activated automatically when it is needed; to use it now, \
         raise the target with `navarch pool scale`";

    spare_activated(pool, in_service, target) =>
        "spare node activated: pool {pool} had {in_service} of {target} nodes in service";

    invalid_command_result(result) =>
        "{result} is not a valid command result; use succeeded or failed";

    command_not_found(node_id, id) =>
        "node {node_id} has no command {id}: it belongs to another node, was never issued, or is \
         past its retention period; do not acknowledge it again";

    heartbeat_received => "heartbeat received";

    forget_of_managed_node(node, instance) =>
        "node {node} runs on instance {instance}; terminate the instance instead of forgetting \
         the node";

    delivered_without_acknowledgement =>
        "the command was delivered to an agent that does not acknowledge commands";

    command_deadline_passed(id, deadline, now) =>
        "the deadline of command {id} ({deadline}) is not after the current time ({now}); set a \
         later deadline";

    command_not_for_agent(command) =>
        "{command} is run by the control plane and cannot be sent to an agent";

    invalid_command_type(value) =>
        "{value} is not a valid command type; use a diagnostic or terminate command";

    command_limit_reached(node) =>
        "node {node} has reached the limit of {MAX_OPEN_COMMANDS} pending commands; check that \
         its agent is running";

    digest_lengths_differ(count, ages, utilizations) =>
        "the heartbeat batch has {count} nodes, {ages} heartbeat ages and {utilizations} \
         utilization values; send one of each per node";

    repair_cancelled => "the command was cancelled because the node returned to service";

    awaiting_preflight(name) => "waiting for preflight check {name} to pass";

    lost_node_expired =>
        "the node sent no heartbeats for longer than the retention period for node records";

    instance_record_deleted => "the record of the node's instance was deleted";

    duplicate_command_id(id) => "command {id} exists already; use a new id for each command";

    nothing_to_uncordon =>
        "is not cordoned, draining or marked unhealthy; there is nothing to uncordon";

    drain_is_not_for_verdict => "is draining for a reason other than a health verdict";
}
