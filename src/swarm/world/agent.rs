//! Simulated agents. They behave like `navarch-agent`, and their health reports are evaluated by
//! the same health policy code as in the API handlers.

use std::sync::Arc;

use navarch_fleet::{AWAIT_IDLE, CommandState, Feature, LogTime, NodeCommand};
use navarch_health::HealthEvaluator;
use navarch_proto::{
    api::CommandResult,
    fleet::{AcknowledgeCommand, ClearLost, MarkDelivered, RegisterNode, proposal::Kind},
};
use navarch_reports::command_failure;
use navarch_store::liveness::interval_hint_ms;

use super::{Act, FLAWED_UPGRADE, Machine, World};
use crate::{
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
    is_waiting: bool,
    is_repair: bool,
}

enum Outcome {
    Succeeded,
    Failed(&'static str),
    /// The command could not run. The message matches that of a release 0.2.0 agent.
    CouldNotRun(&'static str),
}

/// The simulated agents' connection to the control plane.
pub(crate) struct AgentLink<'a> {
    pub(crate) plane: &'a ControlPlane,
    pub(crate) evaluator: &'a HealthEvaluator,
}

impl AgentLink<'_> {
    /// Sends the pending requests of every agent that can reach the control plane.
    pub(crate) fn exchange(&self, world: &mut World) {
        for number in 0..world.machines.len() {
            if world.machines[number].has_live_agent(world.now) && self.register(world, number) {
                self.heartbeat(&world.machines[number], world.now);
                self.run_command(world, number);
                self.report(&mut world.machines[number], world.now);
            }
        }
    }

    fn propose(&self, machine: &Machine, kind: Kind) -> bool {
        self.plane.propose(&format!("agent:{}", machine.id), kind).is_ok()
    }

    /// Registers the node if necessary, and returns whether it is registered.
    fn register(&self, world: &mut World, number: usize) -> bool {
        let machine = &mut world.machines[number];
        if !machine.is_registered || self.plane.fleet().node(&machine.id).is_none() {
            let request = Some(machine.registration(world.setup.agent_repairs));
            let register = RegisterNode { request, ..RegisterNode::default() };
            machine.is_registered = self.propose(machine, Kind::RegisterNode(register));
            machine.has_news = true;
        }
        if machine.is_registered {
            machine.first_registered_at.get_or_insert(world.now);
        }
        machine.is_registered
    }

    fn heartbeat(&self, machine: &Machine, now: u64) {
        let fleet = self.plane.fleet();
        let Some(node) = fleet.node(&machine.id) else { return };
        let interval = interval_hint_ms(fleet.settings(), fleet.node_count());
        self.plane.liveness().record_heartbeat(
            node.number,
            now,
            Some(&machine.metrics()),
            interval,
        );
        if node.is_lost() {
            let clear = ClearLost { node_id: machine.id.clone(), seen_ms: now };
            self.propose(machine, Kind::ClearLost(clear));
        }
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
        let (report, id) = (machine.report(now, fleet.has_operations()), now.to_string());
        let now = LogTime::from_ms(now);
        let evaluated = self.evaluator.evaluate_with_proposal(&fleet, node, &report, now, &id);
        if let Ok((_, verdict)) = self.plane.finish(evaluated) {
            // Drop the fleet state before proposing, so that the state machine need not copy it.
            drop(fleet);
            self.propose(machine, Kind::RecordVerdict(verdict));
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
            self.propose(machine, Kind::MarkDelivered(MarkDelivered { node_id, command_ids }));
        }
        let Some(outcome) = world.execute(number, &command) else { return };
        let machine = &mut world.machines[number];
        let (result, error) = match outcome {
            Outcome::Succeeded => (CommandResult::Succeeded, ""),
            Outcome::Failed(error) | Outcome::CouldNotRun(error) => (CommandResult::Failed, error),
        };
        let could_not_run = matches!(outcome, Outcome::CouldNotRun(_));
        machine.attempts_not_run = if could_not_run { machine.attempts_not_run + 1 } else { 0 };
        machine.task = None;
        machine.has_news |= !machine.has_old_agent;
        let is_marked = match machine.has_old_agent {
            true => command_failure::could_not_run(error, ""),
            false => could_not_run,
        };
        let acknowledge = AcknowledgeCommand {
            node_id,
            command_id,
            result: result.into(),
            output: String::new(),
            error: error.to_owned(),
            could_not_run: is_marked && self.plane.fleet().supports(Feature::CouldNotRun),
        };
        self.propose(machine, Kind::AcknowledgeCommand(acknowledge));
    }
}

impl World {
    /// Advances an agent's command, and returns the outcome once the command has finished.
    fn execute(&mut self, number: usize, command: &NodeCommand) -> Option<Outcome> {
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
            return machine.preflight(command, now);
        }
        let task = machine.task.get_or_insert_with(|| Task {
            command_id: command.id.to_string(),
            until: now + parameter("idle_seconds").parse().unwrap_or(0) * SECOND,
            is_waiting: true,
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
        if machine.job_until.is_some() && task.until > now {
            return None;
        }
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

    fn preflight(&mut self, command: &NodeCommand, now: u64) -> Option<Outcome> {
        if command.parameters.get("name").is_none_or(|name| name != BURN_IN) {
            return Some(Outcome::CouldNotRun(
                "diagnostic \"burnin\" is not allowed on this node; name one of burn-in as name=...",
            ));
        }
        let command_id = command.id.to_string();
        let task =
            Task { command_id, until: now + 2 * MINUTE, is_waiting: false, is_repair: false };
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
            _ if self.job_until.is_some() => Outcome::Failed("exit status: 1: the GPUs are in use"),
            _ => self.check_gpus(now),
        })
    }
}
