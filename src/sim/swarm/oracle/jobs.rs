//! The invariants about jobs. They follow the table "When Navarch ends a job" in `docs/jobs.md`,
//! from the scenario's faults and commands.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, LogTime, Step};
use navarch_proto::{api::NodeStatus, timestamp::to_unix_ms};

use super::{
    Finding, Invariant, Oracle, REACTION,
    displays::Displays,
    queries::{is_stopped, status},
};
use crate::swarm::{
    scenario::Remedy,
    setup::Workloads,
    time::{HOUR, MINUTE, NEVER, SECOND},
    world::{Act, Job, Machine, World},
};

/// How old a witness's answer may be.
const FRESH: u64 = 10 * SECOND;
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
    Request,
    Rollout,
    ScaleDown,
}

/// The time that a job has had for one reason.
struct Countdown {
    counted: u64,
    /// The shortest limit that has been configured during the countdown.
    limit: u64,
    was_running: bool,
}

/// What the oracle remembers about one machine since it was last in service.
#[derive(Default)]
pub(super) struct History {
    countdowns: BTreeMap<Reason, Countdown>,
    /// Whether the agent has reported an XID, which does not clear by itself.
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
            history.awaits_preflight =
                fleet.node(&machine.id).is_some_and(|one| one.awaits_preflight);
            history.has_xid |=
                machine.faults.iter().any(|one| one.xid.and(one.reported_at).is_some());
            // After a restore, "a fault that is still on record" counts again (docs/runbook.md).
            let has_restored_fault = machine.has_stale_record
                && fleet.node(&machine.id).is_some_and(|one| one.faults().next().is_some());
            let has_fault = history.has_xid || has_restored_fault || machine.reported_failure;
            for (reason, limit, runs) in self.terms(machine, has_fault, world) {
                // Below level 3, a deadline is a fixed time, which later levels keep. A snapshot from
                // such a level brings that time back.
                let is_old = fleet.level() < 3 || world.now <= world.old_snapshot_until;
                let runs = runs || (is_old && world.raises_level);
                // Level 1 gives the drain for a fault an hour, whatever the configuration says.
                let is_fixed = reason == Reason::Fault && !fleet.has_operations();
                let limit = if is_fixed { limit.min(HOUR) } else { limit };
                let new = || Countdown { counted: 0, limit, was_running: false };
                if runs || history.countdowns.contains_key(&reason) {
                    let countdown = history.countdowns.entry(reason).or_insert_with(new);
                    countdown.counted += if countdown.was_running { elapsed } else { 0 };
                    (countdown.limit, countdown.was_running) = (countdown.limit.min(limit), runs);
                }
            }
            self.histories.insert(machine.number, history);
        }
    }

    /// Returns each reason with its limit, and whether its countdown is running.
    fn terms(&self, machine: &Machine, has_fault: bool, world: &World) -> [(Reason, u64, bool); 5] {
        let (setup, controls) = (&world.setup.pools[machine.pool], &world.pools[machine.pool]);
        let configured = setup.drain_deadline.map(|seconds| u64::from(seconds) * SECOND);
        let limit = configured.unwrap_or(HOUR);
        let may_run = world.allows_changes(machine.pool);
        let may_repair = may_run && world.now >= controls.breaker_open.1;
        let is_dead = machine.stopped_in_boot == Some(machine.boots)
            && world.has_scheduler()
            && configured.is_none()
            && machine.hold.is_none();
        let rollout = controls.rollout.as_ref().filter(|_| self.in_turn.contains(&machine.number));
        let of_rollout = rollout.and_then(|one| one.order.deadline).map(|s| u64::from(s) * SECOND);
        let active_at = self.active_at.get(&machine.number).copied().unwrap_or(0);
        let is_surplus = self.surplus_at.get(&machine.pool).is_some_and(|at| *at >= active_at);
        let is_limited =
            world.setup.workloads == Workloads::Absent || (has_fault && setup.auto_replace);
        [
            (Reason::Fault, limit, has_fault && may_repair),
            (Reason::StoppedGpu, FATAL, is_dead && has_fault && may_repair),
            (Reason::Request, limit, machine.request.is_some() && may_run),
            (
                Reason::Rollout,
                of_rollout.unwrap_or(NEVER),
                rollout.is_some_and(|one| one.stopped_at.is_none()) && may_repair,
            ),
            (
                Reason::ScaleDown,
                if is_limited { limit } else { configured.unwrap_or(NEVER) },
                is_surplus && rollout.is_none() && may_run,
            ),
        ]
    }

    /// Returns whether the manual permits `act` to end the machine's job now.
    pub(super) fn may_end(&self, act: Act, machine: &Machine, job: Job, world: &World) -> bool {
        let has_passed = |deadline: u64| deadline <= world.now + REACTION;
        let history = self.histories.get(&machine.number);
        let countdowns = history.map(|one| &one.countdowns);
        let is_due = countdowns.into_iter().flatten().any(|(reason, one)| {
            one.limit <= one.counted + REACTION
                && (*reason != Reason::StoppedGpu || job.holds_all_gpus)
        });
        let drain = machine.hold.and_then(|hold| hold.drain);
        let drain = drain.filter(|_| act == Act::Evict || machine.is_given_up);
        let is_lost = match world.setup.workloads {
            // A webhook is asked only about nodes.
            Workloads::Webhook if history.is_none() || machine.has_node => false,
            Workloads::Absent | Workloads::Webhook => has_passed(machine.heartbeat_at + LOST),
            Workloads::Scheduler => has_passed(machine.reachable_at + LOST),
        };
        let mut notices = machine.notices.iter().filter(|one| one.is_expected(world.now));
        is_due
            || is_lost
            || drain.and_then(|one| one.deadline).is_some_and(has_passed)
            || notices.any(|notice| has_passed(notice.at - AHEAD))
            || !self.is_witnessed(machine, job, world)
    }

    /// Returns whether one of the machine's witnesses has had the time to report `job`.
    pub(super) fn is_witnessed(&self, machine: &Machine, job: Job, world: &World) -> bool {
        let has_system = world.setup.workloads != Workloads::Absent;
        let is_agent_witness = !machine.has_old_agent
            && !self.histories.get(&machine.number).is_some_and(|one| one.awaits_preflight);
        // A workload system answers for a silent agent. Without one, the last heartbeat counts once
        // the agent is lost.
        let by_agent = match machine.has_live_agent(world.now) {
            false if has_system => false,
            false if machine.heartbeat_at + REACTION <= world.now => machine.reported_process,
            _ => job.uses_gpus && job.since + FRESH < world.now,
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
        let operation = node.operation().map(|one| fleet.operation_info(one, &mut gate));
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
        let is_silent = self.is_witnessed(machine, machine.job?, world)
            && !deadlines.any(|at| at > world.now)
            && !fleet.alerts().any(|one| one.over.is_none() && *one.subject == *subject)
            && !is_combined();
        // Each command and each operation begins a wait of its own.
        let (id, at) =
            (operation.map(|one| one.id).unwrap_or_default(), drain.map_or(0, |one| one.at));
        // So does the start of an operation's drain, which a pause can delay.
        let draining = node.operation().filter(|one| one.step() == Some(Step::Drain));
        let at = at.max(draining.and_then(|one| one.started_at).map_or(0, LogTime::as_ms));
        // At level 2, an older drain becomes maintenance "from the time of the rise" (docs/upgrade.md).
        let at = if fleet.has_operations() { at.max(self.below_level_2_at) } else { at };
        let message =
            || format!("{} has waited for its job without an alert ({id} {at})", machine.id);
        is_silent.then(|| (Invariant::WaitsAreAlerted, message()))
    }
}

/// Finds a job that holds all GPUs of a machine after XID 79, although nothing prevents its eviction.
pub(super) fn keeps_dead_job(
    machine: &Machine,
    world: &World,
    fleet: &FleetState,
) -> Option<Finding> {
    let setup = &world.setup.pools[machine.pool];
    let is_stopping = |code, reported_at: Option<u64>| code == Some(79) && reported_at.is_some();
    let is_well =
        |one: &Machine| one.number == machine.number || status(one, fleet) == NodeStatus::Active;
    let is_kept = machine.listed_job(world.now)?.holds_all_gpus
        && machine.stopped_in_boot == Some(machine.boots)
        && machine
            .faults
            .iter()
            .any(|one| is_stopping(one.xid, one.reported_at) && !one.is_overridden)
        && world.has_scheduler()
        && setup.drain_deadline.is_none()
        && (setup.auto_replace
            || (world.setup.agent_repairs && setup.repairs.contains(&Remedy::Reboot)))
        && machine.hold.is_none()
        && !machine.is_orphan
        && !machine.has_stale_record
        && !is_stopped(world, fleet, machine.pool)
        && world.members(machine.pool).filter(|one| !is_well(one)).count() * 4
            < world.members(machine.pool).count();
    let message = || format!("{} has kept a job on a stopped GPU", machine.id);
    is_kept.then(|| (Invariant::DeadJobsLeave, message()))
}
