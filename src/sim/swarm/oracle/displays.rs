//! The invariants about what Navarch shows: node states, problems and incidents. Each finding is a
//! violation only if it lasts.

use std::cell::OnceCell;

use navarch_analysis::{Problem, is_listed, list_problems};
use navarch_fleet::{FleetState, LogTime, Node, NodeState, Step};
use navarch_store::liveness::Liveness;

use super::{Finding, Invariant, Oracle, queries::may_cordon};
use crate::swarm::{
    time::HOUR,
    world::{Machine, Notice, World},
};

/// What an operator sees at one moment.
pub(super) struct Displays<'a> {
    fleet: &'a FleetState,
    liveness: &'a Liveness,
    now: LogTime,
    problems: OnceCell<Vec<Problem>>,
}

impl<'a> Displays<'a> {
    pub(super) fn new(fleet: &'a FleetState, liveness: &'a Liveness, now: u64) -> Self {
        Self { fleet, liveness, now: LogTime::from_ms(now), problems: OnceCell::new() }
    }

    pub(super) fn problems(&self) -> &[Problem] {
        self.problems.get_or_init(|| list_problems(self.fleet, self.now))
    }

    /// Reports a node that is out of service, unless an operator knows or its wait has a set end.
    fn neglect(&self, node: &Node, machine: &Machine, world: &World) -> Option<Finding> {
        let (id, operation) = (&machine.id, node.operation());
        let is_ahead = |one: &Notice| one.is_expected(world.now) && world.now + HOUR < one.at;
        let is_reopened = node.scheduling_state.unfinished_drain().is_some()
            && operation.is_some_and(|one| one.has_done(Step::Drain) && one.started_at.is_none());
        let has_end = match operation.and_then(|one| one.step()) {
            // The drain for an interruption begins 65 minutes ahead.
            Some(Step::Drain) if machine.notices.iter().any(is_ahead) => true,
            // `WaitsAreAlerted` covers the wait for a job.
            Some(Step::Drain) => machine.job.is_some(),
            Some(Step::AwaitCloud) => {
                machine.notices.iter().any(|one| one.is_expected(world.now) && world.now < one.at)
            }
            // The drain continues, because a job has appeared since it finished.
            Some(_) if is_reopened => machine.job.is_some(),
            // An agent that reports no processes waits for them itself.
            Some(Step::ResetGpu | Step::Reboot) => machine.has_blind_agent && machine.job.is_some(),
            // A provider has 24 hours for a host repair (docs/repairs.md).
            Some(Step::RepairHost) => operation
                .and_then(|one| one.started_at)
                .is_some_and(|at| world.now < at.as_ms() + 24 * HOUR),
            _ => false,
        };
        if machine.hold.is_some() || has_end || is_listed(node, self.problems()) {
            return None;
        }
        let Some(operation) = operation else {
            let message = format!("{id} has been out of service without an operation or a problem");
            return Some((Invariant::OutagesAreListed, message));
        };
        let (name, cause, step) = (operation.id, operation.cause, operation.step()?);
        // The start of a step is progress, but a retry is not.
        let has_begun = operation.started_at.is_some() || operation.retry_at.is_some();
        let phase = if has_begun { "in" } else { "before" };
        let message = format!("{name} ({cause}) on {id} has been {phase} step {step}, unlisted,");
        Some((Invariant::OperationsProgress, message))
    }
}

impl Oracle {
    pub(super) fn judge_display(
        &self,
        machine: &Machine,
        world: &World,
        displays: &Displays<'_>,
    ) -> Vec<Finding> {
        let (fleet, id, mut findings) = (displays.fleet, &machine.id, Vec::new());
        let Some(node) = fleet.node(id) else { return findings };
        let state = displays.liveness.node_state(fleet, node, displays.now);
        if let Some(truth) = self.contradiction(state, machine, world, fleet) {
            let message = format!("{id} {truth}, but has been shown as {state}");
            findings.push((Invariant::StatesAreTrue, message));
        }
        if state.is_out_of_service() {
            findings.extend(displays.neglect(node, machine, world));
        }
        // "Once a machine's termination is decided, a fault opens an incident only while a job
        // delays that termination" (docs/incidents.md).
        let is_written_off = fleet.has_left(&node.id) && !node.delays_termination();
        if has_reported_fault(machine) && !is_written_off && fleet.open_incident_id(id).is_none() {
            let message = format!("{id} has had a fault without an open incident");
            findings.push((Invariant::FaultsHaveIncidents, message));
        }
        findings
    }

    /// Returns the fact about a machine that contradicts the state of its node.
    fn contradiction(
        &self,
        state: NodeState,
        machine: &Machine,
        world: &World,
        fleet: &FleetState,
    ) -> Option<&'static str> {
        let is_alive = machine.has_live_agent(world.now);
        let is_usable =
            state.is_in_service() || matches!(state, NodeState::Spare | NodeState::Kept);
        let accepts_work = world.accepts_work(machine, fleet);
        let has_job = || machine.job.is_some_and(|job| self.is_witnessed(machine, job, world));
        Some(match state {
            NodeState::Terminated if machine.terminated_at.is_none() => "exists",
            NodeState::Lost | NodeState::Silent | NodeState::Unconfirmed if is_alive => {
                "sends heartbeats"
            }
            NodeState::Unhealthy if is_flawless(machine) => "never had a fault",
            NodeState::Drained if has_job() => "runs a job",
            _ if is_usable && !is_alive => "sends no heartbeats",
            // Only its agent can report a fault to a restored fleet.
            _ if fleet.node(&machine.id).is_some_and(|node| node.is_unconfirmed()) => return None,
            _ if state != NodeState::Unhealthy && has_reported_fault(machine) => "has a fault",
            // Cordons reach the workload system only while it responds.
            _ if machine.has_stale_record || !is_alive || self.is_impaired(world) => return None,
            _ if state.is_in_service() && !accepts_work => "accepts no jobs",
            _ if !state.is_in_service() && accepts_work && may_cordon(machine, world) => {
                "accepts jobs"
            }
            _ => return None,
        })
    }
}

fn has_reported_fault(machine: &Machine) -> bool {
    machine.terminated_at.is_none()
        && machine.faults.iter().any(|one| one.reported_at.is_some() && !one.is_overridden)
}

/// Returns whether nothing has ever happened that can make the machine's node unhealthy.
fn is_flawless(machine: &Machine) -> bool {
    machine.faulty_at.max(machine.disk_full_until).max(machine.driver_unloaded_until) == 0
        && machine.boots == 0
        && machine.crash.is_none()
        && machine.partitioned_until == 0
        && machine.terminated_at.is_none()
        && machine.notices.is_empty()
        && machine.defect.is_none()
        && machine.request.is_none()
}
