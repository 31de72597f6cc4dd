//! Delivers the calls of the simulated agents to the API's handlers.

use std::sync::Arc;

use navarch_fleet::CommandState;
use navarch_proto::{
    api::{AckCommandRequest, CommandResult, ReportHealthRequest},
    fleet::{MarkDelivered, proposal::Kind},
};

use super::{
    control_plane::ControlPlane,
    time::MINUTE,
    world::{Machine, Outcome, World},
};

/// The interval between the health reports of a node in service that has nothing to report. It is
/// longer than a real agent's, because such reports change nothing and take most of a run's time.
const QUIET_REPORT_INTERVAL: u64 = 20 * MINUTE;

/// The simulated agents' connection to the control plane.
pub(crate) struct AgentLink<'a> {
    pub(crate) plane: &'a ControlPlane,
}

impl AgentLink<'_> {
    /// Sends the pending requests of every agent that can reach the control plane.
    pub(crate) fn exchange(&self, world: &mut World) {
        for number in 0..world.machines.len() {
            if world.machines[number].has_live_agent(world.now) && self.register(world, number) {
                let heartbeat = world.machines[number].heartbeat(world.now);
                let _ = self.plane.finish(self.plane.api().heartbeat(heartbeat));
                self.run_command(world, number);
                self.report(&mut world.machines[number], world.now);
            }
        }
    }

    /// Registers the node if necessary, and returns whether it is registered.
    fn register(&self, world: &mut World, number: usize) -> bool {
        let machine = &mut world.machines[number];
        if !machine.is_registered || self.plane.fleet().node(&machine.id).is_none() {
            let request = machine.registration(world.setup.agent_repairs);
            machine.is_registered =
                self.plane.finish(self.plane.api().register_node(request)).is_ok();
            machine.has_news = true;
        }
        if machine.is_registered {
            machine.first_registered_at.get_or_insert(world.now);
        }
        machine.is_registered
    }

    fn report(&self, machine: &mut Machine, now: u64) {
        let is_resetting =
            machine.task.as_ref().is_some_and(|one| one.is_repair && !one.is_waiting);
        if is_resetting || !machine.has_live_agent(now) {
            return;
        }
        let fleet = self.plane.fleet();
        let Some(node) = fleet.node(&machine.id) else { return };
        let is_quiet =
            !node.wants_attention() && !machine.fails_check(now) && !machine.reported_failure;
        let interval = match is_quiet && machine.hold.is_none() {
            true => QUIET_REPORT_INTERVAL,
            false => fleet.settings().health_check_interval_ms,
        };
        // A real agent learns from its heartbeats that the node has changed.
        let has_changed = !machine.has_blind_agent
            && fleet.records_machines()
            && machine.memo.1 != node.revision.0;
        let is_due = machine.has_news
            || (has_changed
                && machine.reported_at + fleet.settings().health_check_interval_ms <= now)
            || machine.reported_at + interval <= now;
        if !is_due && !machine.has_unreported(now) {
            return;
        }
        let report = ReportHealthRequest { memo: machine.memo.0.clone(), ..machine.report(now) };
        // Drop the fleet state before the call, so that the state machine need not copy it.
        drop(fleet);
        let memo =
            self.plane.finish(self.plane.api().report_health(report)).ok().and_then(|one| one.memo);
        if let Some(memo) = memo.filter(|_| !machine.has_blind_agent) {
            machine.memo =
                (memo, self.plane.fleet().node(&machine.id).map_or(0, |node| node.revision.0));
        }
    }

    fn run_command(&self, world: &mut World, number: usize) {
        let machine = &mut world.machines[number];
        let command = self.plane.fleet().commands_for_agent(&machine.id).next().map(Arc::clone);
        let id = command.as_ref().map(|command| command.id.as_str());
        machine.task.take_if(|task| Some(task.command_id.as_str()) != id);
        let Some(command) = command else { return };
        let (node_id, command_id) = (machine.id.clone(), command.id.to_string());
        if command.state == CommandState::Queued {
            let (node_id, command_ids) = (node_id.clone(), vec![command_id.clone()]);
            let actor = format!("agent:{node_id}");
            let _ = self
                .plane
                .propose(&actor, Kind::MarkDelivered(MarkDelivered { node_id, command_ids }));
        }
        let polled = self.plane.api().polled(&command).parameters;
        let acts = world.disruptions.len();
        let Some(outcome) = world.execute(number, &command, &polled) else {
            if world.disruptions.len() > acts && command.repair().is_some() {
                let begun = AckCommandRequest {
                    node_id,
                    command_id,
                    has_begun: true,
                    ..Default::default()
                };
                let _ = self.plane.finish(self.plane.api().ack_command(begun));
            }
            return;
        };
        let machine = &mut world.machines[number];
        let (result, error) = match outcome {
            Outcome::Succeeded => (CommandResult::Succeeded, ""),
            Outcome::Failed(error) | Outcome::CouldNotRun(error) => (CommandResult::Failed, error),
            Outcome::InUse => (CommandResult::Failed, "exit status: 255: In use by another client"),
            Outcome::Stopped => (CommandResult::Failed, "not begun: the operation is stopped"),
        };
        let could_not_run = matches!(outcome, Outcome::CouldNotRun(_));
        machine.attempts_not_run = if could_not_run { machine.attempts_not_run + 1 } else { 0 };
        machine.task = None;
        machine.has_news = true;
        let _ = self.plane.finish(self.plane.api().ack_command(AckCommandRequest {
            node_id,
            command_id,
            result: result.into(),
            error: error.to_owned(),
            could_not_run: could_not_run || matches!(outcome, Outcome::Stopped),
            ..AckCommandRequest::default()
        }));
    }
}
