use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_analysis::clear_step;
use navarch_fleet::{
    Cause, CommandState, EventKind, FleetState, Instance, LogTime, NO_POWER_SWITCH, Node,
    NodeCommand, Step,
};
use navarch_proto::fleet::{
    MarkDelivered, RecordAct, Witness, act, advance_operation::Change, proposal::Kind,
};
use navarch_provider::{ProviderError, Restart, power::PowerCycle};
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

/// The controller that restarts machines through their provider or their pool's power switch. Each
/// command is sent at most once. If its outcome stays unknown, the operation issues another after
/// the deadline.
pub(crate) struct Restarter {
    providers: Arc<Providers>,
    schedulers: Schedulers,
}

impl Restarter {
    pub(crate) fn new(providers: Arc<Providers>, schedulers: Schedulers) -> Self {
        Self { providers, schedulers }
    }

    /// Marks the restart command as delivered in the log, then sends the request.
    async fn restart(&self, leader: &LeaderSession, command: &NodeCommand, report: &mut Report) {
        let (node_id, command_id) = (command.node_id.to_string(), command.id.to_string());
        // This stores the current boot ID, because only a later boot can be the result.
        let sent = RecordAct {
            command_id: command_id.clone(),
            state: act::State::Sent.into(),
            ..RecordAct::default()
        };
        let sent = command.is_power_cycle().then_some(Kind::RecordAct(sent));
        let delivered =
            Kind::MarkDelivered(MarkDelivered { node_id, command_ids: vec![command_id] });
        let before = report.failed;
        let flow = leader.apply_steps(sent.into_iter().chain([delivered]), report).await;
        let fleet = leader.view().fleet;
        let node =
            wanted(&fleet, command).filter(|_| flow.is_continue() && report.failed == before);
        let Some(node) = node else { return };
        let answer = match fleet.instance_of(node) {
            Some(instance) => self.call_provider(leader, instance).await,
            None => self.call_switch(leader, node.id.as_str()).await.map(|()| Restart::Begun),
        };
        let setback = match answer {
            Ok(Restart::Begun) => None,
            Ok(Restart::NotOffered) => {
                Some(Setback::Refused("the node's provider does not support restarts".to_owned()))
            }
            Ok(Restart::NeverExisted) => {
                Some(Setback::Refused("the node's provider has no such machine".to_owned()))
            }
            Err(setback) => {
                report.fail(format!("cannot restart node {}: {}", node.id, setback.reason()));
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

    async fn call_switch(&self, leader: &LeaderSession, id: &str) -> Result<(), Setback> {
        let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        let missing = || Setback::Refused(NO_POWER_SWITCH.to_owned());
        let node = fleet.node(id).ok_or_else(missing)?;
        let both = self.providers.power.as_ref().zip(fleet.external_pool_of(node));
        let (power, pool) = both.ok_or_else(missing)?;
        let seen = self.schedulers.observe(&fleet, node, now);
        let clearance = clear_step(&fleet, node, &seen, now).map_err(Setback::withheld)?;
        fleet
            .gate(now)
            .check(node, Step::Restart, clearance.witness())
            .map_err(Setback::withheld)?;
        leader.check_lease().map_err(Setback::withheld)?;
        let may_switch_on = node.operation().is_some_and(|one| one.cause == Cause::Operator);
        let request = PowerCycle { pool, node_id: id, may_switch_on, session: leader.session() };
        leader.crash_point("restart", "before");
        let answer = power.cycle(request).await;
        leader.crash_point("restart", "after");
        answer.map_err(|error| match error {
            ProviderError::Invalid(why) => Setback::Refused(why),
            ProviderError::Unauthorized(why) => Setback::CouldNotRun(why),
            other => other.into(),
        })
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

/// Returns the command's node if the command is still open. Only a power cycle has drained its node,
/// so any other restart also needs the node to be lost still.
fn wanted<'a>(fleet: &'a FleetState, command: &NodeCommand) -> Option<&'a Arc<Node>> {
    let is_open = fleet.command(command.id.as_str()).is_some_and(|one| one.state.is_open());
    let node = fleet.node(command.node_id.as_str())?;
    (is_open && (node.is_lost() || command.is_power_cycle())).then_some(node)
}

/// Returns the queued restart commands that the safety checks allow.
fn due(fleet: &FleetState) -> Vec<Arc<NodeCommand>> {
    let mut gate = fleet.gate(fleet.log_time());
    let restarting = fleet.operations().filter(|(_, one)| one.step() == Some(Step::Restart));
    let due = restarting.filter_map(|(node, operation)| {
        let command = fleet.command(operation.command.as_ref()?.as_str())?;
        wanted(fleet, command).filter(|_| command.state == CommandState::Queued)?;
        match fleet.instance_of(node) {
            Some(instance) => gate.check_call(instance, Step::Restart).ok()?,
            None => gate.check(node, Step::Restart, Witness::Idle).ok()?,
        };
        Some(Arc::clone(command))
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
        for command in due(&leader.view().fleet) {
            self.restart(leader, &command, &mut report).await;
        }
        report
    }
}
