use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{CommandState, EventKind, FleetState, Instance, NodeCommand};
use navarch_proto::{
    api::CommandResult,
    fleet::{AcknowledgeCommand, MarkDelivered, proposal::Kind},
};
use navarch_provider::{ProviderError, Restart};
use navarch_store::leader::{Controller, LeaderSession, Report};

use crate::{
    Providers,
    periods::{BUSY_PERIOD, IDLE_PERIOD},
};

const NAME: &str = "restarter";

/// The controller that restarts lost machines through their provider. Each restart is requested at
/// most once, and a machine that does not come back is replaced.
pub(crate) struct Restarter {
    providers: Arc<Providers>,
}

impl Restarter {
    pub(crate) fn new(providers: Arc<Providers>) -> Self {
        Self { providers }
    }

    /// Marks the restart command as delivered in the log, then calls the provider.
    async fn restart(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
        command: &NodeCommand,
        report: &mut Report,
    ) {
        let node_id = command.node_id.as_str().to_owned();
        let command_id = command.id.to_string();
        let delivered =
            MarkDelivered { node_id: node_id.clone(), command_ids: vec![command_id.clone()] };
        let before = report.failed;
        let flow = leader.apply_steps([Kind::MarkDelivered(delivered)], report).await;
        if flow.is_break() || report.failed > before || !is_wanted(&leader.view().fleet, command) {
            return;
        }
        let why = match self.call_provider(leader, instance).await {
            Ok(Restart::Begun) => return,
            Ok(Restart::NotOffered) => "the node's provider does not support restarts".to_owned(),
            Ok(Restart::NeverExisted) => "the node's provider has no such machine".to_owned(),
            Err(error) => {
                report.fail(format!("cannot restart instance {}: {error}", instance.id));
                error.to_string()
            }
        };
        let ended = AcknowledgeCommand {
            node_id,
            command_id,
            result: CommandResult::Failed.into(),
            error: why,
            ..AcknowledgeCommand::default()
        };
        let _ = leader.apply_steps([Kind::AcknowledgeCommand(ended)], report).await;
    }

    async fn call_provider(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
    ) -> Result<Restart, ProviderError> {
        let provider = self.providers.get(&leader.view().fleet, instance.provider.as_str());
        let provider = provider.map_err(ProviderError::Unreachable)?;
        let Some(provider_ref) = &instance.provider_ref else { return Ok(Restart::NeverExisted) };
        let permitted = provider.acquire().await;
        leader.check_lease().map_err(|doubt| ProviderError::Unreachable(doubt.to_string()))?;
        leader.crash_point("restart", "before");
        let answer = permitted.restart(provider_ref.as_str(), leader.session()).await;
        leader.crash_point("restart", "after");
        let answer = provider.record_retry_after(answer)?;
        if answer == Restart::NotOffered {
            provider.restarts_none();
        }
        Ok(answer)
    }
}

/// Returns whether the restart command is still open and its node is still lost. A recovered node
/// may be running work.
fn is_wanted(fleet: &FleetState, command: &NodeCommand) -> bool {
    let is_open = fleet.command(command.id.as_str()).is_some_and(|one| one.state.is_open());
    is_open && fleet.node(command.node_id.as_str()).is_some_and(|node| node.is_lost())
}

/// Returns the queued provider restart commands of lost nodes, with their instances.
fn due(fleet: &FleetState) -> Vec<(Arc<Instance>, Arc<NodeCommand>)> {
    let lost = fleet.inactive_nodes().filter(|node| node.is_lost());
    let due = lost.filter_map(|node| {
        let instance = fleet.instance_of(node)?;
        let mut open = fleet.commands_for_agent(node.id.as_str());
        let command = open.find(|one| one.is_by_provider() && one.state == CommandState::Queued)?;
        Some((Arc::clone(instance), Arc::clone(command)))
    });
    due.collect()
}

#[async_trait]
impl Controller for Restarter {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        if due(fleet).is_empty() { IDLE_PERIOD } else { BUSY_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::CommandQueued]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        for (instance, command) in due(&leader.view().fleet) {
            self.restart(leader, &instance, &command, &mut report).await;
        }
        report
    }
}
