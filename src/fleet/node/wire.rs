//! Converts nodes and their commands to API messages.

use navarch_proto::api;

use super::{
    command::{CommandState, NodeCommand},
    liveness::LastSeen,
    model::Node,
    scheduling_state::{Drain, SchedulingState},
};
use crate::{operation::gate::Gate, state::FleetState, time::LogTime};

impl Node {
    /// Converts the node to its API message, without its conditions, holds and operation.
    pub fn to_info(&self, last_seen: Option<LastSeen>) -> api::NodeInfo {
        let inventory = self.inventory();
        let scheduler = self.scheduler.as_deref().cloned().unwrap_or_default();
        api::NodeInfo {
            machine_facts: self
                .machine_facts()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
            coverage: self.coverage().collect(),
            spare: self.spare_since.is_some(),
            location: self.location(),
            cordoned_in_scheduler: scheduler.cordoned_by_others.to_string(),
            waits_for: scheduler.waits_for.to_string(),
            node_id: self.id.to_string(),
            provider: self.provider.to_string(),
            region: self.region.to_string(),
            zone: self.zone.to_string(),
            instance_type: self.instance_type.to_string(),
            status: self.status().into(),
            health_status: self.health_status().into(),
            last_heartbeat: last_seen.map(|seen| seen.at.to_timestamp()),
            gpus: inventory.gpus,
            metadata: inventory.metadata,
            pool: self.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
            instance_id: self.instance_id.as_ref().map(ToString::to_string).unwrap_or_default(),
            incarnation: self.incarnation,
            revision: self.revision.0,
            lost: self.is_lost(),
            reason: self.reason().to_owned(),
            registered_at: Some(self.registered_at.to_timestamp()),
            health_rule: self.health.rule.to_string(),
            health_event: self.health.event.as_deref().cloned(),
            health_also_found_by: self.health.also.iter().map(|one| one.rule.to_string()).collect(),
            unhealthy_reasons: self.health.active_descriptions(),
            drained: matches!(
                self.administrative,
                SchedulingState::Draining(Drain { drained: true, .. })
            ),
            ..api::NodeInfo::default()
        }
    }
}

impl From<CommandState> for api::CommandState {
    fn from(state: CommandState) -> Self {
        match state {
            CommandState::Queued => Self::Queued,
            CommandState::Delivered => Self::Delivered,
            CommandState::Succeeded => Self::Succeeded,
            CommandState::Failed => Self::Failed,
            CommandState::Expired => Self::Expired,
        }
    }
}

impl NodeCommand {
    /// Converts the command to the message that the agent receives.
    pub fn to_message(&self) -> api::NodeCommand {
        api::NodeCommand {
            command_id: self.id.to_string(),
            r#type: self.command_type.into(),
            parameters: self.parameters.clone(),
            issued_at: Some(self.issued_at.to_timestamp()),
        }
    }

    /// Converts the command to its operator API message.
    pub fn to_info(&self) -> api::CommandInfo {
        api::CommandInfo {
            command_id: self.id.to_string(),
            node_id: self.node_id.to_string(),
            r#type: self.command_type.into(),
            parameters: self.parameters.clone().into_iter().collect(),
            state: api::CommandState::from(self.state).into(),
            issued_at: Some(self.issued_at.to_timestamp()),
            finished_at: self.finished_at.map(LogTime::to_timestamp),
            output: self.output.to_string(),
            error: self.error.to_string(),
            actor: self.actor.to_string(),
        }
    }
}

impl FleetState {
    /// Returns a node's API message, including its last heartbeat time.
    pub fn node_info(&self, node: &Node) -> api::NodeInfo {
        self.node_info_with(node, &mut self.gate(self.log_time()))
    }

    /// Returns a node's API message. Reuse `gate` across a response: it caches pool scans.
    pub fn node_info_with(&self, node: &Node, gate: &mut Gate<'_>) -> api::NodeInfo {
        api::NodeInfo {
            conditions: self.conditions_info(node, self.log_time()),
            holds: self.holds_info(node, self.log_time()),
            state: self.node_state(node, false).name().to_owned(),
            operation: node.operation().map(|operation| self.operation_info(operation, gate)),
            ..node.to_info(self.last_seen(node.number))
        }
    }
}
