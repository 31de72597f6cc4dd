use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_agent_protocol::driver_report::DRIVER_GRACE;
use navarch_fleet::{
    CommandState, Condition, EventKind, FleetState, Node, NodeCommand, Presence, Step,
};
use navarch_proto::{
    api::{CommandResult, HealthEventType},
    fleet::{MarkDelivered, RecordAct, act::State, proposal::Kind},
};
use navarch_provider::{HostFault, Restart, timestamp::millis};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::provider_steps::{self, Setback, owner};
use crate::{
    periods::IDLE_PERIOD, provider::providers::Providers, scheduler::schedulers::Schedulers,
};

/// The controller that reports faulty hosts to their providers and completes each repair once the
/// machine has rebooted. A report carries an ID, so the next leader can safely resend it.
pub(crate) struct HostRepairs {
    providers: Arc<Providers>,
    schedulers: Schedulers,
}

impl HostRepairs {
    pub(crate) fn new(providers: Arc<Providers>, schedulers: Schedulers) -> Self {
        Self { providers, schedulers }
    }

    /// Sends a host fault report. Returns the proposal that records the response, or `None` if the
    /// report must wait.
    async fn report(
        &self,
        leader: &LeaderSession,
        node: &Node,
        command: &NodeCommand,
        report: &mut Report,
    ) -> Option<Kind> {
        let fleet = leader.view().fleet;
        let instance = fleet.instance_of(node);
        fleet.gate(fleet.log_time()).check_call(instance?, Step::RepairHost).ok()?;
        let setback = match self.call_provider(leader, node, command).await {
            Ok(Restart::Begun) => {
                let (node_id, command_ids) = (node.id.to_string(), vec![command.id.to_string()]);
                return Some(Kind::MarkDelivered(MarkDelivered { node_id, command_ids }));
            }
            Ok(Restart::NotOffered) => {
                Setback::Refused("the node's provider does not support host repairs".to_owned())
            }
            Ok(Restart::NeverExisted) => {
                Setback::Refused("the node's provider has no such machine".to_owned())
            }
            Err(setback) => {
                report.fail(format!(
                    "cannot request a host repair for node {}: {}",
                    node.id,
                    setback.reason()
                ));
                setback
            }
        };
        Some(provider_steps::record(&leader.view().fleet, command, setback))
    }

    /// Returns whether the machine is down, or its cloud is about to reboot it.
    fn may_boot_anyway(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> bool {
        let is_near = |one: &Condition| one.near_at().is_some_and(|at| at.as_ms() <= now_ms);
        let is_late = self.schedulers.liveness.of(node.number).is_late(now_ms)
            || fleet.has_missed_heartbeat(node);
        fleet.presence(node, is_late) != Presence::Up || node.conditions().iter().any(is_near)
    }

    async fn call_provider(
        &self,
        leader: &LeaderSession,
        node: &Node,
        command: &NodeCommand,
    ) -> Result<Restart, Setback> {
        let fleet = leader.view().fleet;
        let Some(instance) = fleet.instance_of(node) else { return Ok(Restart::NeverExisted) };
        let Some(provider_ref) = &instance.provider_ref else { return Ok(Restart::NeverExisted) };
        let name = instance.provider.as_str();
        let provider = self.providers.get(&fleet, name).map_err(Setback::withheld)?;
        let permitted = provider.acquire().await;
        // Recheck the drain: an operator may have uncordoned the node during the rate-limit wait,
        // and a host repair stops the machine.
        if owner(&leader.view().fleet, command).is_none() {
            return Err(Setback::Refused(format!("node {} is not drained", node.id)));
        }
        let permit = || {
            self.schedulers.permit(leader, instance, Step::RepairHost).map_err(Setback::withheld)
        };
        if fleet.records_machines() {
            permit()?;
            let sent = RecordAct {
                command_id: command.id.to_string(),
                state: State::Sent.into(),
                may_boot_anyway: self.may_boot_anyway(&leader.view().fleet, node, leader.now_ms()),
                ..RecordAct::default()
            };
            leader.propose(Kind::RecordAct(sent)).await.map_err(Setback::withheld)?;
        }
        let (permit, fault) = (permit()?, fault(&fleet, node, command));
        leader.check_lease().map_err(Setback::withheld)?;

        leader.crash_point("repair-host", "before");
        let answer =
            permitted.repair_host(permit, provider_ref.as_str(), &fault, leader.session()).await;
        leader.crash_point("repair-host", "after");
        Ok(provider.record_retry_after(answer)?)
    }
}

fn fault(fleet: &FleetState, node: &Node, command: &NodeCommand) -> HostFault {
    let event = node.health.event.as_deref();
    let operation = owner(fleet, command);
    let reason =
        operation.filter(|_| !node.health.latched).map_or(&node.health.reason, |one| &one.reason);
    let mut fault = HostFault::default();
    // The provider deduplicates fault reports by ID. The operation's ID is used, because each
    // retry creates a command with a new ID.
    fault.id = operation
        .map_or(command.id.to_string(), |one| format!("{}-{}", one.id, one.created_at.as_ms()));
    // A report that ended without evidence of a repair is not repeated, but made anew.
    let is_earlier = |one: &&Arc<NodeCommand>| {
        let act = one.act();
        one.id != command.id
            && act.may_boot_anyway
            && act.state() == State::Accepted
            && operation.is_some_and(|operation| operation.created_at <= one.issued_at)
    };
    let earlier = fleet.commands_of(node.id.as_str()).iter().filter(is_earlier).count();
    if earlier > 0 {
        fault.id += &format!("-{earlier}");
    }
    fault.description = match fleet.unrepaired_gpu(node) {
        Some(gpu) => {
            format!("the same GPU {gpu} failed again after this host was repaired: {reason}")
        }
        None => reason.to_string(),
    };
    fault.gpu_uuid = event.map(|event| event.gpu_uuid.clone()).filter(|uuid| !uuid.is_empty());
    fault.xid =
        event.filter(|event| event.event_type() == HealthEventType::Xid).map(|event| event.code);
    fault
}

/// Returns the proposal that completes a host repair, once the machine has rebooted.
fn after_boot(fleet: &FleetState, node: &Node, command: &NodeCommand, now_ms: u64) -> Option<Kind> {
    if node.is_lost() || command.parameters.get("boot_id") == Some(&node.boot_id()) {
        return None;
    }
    let before = command.parameters.get("gpus").and_then(|gpus| gpus.parse().ok()).unwrap_or(0);
    // The agent may start before the GPU driver, and registers again once the driver is running.
    let grace_ends = node.registered_at.plus_ms(millis(DRIVER_GRACE));
    if node.gpu_count == 0 && before > 0 && now_ms < grace_ends.as_ms() {
        return None;
    }
    Some(match node.gpu_count {
        now if now < before => finish(
            command,
            CommandResult::Failed,
            format!("after the host repair, the node has only {now} of its {before} GPUs"),
        ),
        _ if command.act().may_boot_anyway && node.faults().any(|one| has_part(node, one)) => {
            let why = "the machine was down or due to reboot anyway, so its boot shows no repair";
            provider_steps::record(fleet, command, Setback::CouldNotRun(why.to_owned()))
        }
        _ => finish(command, CommandResult::Succeeded, String::new()),
    })
}

/// Returns whether the machine may still have the part that a fault concerns.
fn has_part(node: &Node, fault: &Condition) -> bool {
    let uuid = fault.event.as_ref().map_or("", |event| &event.gpu_uuid);
    uuid.is_empty() || node.inventory().gpus.iter().any(|gpu| gpu.uuid == uuid)
}

fn finish(command: &NodeCommand, result: CommandResult, error: String) -> Kind {
    Kind::AcknowledgeCommand(provider_steps::acknowledge(command, result, error))
}

#[async_trait]
impl Controller for HostRepairs {
    fn name(&self) -> &'static str {
        "host-repairs"
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        IDLE_PERIOD
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::CommandQueued, EventKind::NodeFound]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        let repairs = fleet.open_commands().filter(|one| one.is_host_repair());
        let repairs = repairs.filter_map(|one| Some((fleet.node(one.node_id.as_str())?, one)));
        let repairs: Vec<_> = repairs.collect();
        for (node, command) in repairs {
            let step = match command.state {
                CommandState::Queued => self.report(leader, node, command, &mut report).await,
                _ => after_boot(&fleet, node, command, leader.now_ms()),
            };
            if leader.apply_steps(step, &mut report).await.is_break() {
                break;
            }
        }
        report
    }
}
