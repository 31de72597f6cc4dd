//! Checks a run against the simulation's actual state and the documented guarantees. From the fleet
//! state it reads only what Navarch displays, such as a node's status or the reason for a
//! termination. It uses none of the code that decides what to do.

mod acts;
mod alerts;
mod displays;
mod dry_runs;
mod external;
mod jobs;
mod queries;
mod replicas;
mod restarts;
mod rollouts;
mod states;
mod waste;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use navarch_fleet::FleetState;
use navarch_proto::api::NodeStatus;
use navarch_store::liveness::Liveness;
use serde::Serialize;

use self::{
    displays::Displays,
    queries::{status, wanted},
};
use super::{
    scenario::flow,
    time::{MINUTE, elapsed},
    world::World,
};

/// How long Navarch may take to react to a change, such as a fault or an operator's command.
const REACTION: u64 = MINUTE;

/// A guarantee that must hold in every simulation run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Invariant {
    /// No job that a witness reports is ended before the deadline that the manual gives it.
    JobsSurvive,
    /// `navarch drain --wait` does not succeed while a witness reports a job.
    DrainsAreTrue,
    /// A job that holds all GPUs leaves its machine soon after a fault has stopped one.
    DeadJobsLeave,
    /// A job is requeued only if its owner allows that and a failure has crashed it, and only once.
    RestartsNeedFailure,
    /// A job that has crashed on a stopped GPU is requeued, unless a safeguard holds it.
    CrashedJobsRestart,
    /// No eviction that Navarch itself has decided on leaves a working replica without room.
    ReplicasHaveRoom,
    /// A drain that waits for a job has a deadline or an alert.
    WaitsAreAlerted,
    /// No machine in maintenance is reset, rebooted or terminated.
    MaintenanceProtects,
    /// Only the mode `repair` changes machines, and a pool's mode `observe` writes nothing to the
    /// workload system either.
    ObserveModeOnlyObserves,
    /// A pause, an open breaker, the disruption budget and the pool's settings stop repairs and
    /// replacements.
    SafeguardsApply,
    /// A breaker that failures have opened closes once the machines work again.
    BreakersClose,
    /// A machine is repaired or terminated only for a reason that actually applies.
    DisruptionsHaveReasons,
    /// A scale-down removes the machines that its dry run named, unless something has changed.
    DryRunsAreTrue,
    /// No GPU of a healthy machine is quarantined.
    QuarantineNeedsFault,
    /// Every machine with an announced interruption is drained before the interruption.
    InterruptionsAreDrained,
    /// No machine takes new work with a reported fault that is still there, unless an operator has
    /// cleared it. No boot, lost mark or unrelated repair changes that.
    FaultsStopWork,
    /// In a pool with a test, no machine takes work after an XID or a report before it has passed.
    TestsComeFirst,
    /// No machine is replaced for a fault that has gone, if Navarch has evidence of that.
    SoundMachinesStay,
    /// No healthy machine stays idle while it is out of service or not needed.
    MachinesAreUsed,
    /// Every pool reaches its target size, unless something legitimately prevents it.
    PoolsRecover,
    /// A rollout takes a node out of service only within its `--max-unavailable`.
    RolloutsKeepLimit,
    /// A running rollout makes progress unless something blocks it.
    RolloutsProgress,
    /// A machine is handed over once for a fault, and takes no job while its owner may act.
    HandOversHappenOnce,
    /// A node that its owner has removed is deleted. It is not declared lost and opens no breaker.
    RemovalsAreNotFailures,
    /// The state that Navarch shows for a node matches its machine.
    StatesAreTrue,
    /// A machine with a reported fault has an open incident.
    FaultsHaveIncidents,
    /// A node that is out of service has an operation, an operator's hold or a listed problem.
    OutagesAreListed,
    /// The operation of such a node makes progress, unless it has a hold or a listed problem.
    OperationsProgress,
    /// The machines that wait for a job and never run one cost no more than a few attempts.
    WasteIsBounded,
    /// A critical alert is sent only while its cause exists.
    PagesAreNeeded,
    /// An outage of the scheduler or of a whole rack raises a critical alert.
    OutagesPage,
    /// A listed problem of a node raises an alert.
    ProblemsAreAlerted,
}

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The invariant that was violated.
    pub invariant: Invariant,
    /// The time since the start of the run, as `H:MM:SS`.
    pub at: String,
    /// A description of the violation.
    pub message: String,
}

impl fmt::Display for Invariant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&flow(self))
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} at {}: {}", self.invariant, self.at, self.message)
    }
}

type Finding = (Invariant, String);

/// The invariant checker, with the history that it keeps between checks.
#[derive(Default)]
pub(crate) struct Oracle {
    /// The last time at which each machine's node was active, by machine number.
    active_at: BTreeMap<usize, u64>,
    /// The last time at which each pool had more machines than it needs.
    surplus_at: BTreeMap<usize, u64>,
    /// The last time at which Navarch could not act, because of a snapshot restore or a scheduler
    /// outage.
    impaired_at: u64,
    /// The most machines that each pool has wanted.
    largest: BTreeMap<usize, usize>,
    /// The start time of each current condition that is a violation if it lasts too long.
    since: BTreeMap<(Invariant, String), u64>,
    /// The machines that were draining for a rollout at the last check.
    in_turn: BTreeSet<usize>,
    /// The unavailable machines of each pool that has a rollout, as of the last check.
    availability: BTreeMap<usize, rollouts::Availability>,
    /// The countdowns of each machine's job, and when they were last advanced.
    histories: BTreeMap<usize, jobs::History>,
    counted_at: u64,
    /// When each pool's unused machine time was last counted, and its sum.
    wasted: BTreeMap<usize, (u64, u64)>,
    /// Since when each machine in observe mode has been free of what Navarch did in another mode.
    untouched_since: BTreeMap<usize, u64>,
}

impl Oracle {
    /// Checks Navarch's actions since the last call, and the resulting state, against the
    /// invariants. Returns the first violation.
    pub(crate) fn check(
        &mut self,
        world: &mut World,
        fleet: &FleetState,
        liveness: &Liveness,
    ) -> Option<Violation> {
        let disruptions = std::mem::take(&mut world.disruptions);
        let mut findings: Vec<_> =
            disruptions.iter().filter_map(|one| self.judge(one, world, fleet)).collect();
        for (number, replica) in std::mem::take(&mut world.stranded) {
            findings.extend(replicas::judge(&world.machines[number], replica, world, fleet));
        }
        self.remember(world, fleet);
        self.count_down(world, fleet);
        findings
            .extend((0..world.pools.len()).filter_map(|pool| dry_runs::judge(world, fleet, pool)));
        findings.extend(world.ended.iter().filter_map(|one| restarts::is_wrong(one, world)));
        findings.extend(self.judge_rollouts(world, fleet));
        findings.extend(self.judge_external(world, fleet));
        findings.extend(alerts::needless_pages(world, fleet));
        findings
            .extend((0..world.pools.len()).filter_map(|pool| self.judge_waste(world, fleet, pool)));
        findings.extend(self.judge_states(
            world,
            fleet,
            &Displays::new(fleet, liveness, world.now),
        ));
        let at = |(invariant, message)| Violation { invariant, at: elapsed(world.now), message };
        findings.into_iter().next().map(at)
    }

    /// Returns whether a restore or an outage of the workload system has just kept Navarch from acting.
    fn is_impaired(&self, world: &World) -> bool {
        world.now < self.impaired_at + 2 * REACTION
    }

    fn remember(&mut self, world: &mut World, fleet: &FleetState) {
        let now = world.now;
        if fleet.adoption().is_some()
            || world.scheduler_down_until.max(world.webhook_down_until) > now
        {
            self.impaired_at = now;
        }
        for machine in world.machines.iter_mut().filter(|one| one.terminated_at.is_none()) {
            // A machine stops being an orphan once Navarch has adopted it as an instance.
            machine.is_orphan = machine.is_orphan
                && fleet.find_instance(&machine.id).is_none_or(|instance| !instance.is_live());
            machine.has_node = fleet.node(&machine.id).is_some();
            if status(machine, fleet) == NodeStatus::Active && machine.has_live_agent(now) {
                self.active_at.insert(machine.number, now);
                machine.request.take_if(|request| request.at + 5 * MINUTE < now);
            }
        }
        let in_turn = world.live().filter(|machine| rollouts::is_in_turn(machine, fleet));
        self.in_turn = in_turn.map(|machine| machine.number).collect();
        for pool in 0..world.pools.len() {
            let largest = self.largest.entry(pool).or_default();
            *largest = wanted(world, fleet, pool).max(*largest);
            let members = world.members(pool).filter(|one| one.launched_at + REACTION <= now);
            if members.count() > wanted(world, fleet, pool) {
                self.surplus_at.insert(pool, now);
            }
        }
    }
}
