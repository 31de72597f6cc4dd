//! Conversion of records to API messages.

use navarch_proto::{
    api,
    fleet::{Autoscaling, autoscaling::Strategy},
};

use crate::{
    feature::Feature,
    lifecycle::Gate,
    model::{
        CommandState, Drain, GpuIncident, Instance, InstanceState, LastSeen, Node, NodeCommand,
        Pool, SchedulingState,
    },
    state::FleetState,
    time::LogTime,
};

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

impl GpuIncident {
    /// Converts the incident to the message used by the API and by snapshots.
    pub fn to_message(&self) -> api::GpuIncident {
        api::GpuIncident {
            kind: self.kind.into(),
            at: Some(self.at.to_timestamp()),
            last_at: Some(self.last_at.to_timestamp()),
            count: self.count,
            node_id: self.node_id.to_string(),
            text: self.text.to_string(),
        }
    }
}

impl From<InstanceState> for api::InstanceState {
    fn from(state: InstanceState) -> Self {
        match state {
            InstanceState::Provisioning => Self::Provisioning,
            InstanceState::PendingRegistration => Self::PendingRegistration,
            InstanceState::Running => Self::Running,
            InstanceState::Terminating => Self::Terminating,
            InstanceState::Terminated => Self::Terminated,
            InstanceState::Failed => Self::Failed,
        }
    }
}

impl Instance {
    /// Converts the instance to its API message, without its pool's labels.
    pub fn to_info(&self) -> api::InstanceInfo {
        api::InstanceInfo {
            instance_id: self.id.to_string(),
            provider: self.provider.to_string(),
            region: self.region.to_string(),
            zone: self.zone.to_string(),
            instance_type: self.instance_type.to_string(),
            state: api::InstanceState::from(self.state).into(),
            pool_name: self.pool.to_string(),
            created_at: Some(self.created_at.to_timestamp()),
            ready_at: self.ready_at.map(LogTime::to_timestamp),
            terminated_at: self.terminated_at.map(LogTime::to_timestamp),
            node_id: self.node_id.as_ref().map(ToString::to_string).unwrap_or_default(),
            status_message: self.status_message.to_string(),
            provider_ref: self.provider_ref.as_ref().map(ToString::to_string).unwrap_or_default(),
            revision: self.revision.0,
            price_per_hour: self.price_per_hour,
            ..api::InstanceInfo::default()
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

/// Returns the configuration name of an autoscaling strategy.
fn strategy_name(autoscaling: Option<&Autoscaling>) -> &'static str {
    match autoscaling.and_then(|autoscaling| autoscaling.strategy.as_ref()) {
        None => "",
        Some(Strategy::Reactive(_)) => "reactive",
        Some(Strategy::Demand(_)) => "demand",
        Some(Strategy::Queue(_)) => "queue",
        Some(Strategy::Scheduled(_)) => "scheduled",
        Some(Strategy::Predictive(_)) => "predictive",
        Some(Strategy::Composite(_)) => "composite",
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
            operation: node.operation().map(|operation| self.operation_info(operation, gate)),
            ..node.to_info(self.last_seen(node.number))
        }
    }

    /// Returns an instance's API message, including its pool's labels.
    pub fn instance_info(&self, instance: &Instance) -> api::InstanceInfo {
        let labels = self.pool_spec(instance.pool.as_str()).map(|spec| spec.labels.clone());
        let price = self.price_of(instance);
        api::InstanceInfo {
            price_per_hour: price.map_or(0.0, |price| price.per_hour),
            price_is_upper_bound: price.is_some_and(|price| price.is_upper_bound),
            labels: labels.unwrap_or_default().into_iter().collect(),
            observed: self.supports(Feature::ObserveMode) && self.is_observed(instance),
            ..instance.to_info()
        }
    }

    /// Returns a pool's API message. This scans the pool's nodes.
    pub fn pool_info(&self, pool: &Pool) -> api::PoolInfo {
        let name = pool.name.as_str();
        let spec = self.pool_spec(name).cloned().unwrap_or_default();
        let counts = self.pool_counts(name);
        let healthy = self.nodes_in_pool(name).filter(|node| self.is_serving(node)).count();
        api::PoolInfo {
            name: name.to_owned(),
            target: pool.target,
            min_nodes: spec.min_nodes,
            max_nodes: spec.max_nodes,
            size: counts.size(),
            occupancy: counts.occupancy(),
            provisioning: counts.provisioning,
            pending_registration: counts.pending_registration,
            running: counts.running,
            terminating: counts.terminating,
            failed: counts.failed,
            nodes: u32::try_from(self.node_count_in_pool(name)).unwrap_or(u32::MAX),
            healthy_nodes: u32::try_from(healthy).unwrap_or(u32::MAX),
            instance_type: spec.instance_type,
            providers: spec.providers.into_iter().map(|provider| provider.name).collect(),
            autoscaler: strategy_name(spec.autoscaling.as_ref()).to_owned(),
            reason: pool.reason.to_string(),
            held_reason: pool.held_reason.to_string(),
            replacement_held: pool.replacement_held.to_string(),
            scale_down_held: pool.scale_down_held.to_string(),
            spares: self.spares_info(pool, self.log_time()),
            demand: pool.demand.as_ref().map(|one| one.summary.clone()).unwrap_or_default(),
            demand_since: pool
                .demand
                .as_ref()
                .map(|one| LogTime::from_ms(one.since_ms).to_timestamp()),
            paused: pool.paused,
            paused_until: pool.paused_until.map(LogTime::to_timestamp),
            retiring: spec.retiring,
            cooldown_until: pool.cooldown.earlier().map(LogTime::to_timestamp),
            scale_up_after: pool.cooldown.up.map(LogTime::to_timestamp),
            scale_down_after: pool.cooldown.down.map(LogTime::to_timestamp),
            hold_until: pool.hold_until.map(LogTime::to_timestamp),
            revision: pool.revision.0,
            drifted: 0,
            failed_launches: pool.failed_launches(),
            next_launch_at: pool
                .launch_failures
                .iter()
                .map(|failures| failures.until)
                .min()
                .map(LogTime::to_timestamp),
        }
    }
}
