//! Converts nodes and their commands to API messages.

use navarch_fleet::{Drain, FleetState, LastSeen, LogTime, Node, NodeCommand, SchedulingState};
use navarch_proto::api;

use super::operation::{conditions_info, holds_info, operation_info};

/// Converts the node to its API message, without its conditions, holds and operation.
pub fn basic_node_info(node: &Node, last_seen: Option<LastSeen>) -> api::NodeInfo {
    let inventory = node.inventory();
    let scheduler = node.scheduler.as_deref().cloned().unwrap_or_default();
    api::NodeInfo {
        machine_facts: node
            .machine_facts()
            .map(|(key, value)| (key.into(), value.into()))
            .collect(),
        coverage: node.coverage().collect(),
        scheduler_labels: node
            .scheduler_labels()
            .map(|(key, value)| (key.into(), value.into()))
            .collect(),
        spare: node.spare_since.is_some(),
        location: node.location(),
        cordoned_in_scheduler: scheduler.cordoned_by_others.to_string(),
        waits_for: scheduler.waits_for.to_string(),
        node_id: node.id.to_string(),
        provider: node.provider.to_string(),
        region: node.region.to_string(),
        zone: node.zone.to_string(),
        instance_type: node.instance_type.to_string(),
        status: node.status().into(),
        health_status: node.health_status().into(),
        last_heartbeat: last_seen.map(|seen| seen.at.to_timestamp()),
        gpus: inventory.gpus,
        metadata: inventory.metadata,
        pool: node.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
        instance_id: node.instance_id.as_ref().map(ToString::to_string).unwrap_or_default(),
        incarnation: node.incarnation,
        revision: node.revision.0,
        lost: node.is_lost(),
        reason: node.reason().to_owned(),
        registered_at: Some(node.registered_at.to_timestamp()),
        health_rule: node.health.rule.to_string(),
        health_event: node.health.event.as_deref().cloned(),
        health_also_found_by: node.health.also.iter().map(|one| one.rule.to_string()).collect(),
        unhealthy_reasons: node.health.active_descriptions(),
        drained: matches!(
            node.scheduling_state,
            SchedulingState::Draining(Drain { drained: true, .. })
        ),
        ..api::NodeInfo::default()
    }
}

/// Converts the command to its operator API message.
pub fn command_info(command: &NodeCommand) -> api::CommandInfo {
    api::CommandInfo {
        command_id: command.id.to_string(),
        node_id: command.node_id.to_string(),
        r#type: command.command_type.into(),
        parameters: command.parameters.clone().into_iter().collect(),
        state: api::CommandState::from(command.state).into(),
        issued_at: Some(command.issued_at.to_timestamp()),
        finished_at: command.finished_at.map(LogTime::to_timestamp),
        output: command.output.to_string(),
        error: command.error.to_string(),
        actor: command.actor.to_string(),
    }
}

/// Returns a node's API message, including its last heartbeat time.
pub fn node_info(fleet: &FleetState, node: &Node) -> api::NodeInfo {
    let gate = &mut fleet.gate(fleet.log_time());
    api::NodeInfo {
        conditions: conditions_info(fleet, node, fleet.log_time()),
        holds: holds_info(fleet, node, fleet.log_time()),
        state: fleet.node_state(node, false).name().to_owned(),
        operation: node.operation().map(|operation| operation_info(fleet, operation, gate)),
        ..basic_node_info(node, fleet.last_seen(node.number))
    }
}
