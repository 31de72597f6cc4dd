//! How simulated agents execute commands. They check for idle GPUs by the rules of `navarch-agent`.

use std::time::Duration;

use navarch_agent_protocol::{
    STOP_REASON,
    idle_wait::{IdleWait, Processes},
    permit::{Check, Parameters, Permit},
};
use navarch_fleet::{AWAIT_IDLE, NodeCommand};

use super::{Act, FLAWED_UPGRADE, Machine, World, machine::Task};
use crate::swarm::{
    scenario::{Defect, Remedy},
    setup::BURN_IN,
    time::{MINUTE, NEVER, SECOND},
};

pub(crate) enum Outcome {
    Succeeded,
    Failed(&'static str),
    /// The command could not run.
    CouldNotRun(&'static str),
    /// The driver has refused a reset, because a process has the GPUs open.
    InUse,
    /// The command was not begun, because the leader does not permit it.
    Stopped,
}

/// How long a preflight check or an active check takes.
const DIAGNOSTIC_TIME: u64 = 2 * MINUTE;

impl Task {
    fn diagnostic(command: &NodeCommand, now: u64) -> Self {
        Self {
            command_id: command.id.to_string(),
            until: now + DIAGNOSTIC_TIME,
            is_waiting: false,
            has_seen_process: false,
            is_repair: false,
        }
    }
}

impl World {
    /// Advances an agent's command, and returns the outcome once the command has finished.
    /// `polled` has the parameters of the latest poll.
    pub(crate) fn execute(
        &mut self,
        number: usize,
        command: &NodeCommand,
        polled: &Parameters,
    ) -> Option<Outcome> {
        let is_listed = self.was_job_listed(number, command);
        let (now, machine) = (self.now, &mut self.machines[number]);
        let parameter = |name: &str| polled.get(name).map_or("", String::as_str);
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
        if parameter("for") == "check" {
            return machine.test(command, now);
        }
        if remedy.is_none() && parameter("for") != "rollout" {
            return machine.preflight(command, is_listed, now);
        }
        let gpus = machine.gpus_named(polled);
        let processes = machine.processes_on(gpus, now);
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
        if now < machine.agent_busy_until {
            return None;
        }
        match Permit::of(polled) {
            Some(permit) if matches!(permit.check(Duration::ZERO, processes), Check::Run(_)) => {}
            Some(_) => return Some(Outcome::Stopped),
            None if polled.contains_key(STOP_REASON) => return Some(Outcome::Stopped),
            None => {
                task.has_seen_process |= matches!(processes, Processes::Listed(1..));
                let is_drained = parameter("drained") == "true" && !task.has_seen_process;
                IdleWait { is_drained, is_overdue: task.until <= now }.end(processes)?;
            }
        }
        let is_in_use = matches!(processes, Processes::Listed(1..));
        if remedy == Some(Remedy::ResetGpu) && is_in_use && self.setup.strict_resets {
            return Some(Outcome::InUse);
        }
        if parameter("name") == AWAIT_IDLE {
            return Some(Outcome::Succeeded);
        }
        self.run_program(number, (remedy, gpus), command.issued_at.as_ms());
        None
    }

    /// Returns whether a scheduler showed a job on the machine well before the command was issued.
    fn was_job_listed(&self, number: usize, command: &NodeCommand) -> bool {
        let known_before = command.issued_at.as_ms().saturating_sub(MINUTE);
        self.has_scheduler()
            && self.scheduler_down_until < known_before
            && self.machines[number].listed_job(known_before).is_some()
    }

    /// Starts a repair, or else a rollout's program. A reset concerns only `gpus`.
    fn run_program(
        &mut self,
        number: usize,
        (remedy, gpus): (Option<Remedy>, [bool; 2]),
        sent_at: u64,
    ) {
        let now = self.now;
        if let Some(task) = &mut self.machines[number].task {
            (task.until, task.is_waiting) = (now + 30 * SECOND, false);
        }
        let Some(remedy) = remedy else {
            self.disrupt(number, Act::Run, sent_at);
            let machine = &mut self.machines[number];
            (machine.awaits_reboot, machine.driver_unloaded_until) = (true, NEVER);
            return;
        };
        self.disrupt_some(number, Act::Repair(remedy), sent_at, |job| {
            remedy != Remedy::ResetGpu || job.holds_any(gpus)
        });
        match remedy {
            Remedy::ResetGpu => self.machines[number].repair(remedy),
            _ => self.machines[number].reboot(now + 3 * MINUTE, remedy),
        }
    }
}

impl Machine {
    /// Returns whether a command concerns each GPU.
    fn gpus_named(&self, polled: &Parameters) -> [bool; 2] {
        let named = polled.get(navarch_fleet::GPU_PARAMETER);
        [0, 1].map(|index| named.is_none_or(|uuid| *uuid == self.gpu_uuid(index)))
    }

    fn check_gpus(&self, now: u64) -> Outcome {
        match self.fails_check(now) {
            true => Outcome::Failed("1 of 2 GPUs respond"),
            false => Outcome::Succeeded,
        }
    }

    /// Runs an active check, which finds every fault.
    fn test(&mut self, command: &NodeCommand, now: u64) -> Option<Outcome> {
        if self.task.is_none() && self.processes(now) != Processes::Listed(0) {
            return Some(Outcome::CouldNotRun("the GPUs may be in use"));
        }
        let until = self.task.get_or_insert(Task::diagnostic(command, now)).until;
        if now < until {
            return None;
        }
        if !self.faults.is_empty() || self.driver_unloaded_until > now {
            (self.failed_test_at, self.faulty_at) = (now, now);
            return Some(Outcome::Failed("exit status: 1: a GPU computes wrong results"));
        }
        self.owes_test &= until < self.event_at + DIAGNOSTIC_TIME;
        Some(Outcome::Succeeded)
    }

    /// Runs a preflight check. `is_listed` says whether a scheduler showed a job before the check began.
    fn preflight(&mut self, command: &NodeCommand, is_listed: bool, now: u64) -> Option<Outcome> {
        if command.parameters.get("name").is_none_or(|name| name != BURN_IN) {
            return Some(Outcome::CouldNotRun(
                "diagnostic \"burnin\" is not allowed on this node; name one of burn-in as name=...",
            ));
        }
        if self.task.get_or_insert(Task::diagnostic(command, now)).until > now {
            return None;
        }
        let outcome = match self.defect {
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
        };
        self.has_failed_preflight |= matches!(outcome, Outcome::Failed(_));
        Some(outcome)
    }
}
