//! Simulated agents. They call the API's handlers, and wait for idle GPUs by the rule of
//! `navarch-agent`.

use std::sync::Arc;

use navarch_fleet::{AWAIT_IDLE, CommandState, NodeCommand};
use navarch_proto::{
    api::{AckCommandRequest, CommandResult},
    fleet::{MarkDelivered, proposal::Kind},
};
use navarch_reports::{
    STOP_REASON,
    idle_wait::{IdleWait, Processes},
};

use super::{Act, FLAWED_UPGRADE, Machine, World};
use crate::swarm::{
    control_plane::ControlPlane,
    scenario::{Defect, Remedy},
    setup::BURN_IN,
    time::{MINUTE, NEVER, SECOND},
};

/// The interval between the health reports of a node in service that has nothing to report. It is
/// longer than a real agent's, because such reports change nothing and take most of a run's time.
const QUIET_REPORT_INTERVAL: u64 = 20 * MINUTE;

/// A command that an agent is running.
#[derive(Clone)]
pub(crate) struct Task {
    command_id: String,
    pub(super) until: u64,
    /// Whether the agent waits for idle GPUs before it starts a repair.
    pub(super) is_waiting: bool,
    /// Whether that wait has seen a process.
    has_seen_process: bool,
    is_repair: bool,
}

enum Outcome {
    Succeeded,
    Failed(&'static str),
    /// The command could not run. The message matches that of a release 0.2.0 agent.
    CouldNotRun(&'static str),
    /// The command was not begun, because the leader has stopped its operation.
    Stopped,
}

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
                let _ = self.plane.finish(self.plane.api.heartbeat(heartbeat));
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
                self.plane.finish(self.plane.api.register_node(request)).is_ok();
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
        let is_quiet = !node.wants_attention() && !machine.fails_check(now);
        let interval = match is_quiet && machine.hold.is_none() {
            true => QUIET_REPORT_INTERVAL,
            false => fleet.settings().health_check_interval_ms,
        };
        let is_due = machine.has_news || machine.reported_at + interval <= now;
        if !is_due && !machine.has_unreported(now) {
            return;
        }
        let report = machine.report(now, fleet.has_operations());
        // Drop the fleet state before the call, so that the state machine need not copy it.
        drop(fleet);
        let _ = self.plane.finish(self.plane.api.report_health(report));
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
        let is_stopped = self.plane.api.polled(&command).parameters.contains_key(STOP_REASON);
        let Some(outcome) = world.execute(number, &command, is_stopped) else { return };
        let machine = &mut world.machines[number];
        let (result, error) = match outcome {
            Outcome::Succeeded => (CommandResult::Succeeded, ""),
            Outcome::Failed(error) | Outcome::CouldNotRun(error) => (CommandResult::Failed, error),
            Outcome::Stopped => (CommandResult::Failed, "not begun: the operation is stopped"),
        };
        let could_not_run = matches!(outcome, Outcome::CouldNotRun(_));
        machine.attempts_not_run = if could_not_run { machine.attempts_not_run + 1 } else { 0 };
        machine.task = None;
        machine.has_news |= !machine.has_old_agent;
        let _ = self.plane.finish(self.plane.api.ack_command(AckCommandRequest {
            node_id,
            command_id,
            result: result.into(),
            error: error.to_owned(),
            could_not_run: (could_not_run || matches!(outcome, Outcome::Stopped))
                && !machine.has_old_agent,
            ..AckCommandRequest::default()
        }));
    }
}

impl World {
    /// Advances an agent's command, and returns the outcome once the command has finished.
    fn execute(
        &mut self,
        number: usize,
        command: &NodeCommand,
        is_stopped: bool,
    ) -> Option<Outcome> {
        let known_before = command.issued_at.as_ms().saturating_sub(MINUTE);
        let is_listed = self.has_scheduler()
            && self.scheduler_down_until < known_before
            && self.machines[number].listed_job(known_before).is_some();
        let (now, machine) = (self.now, &mut self.machines[number]);
        let parameter = |name: &str| command.parameters.get(name).map_or("", String::as_str);
        let remedy = Remedy::ALL.into_iter().find(|remedy| remedy.name() == parameter("name"));
        if remedy == Some(Remedy::Reboot) && parameter("boot_id") != machine.boots.to_string() {
            return Some(machine.check_gpus(now));
        }
        if command.is_by_provider() {
            return Some(Outcome::Failed("the machine is reachable again, but was not restarted"));
        }
        if machine.task.is_none() && machine.disk_full_until > now {
            return Some(Outcome::CouldNotRun(
                "not begun, because it could not be remembered in --state-dir: No space left",
            ));
        }
        if remedy.is_none() && parameter("for") != "rollout" {
            return machine.preflight(command, is_listed, now);
        }
        let (processes, is_old) = (machine.processes(now), machine.has_old_agent);
        let task = machine.task.get_or_insert_with(|| Task {
            command_id: command.id.to_string(),
            until: now + parameter("idle_seconds").parse().unwrap_or(0) * SECOND,
            is_waiting: true,
            has_seen_process: false,
            is_repair: true,
        });
        if !task.is_waiting {
            let is_flawed = parameter("name") == FLAWED_UPGRADE && number.is_multiple_of(3);
            return (task.until <= now).then(|| match remedy {
                Some(_) => machine.check_gpus(now),
                None if is_flawed => Outcome::Failed("exit status: 1: the driver did not build"),
                None => Outcome::Succeeded,
            });
        }
        if is_stopped && !is_old {
            return Some(Outcome::Stopped);
        }
        task.has_seen_process |= matches!(processes, Processes::Listed(1..));
        let is_drained = parameter("drained") == "true" && !task.has_seen_process;
        // An agent of release 0.2.0 does not wait for processes that it cannot list.
        IdleWait { is_drained: is_drained || is_old, is_overdue: task.until <= now }
            .end(processes)?;
        if parameter("name") == AWAIT_IDLE {
            return Some(Outcome::Succeeded);
        }
        (task.until, task.is_waiting) = (now + 30 * SECOND, false);
        let Some(remedy) = remedy else {
            self.disrupt(number, Act::Run, command.issued_at.as_ms());
            let machine = &mut self.machines[number];
            (machine.awaits_reboot, machine.driver_unloaded_until) = (true, NEVER);
            return None;
        };
        self.disrupt(number, Act::Repair(remedy), command.issued_at.as_ms());
        match remedy {
            Remedy::ResetGpu => self.machines[number].repair(remedy),
            _ => self.machines[number].reboot(now + 3 * MINUTE, remedy),
        }
        None
    }
}

impl Machine {
    fn check_gpus(&self, now: u64) -> Outcome {
        match self.fails_check(now) {
            true => Outcome::Failed("1 of 2 GPUs respond"),
            false => Outcome::Succeeded,
        }
    }

    /// Runs a preflight check. `is_listed` says whether a scheduler showed a job before the check began.
    fn preflight(&mut self, command: &NodeCommand, is_listed: bool, now: u64) -> Option<Outcome> {
        if command.parameters.get("name").is_none_or(|name| name != BURN_IN) {
            return Some(Outcome::CouldNotRun(
                "diagnostic \"burnin\" is not allowed on this node; name one of burn-in as name=...",
            ));
        }
        let command_id = command.id.to_string();
        let task = Task {
            command_id,
            until: now + 2 * MINUTE,
            is_waiting: false,
            has_seen_process: false,
            is_repair: false,
        };
        if self.task.get_or_insert(task).until > now {
            return None;
        }
        Some(match self.defect {
            Some(Defect::InterruptsPreflight) => {
                (self.defect, self.is_registered) = (None, false);
                Outcome::CouldNotRun("the agent was stopped while it carried this command out")
            }
            Some(Defect::FailsPreflight) => {
                self.faulty_at = now;
                Outcome::Failed("exit status: 1: a GPU computes wrong results")
            }
            // With any other job, nothing distinguishes the failure from a fault (docs/repairs.md).
            _ if self.job.is_some() => {
                self.faulty_at = if is_listed { self.faulty_at } else { now };
                Outcome::Failed("exit status: 1: the GPUs are in use")
            }
            _ => self.check_gpus(now),
        })
    }
}
