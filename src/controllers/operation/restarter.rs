use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{CommandState, EventKind, FleetState, Instance, NodeCommand, Step};
use navarch_proto::fleet::{MarkDelivered, advance_operation::Change, proposal::Kind};
use navarch_provider::Restart;
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    planner::advance,
    provider_steps::{self, Setback, owner},
};
use crate::{
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    provider::providers::Providers,
    scheduler::schedulers::Schedulers,
};

const NAME: &str = "restarter";

/// The controller that restarts lost machines through their provider. Each command is sent at
/// most once. If its outcome stays unknown, the operation issues another after the deadline.
pub(crate) struct Restarter {
    providers: Arc<Providers>,
    schedulers: Schedulers,
}

impl Restarter {
    pub(crate) fn new(providers: Arc<Providers>, schedulers: Schedulers) -> Self {
        Self { providers, schedulers }
    }

    /// Marks the restart command as delivered in the log, then calls the provider.
    async fn restart(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
        command: &NodeCommand,
        report: &mut Report,
    ) {
        let (node_id, command_ids) = (command.node_id.to_string(), vec![command.id.to_string()]);
        let delivered = MarkDelivered { node_id, command_ids };
        let before = report.failed;
        let flow = leader.apply_steps([Kind::MarkDelivered(delivered)], report).await;
        if flow.is_break() || report.failed > before || !is_wanted(&leader.view().fleet, command) {
            return;
        }
        let setback = match self.call_provider(leader, instance).await {
            Ok(Restart::Begun) => None,
            Ok(Restart::NotOffered) => {
                Some(Setback::Refused("the node's provider does not support restarts".to_owned()))
            }
            Ok(Restart::NeverExisted) => {
                Some(Setback::Refused("the node's provider has no such machine".to_owned()))
            }
            Err(setback) => {
                report.fail(format!(
                    "cannot restart instance {}: {}",
                    instance.id,
                    setback.reason()
                ));
                Some(setback)
            }
        };
        let fleet = leader.view().fleet;
        let step = match setback {
            Some(setback) => Some(provider_steps::record(&fleet, command, setback)),
            None => owner(&fleet, command)
                .map(|one| Kind::AdvanceOperation(advance(one, Change::Confirm, ""))),
        };
        let _ = leader.apply_steps(step, report).await;
    }

    async fn call_provider(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
    ) -> Result<Restart, Setback> {
        let provider = self.providers.get(&leader.view().fleet, instance.provider.as_str());
        let provider = provider.map_err(Setback::withheld)?;
        let Some(provider_ref) = &instance.provider_ref else { return Ok(Restart::NeverExisted) };
        let permitted = provider.acquire().await;
        leader.check_lease().map_err(Setback::withheld)?;
        let permit =
            self.schedulers.permit(leader, instance, Step::Restart).map_err(Setback::withheld)?;
        leader.crash_point("restart", "before");
        let answer = permitted.restart(permit, provider_ref.as_str(), leader.session()).await;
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

/// Returns the lost nodes' queued provider restart commands that the safety checks allow, with
/// their instances.
fn due(fleet: &FleetState) -> Vec<(Arc<Instance>, Arc<NodeCommand>)> {
    let lost = fleet.inactive_nodes().filter(|node| node.is_lost());
    let mut gate = fleet.gate(fleet.log_time());
    let due = lost.filter_map(|node| {
        let instance = fleet.instance_of(node)?;
        let mut open = fleet.commands_for_agent(node.id.as_str());
        let command = open.find(|one| one.is_by_provider() && one.state == CommandState::Queued)?;
        gate.check_call(instance, Step::Restart).ok()?;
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
