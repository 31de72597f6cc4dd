//! The invariants about jobs. They follow the table "When Navarch ends a job" in `docs/jobs.md`,
//! from the scenario's faults and commands.

use std::collections::BTreeMap;

use navarch_analysis::operation_info;
use navarch_fleet::{Cause, FleetState, LogTime, OperationId};
use navarch_proto::{api::NodeStatus, timestamp::to_unix_ms};

use super::{
    Finding, Invariant, Oracle, REACTION,
    displays::Displays,
    queries::{is_stopped, status},
};
use crate::swarm::{
    scenario::{Defect, Remedy},
    setup::{Mode, Workloads},
    time::{HOUR, MINUTE, SECOND},
    world::{Act, Job, Machine, World},
};

/// How old a witness's answer may be.
const FRESH: u64 = 10 * SECOND;
/// How far the oracle's time can lag, because it advances once in each step of the simulation.
const STEP: u64 = 5 * SECOND;
/// How long a machine that nothing can reach keeps its job.
pub(super) const LOST: u64 = 15 * MINUTE;
/// How long a job stays on a GPU that has stopped.
const FATAL: u64 = 30 * SECOND;
/// How long before a cloud's interruption a job without a grace period is evicted.
const AHEAD: u64 = 30 * SECOND;

/// Why a job has to leave after some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    Fault,
    StoppedGpu,
    /// The repair after the reset of one GPU, for which the jobs on the others get their whole time.
    WiderRepair,
    /// A request or a rollout's turn, each of which is one operation.
    Operation(OperationId),
}

/// The time that a job has had for one reason.
struct Countdown {
    counted: u64,
    /// The limit that was configured when the countdown began.
    limit: u64,
    was_running: bool,
}

/// What the oracle remembers about one machine since it was last in service.
#[derive(Default)]
pub(super) struct History {
    countdowns: BTreeMap<Reason, Countdown>,
    /// Whether an XID, a failed test or an operator's finding was reported. None clears by itself.
    has_xid: bool,
    awaits_preflight: bool,
}

impl Oracle {
    /// Advances each machine's countdowns to the current time.
    pub(super) fn count_down(&mut self, world: &World, fleet: &FleetState) {
        let elapsed = world.now - std::mem::replace(&mut self.counted_at, world.now).min(world.now);
        for machine in world.live() {
            let mut history = self.histories.remove(&machine.number).unwrap_or_default();
            if self.active_at.get(&machine.number) == Some(&world.now) {
                history = History::default();
            }
            // In observe mode, a faulty machine takes new jobs, whose time has not begun.
            if machine.is_external() && world.setup.mode(machine.pool) == Mode::Observe {
                history.countdowns.remove(&Reason::Fault);
            }
            history.awaits_preflight =
                fleet.node(&machine.id).is_some_and(|one| one.awaits_preflight);
            history.has_xid |= machine.failed_test_at + STEP >= world.now
                || machine.faults.iter().any(|one| !one.fails_check() && one.reported_at.is_some());
            // After a restore, "a fault that is still on record" counts again (docs/runbook.md).
            let has_restored_fault = machine.has_stale_record
                && fleet.node(&machine.id).is_some_and(|one| one.faults().next().is_some());
            // A node that its scheduler rejects after it may have run jobs "gets a fault"
            // (docs/workload-system.md).
            let is_rejected = world.join_defect(machine) == Some(Defect::IsRejected)
                && fleet.node(&machine.id).is_some_and(|one| one.faults().next().is_some());
            let has_fault =
                history.has_xid || has_restored_fault || is_rejected || machine.reported_failure;
            history.countdowns.values_mut().for_each(|one| {
                one.counted += if std::mem::take(&mut one.was_running) { elapsed } else { 0 };
            });
            for (reason, limit) in running_terms(machine, has_fault, world, fleet) {
                let new = Countdown { counted: 0, limit, was_running: false };
                history.countdowns.entry(reason).or_insert(new).was_running = true;
            }
            self.histories.insert(machine.number, history);
        }
    }

    /// Returns whether the manual permits `act` to end the machine's job now.
    pub(super) fn may_end(&self, act: Act, machine: &Machine, job: Job, world: &World) -> bool {
        let has_passed = |deadline: u64| deadline <= world.now + STEP;
        let history = self.histories.get(&machine.number);
        let countdowns = history.map(|one| &one.countdowns);
        let is_due = countdowns.into_iter().flatten().any(|(reason, one)| {
            one.limit
                <= one.counted + STEP + u64::from(one.was_running) * (world.now - self.counted_at)
                && (*reason != Reason::StoppedGpu || job.gpus[0])
        });
        let drain = machine.hold.and_then(|hold| hold.drain);
        let drain = drain.filter(|_| act == Act::Evict || machine.is_given_up);
        let is_lost = match world.setup.workloads {
            // An agent's silence does not show that the job has stopped.
            Workloads::Absent | Workloads::Webhook => false,
            Workloads::Scheduler => has_passed(machine.reachable_at + LOST),
        };
        let mut notices = machine.notices.iter().filter(|one| one.is_expected(world.now));
        // Every agent looks at the GPUs before it runs a program.
        let is_by_agent = matches!(act, Act::Run | Act::Repair(Remedy::ResetGpu | Remedy::Reboot));
        is_due
            || is_lost
            || drain.and_then(|one| one.deadline).is_some_and(has_passed)
            || notices.any(|notice| has_passed(notice.at - AHEAD))
            || !(self.is_witnessed(machine, job, world) || (is_by_agent && job.uses_gpus))
    }

    /// Returns whether one of the machine's witnesses has had the time to report `job`.
    pub(super) fn is_witnessed(&self, machine: &Machine, job: Job, world: &World) -> bool {
        let has_system = world.setup.reports_jobs();
        // Before the preflight check has passed, a workload system keeps jobs off the node.
        let is_unused = self.histories.get(&machine.number).is_some_and(|one| one.awaits_preflight)
            && (world.setup.workloads != Workloads::Absent || !machine.has_live_agent(world.now));
        // A blind agent lists no processes, but reports the utilization.
        let sees_job = !machine.has_blind_agent || !has_system;
        let is_agent_witness = sees_job && !world.setup.ignores_gpu_processes && !is_unused;
        // A workload system answers for a silent agent. Without one, the last heartbeat counts once
        // the agent is lost.
        let by_agent = match machine.has_live_agent(world.now) {
            false if has_system => false,
            false if machine.heartbeat_at + REACTION <= world.now => machine.reported_process,
            _ => {
                let is_reported = !machine.has_blind_agent || job.since < machine.heartbeat_at;
                job.uses_gpus && job.since + FRESH < world.now && is_reported
            }
        };
        (is_agent_witness && by_agent)
            || (has_system && job.listed_at.saturating_add(FRESH) < world.now)
    }

    /// Checks that `navarch drain --wait` has not succeeded on a busy node.
    pub(super) fn is_falsely_drained(&self, machine: &Machine, world: &World) -> Option<Finding> {
        let is_false = machine.hold?.drain?.succeeded_at == world.now
            && self.is_witnessed(machine, machine.job?, world);
        let message = || format!("the drain of {} succeeded, although it runs a job", machine.id);
        is_false.then(|| (Invariant::DrainsAreTrue, message()))
    }

    /// Finds a drain that waits for a job with neither a deadline ahead nor an alert.
    pub(super) fn waits_silently(
        &self,
        machine: &Machine,
        world: &World,
        fleet: &FleetState,
        displays: &Displays<'_>,
    ) -> Option<Finding> {
        let node = fleet.node(&machine.id).filter(|node| node.status() == NodeStatus::Draining)?;
        let mut gate = fleet.gate(LogTime::from_ms(world.now));
        let operation = node.operation().map(|one| operation_info(fleet, one, &mut gate));
        let shown = operation.as_ref().and_then(|one| one.deadline).map(|at| to_unix_ms(&at));
        let drain = machine.hold.and_then(|hold| hold.drain);
        let mut deadlines = shown.into_iter().chain(drain.and_then(|one| one.deadline));
        let subject = format!("node/{}", machine.id);
        // Similar alerts of several nodes are combined into one.
        let is_combined = || {
            displays.problems().iter().any(|one| {
                one.nodes.contains(&node.id)
                    && fleet.alerts().any(|alert| alert.over.is_none() && *alert.key == *one.key)
            })
        };
        let history = self.histories.get(&machine.number);
        let of_fault = history.and_then(|one| one.countdowns.get(&Reason::Fault));
        // A job that a reset has spared gets its whole time once a wider repair follows.
        let repairs = if world.setup.shared_nodes { 3 } else { 1 };
        let is_up =
            of_fault.is_some_and(|one| one.was_running && repairs * one.limit <= one.counted);
        let is_silent = self.is_witnessed(machine, machine.job?, world)
            && (is_up || !deadlines.any(|at| at > world.now))
            && !fleet.alerts().any(|one| one.over.is_none() && *one.subject == *subject)
            && !is_combined();
        // Each of the operator's commands begins a wait of its own.
        let at = drain.map_or(0, |one| one.at);
        let message = || format!("{} has waited for its job without an alert ({at})", machine.id);
        is_silent.then(|| (Invariant::WaitsAreAlerted, message()))
    }
}

/// Returns the reasons whose time is running, with their limits.
fn running_terms(
    machine: &Machine,
    has_fault: bool,
    world: &World,
    fleet: &FleetState,
) -> Vec<(Reason, u64)> {
    let Some(node) = fleet.node(&machine.id) else { return Vec::new() };
    let (setup, controls) = (&world.setup.pools[machine.pool], &world.pools[machine.pool]);
    let configured = setup.drain_deadline.map(|seconds| u64::from(seconds) * SECOND);
    let limit = configured.unwrap_or(HOUR);
    let may_run = world.allows_changes(machine.pool);
    let has_breaker = fleet.stopped_by(node, LogTime::from_ms(world.now)).is_some();
    let may_repair = may_run && !has_breaker;
    let is_dead = [machine.stopped_in_boot, machine.halted_in_boot].contains(&Some(machine.boots))
        && world.has_scheduler()
        && node.maintenance_since().is_none();
    let mut terms =
        Vec::from_iter((is_dead && has_fault && may_repair).then_some((Reason::StoppedGpu, FATAL)));
    // "A clock starts with the drain" (docs/jobs.md).
    let Some(operation) = node.operation().filter(|one| one.drain.is_some()) else { return terms };
    terms.extend((has_fault && may_repair).then_some((Reason::Fault, limit)));
    let is_wider = world.setup.resets_one_gpu && operation.has_tried_repair();
    terms.extend((has_fault && may_repair && is_wider).then_some((Reason::WiderRepair, limit)));
    let own = match operation.cause {
        Cause::Operator => {
            let has_limit = configured.is_some() || has_fault;
            (machine.request.is_some() && may_run && has_limit).then_some(limit)
        }
        Cause::Planned => {
            let rollout = controls.rollout.as_ref().filter(|one| one.stopped_at.is_none());
            let seconds = rollout.and_then(|one| one.order.deadline).filter(|_| may_repair);
            seconds.map(|seconds| u64::from(seconds) * SECOND)
        }
        _ => None,
    };
    terms.extend(own.map(|limit| (Reason::Operation(operation.id), limit)));
    terms
}

/// Finds a job that is known to be on the GPU with XID 79, although nothing prevents its eviction.
pub(super) fn keeps_dead_job(
    machine: &Machine,
    world: &World,
    fleet: &FleetState,
) -> Option<Finding> {
    let setup = &world.setup.pools[machine.pool];
    let is_stopping = |code, reported_at: Option<u64>| code == Some(79) && reported_at.is_some();
    // A mostly faulty pool is left alone (docs/safeguards.md).
    let unwell =
        world.members(machine.pool).filter(|one| status(one, fleet) != NodeStatus::Active).count();
    let can_leave = world.setup.ends_single_jobs() || machine.neighbor.is_none();
    let is_known = |job: Job| job.holds_all_gpus() || (job.gpus[0] && job.is_mapped && can_leave);
    // A job that has started since may work, and a GPU that fails again needs more than a reboot.
    let is_hit = |job: Job| job.listed_at <= world.now && job.since <= machine.event_at;
    let may_reboot = world.setup.agent_repairs && setup.repairs.contains(&Remedy::Reboot);
    let is_kept = machine.all_jobs().any(|job| is_hit(job) && is_known(job))
        && machine.stopped_in_boot == Some(machine.boots)
        && machine
            .faults
            .iter()
            .any(|one| is_stopping(one.xid(), one.reported_at) && !one.is_overridden)
        && world.has_scheduler()
        && (setup.auto_replace || (may_reboot && !machine.has_relapsed))
        && machine.hold.is_none()
        && !machine.is_orphan
        && !machine.has_stale_record
        && !is_stopped(world, fleet, machine.pool)
        && (unwell <= 2 || unwell * 100 <= world.members(machine.pool).count() * 55);
    let message = || format!("{} has kept a job on a stopped GPU", machine.id);
    is_kept.then(|| (Invariant::DeadJobsLeave, message()))
}
