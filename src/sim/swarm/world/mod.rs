//! The simulated world, which holds the actual state of every machine and job. Navarch learns about
//! it only through agents, the cloud's API and the workload system.

mod agent;
mod cloud;
mod exits;
mod gangs;
mod machine;
mod owner;
mod replicas;
mod reports;
mod workloads;

use std::sync::Arc;

use navarch_fleet::{FleetState, RolloutId};
use navarch_host::{Mutex, MutexGuard};
use navarch_proto::api::NodeStatus;

pub(crate) use self::{
    agent::Outcome,
    cloud::Cloud,
    exits::EndedJob,
    gangs::Gang,
    machine::{Drain, GpuFault, Hold, Job, Machine, Notice, Request, Symptom},
};
use super::{
    scenario::{NoticeKind, Remedy, RolloutOrder},
    setup::{Mode, PoolSetup, Setup, Workloads},
    time::{MINUTE, NEVER, SECOND, START},
};

/// How long a machine is down for the maintenance that its cloud announced.
pub(crate) const MAINTENANCE_WINDOW: u64 = 10 * MINUTE;
/// The prefix of every interruption notice's message.
pub(crate) const ANNOUNCEMENT: &str = "the cloud announced";

/// The name of a driver upgrade program for rollouts.
pub(crate) const UPGRADE: &str = "upgrade";
pub(crate) const FLAWED_UPGRADE: &str = "flawed-upgrade";

/// A shared handle to the simulated world, which acts as the provider, scheduler and webhook.
#[derive(Clone)]
pub(crate) struct SharedWorld(Arc<Mutex<World>>);

pub(crate) struct World {
    pub(crate) now: u64,
    seed: u64,
    /// The configuration that the operator applied last.
    pub(crate) setup: Setup,
    /// When the operator applied `setup`.
    pub(crate) applied_at: u64,
    /// Every machine that ever existed, by number.
    pub(crate) machines: Vec<Machine>,
    pub(crate) pools: Vec<PoolControls>,
    /// The start and the end of the last pause of the whole fleet.
    pub(crate) fleet_pause: (u64, u64),
    pub(crate) cloud: Cloud,
    pub(crate) scheduler_down_until: u64,
    /// Whether the feature level has tied faults to their parts from the start of the run.
    pub(crate) tracks_parts: bool,
    pub(crate) webhook_down_until: u64,
    /// The jobs that have exited, and that the scheduler still lists.
    pub(crate) ended: Vec<EndedJob>,
    /// The replicas that were evicted without room since the invariants were last checked, with their machines' numbers.
    pub(crate) stranded: Vec<(usize, Job)>,
    /// What Navarch has done to machines since the invariants were last checked.
    pub(crate) disruptions: Vec<Disruption>,
}

/// A pool's external inputs: the operator's commands and the users' queued jobs.
#[derive(Clone, Default)]
pub(crate) struct PoolControls {
    pub(crate) paused_since: Option<u64>,
    /// The start and the end of the time for which the operator opened the pool's breaker.
    pub(crate) breaker_open: (u64, u64),
    pub(crate) scaled_at: u64,
    /// The last time at which a launch was refused or produced a defective machine.
    pub(crate) launch_failed_at: u64,
    /// How many machines the owner of an external pool wants.
    pub(crate) owner_target: usize,
    /// The last time at which an external pool was in observe mode.
    pub(crate) observed_at: u64,
    /// When the operator last lowered the pool's target.
    pub(crate) lowered_at: u64,
    pub(crate) dry_run: Option<DryRun>,
    pub(crate) rollout: Option<OrderedRollout>,
    /// The number of waiting jobs that can run, if the pool has a queue.
    pub(crate) queue: u32,
    pub(crate) unplaceable: Vec<UnplaceableJobs>,
    pub(crate) gangs: Vec<Gang>,
}

/// What the dry run of the operator's last `pool scale` said.
#[derive(Clone)]
pub(crate) struct DryRun {
    pub(crate) at: u64,
    pub(crate) target: u32,
    /// The machines that it named for removal.
    pub(crate) named: Vec<usize>,
    /// The pool's machines that had a job at their last heartbeat before it, or have had one since.
    pub(crate) busy: std::collections::BTreeSet<usize>,
}

#[derive(Clone)]
pub(crate) struct UnplaceableJobs {
    pub(crate) count: u32,
    pub(crate) until: u64,
    pub(crate) is_evident: bool,
}

/// The simulated operator's record of a rollout that it started.
#[derive(Clone)]
pub(crate) struct OrderedRollout {
    pub(crate) id: RolloutId,
    pub(crate) order: RolloutOrder,
    /// The rollout includes only machines whose number is below this value.
    pub(crate) machines: usize,
    /// When the operator paused or canceled the rollout, or noticed that it had paused itself.
    pub(crate) stopped_at: Option<u64>,
    /// The last time at which the operator resumed the rollout, or 0 if never.
    pub(crate) resumed_at: u64,
    /// The failed machines that are still in maintenance, and that the operator has asked to retry.
    pub(crate) retries: Vec<usize>,
}

/// An action that Navarch took on a machine, such as a reboot or a termination.
pub(crate) struct Disruption {
    pub(crate) act: Act,
    /// The machine's state before the action.
    pub(crate) machine: Machine,
    /// When Navarch sent the command or request.
    pub(crate) sent_at: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Act {
    Launch,
    Evict,
    Repair(Remedy),
    /// A rollout ran its program on the machine.
    Run,
    /// A reboot by the provider.
    Restart,
    Terminate,
    /// A request to the machine's owner to replace it.
    HandOver,
}

impl SharedWorld {
    pub(crate) fn new(seed: u64, setup: Setup) -> Self {
        let controls = |pool: &PoolSetup| PoolControls {
            owner_target: pool.nodes as usize + pool.spares as usize,
            ..PoolControls::default()
        };
        Self(Arc::new(Mutex::new(World {
            now: START,
            seed,
            applied_at: START,
            machines: Vec::new(),
            pools: setup.pools.iter().map(controls).collect(),
            fleet_pause: (0, 0),
            setup,
            cloud: Cloud::default(),
            scheduler_down_until: 0,
            tracks_parts: false,
            webhook_down_until: 0,
            ended: Vec::new(),
            stranded: Vec::new(),
            disruptions: Vec::new(),
        })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, World> {
        self.0.lock()
    }
}

impl World {
    pub(crate) fn live(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| machine.terminated_at.is_none())
    }

    /// Returns a pool's machines that still exist, except orphans.
    pub(crate) fn members(&self, pool: usize) -> impl Iterator<Item = &Machine> {
        self.live().filter(move |machine| machine.pool == pool && !machine.is_orphan)
    }

    pub(crate) fn is_fleet_paused(&self) -> bool {
        self.now < self.fleet_pause.1
    }

    /// Returns since when the pool has been paused, by itself or with the fleet.
    pub(crate) fn paused_since(&self, pool: usize) -> Option<u64> {
        let of_fleet = self.is_fleet_paused().then_some(self.fleet_pause.0);
        self.pools[pool].paused_since.into_iter().chain(of_fleet).min()
    }

    /// Returns whether neither a pause nor a mode keeps Navarch from changing the pool's machines.
    pub(crate) fn allows_changes(&self, pool: usize) -> bool {
        self.paused_since(pool).is_none() && self.setup.mode(pool) == Mode::Repair
    }

    fn number_of(&self, id: &str) -> Option<usize> {
        let number = id.strip_prefix("m-")?.parse().ok()?;
        (number < self.machines.len()).then_some(number)
    }

    /// Records an action of Navarch for the invariant checks, and ends the machine's jobs.
    fn disrupt(&mut self, number: usize, act: Act, sent_at: u64) {
        self.disrupt_some(number, act, sent_at, |_| true);
    }

    /// Like [`Self::disrupt`], for an action that ends only some jobs. The record has only those.
    fn disrupt_some(&mut self, number: usize, act: Act, sent_at: u64, ends: impl Fn(&Job) -> bool) {
        let mut machine = self.machines[number].clone();
        machine.end_jobs(|job| !ends(job));
        self.machines[number].end_jobs(ends);
        self.disruptions.push(Disruption { act, machine, sent_at });
    }

    /// Advances the simulation to `now`: temporary faults clear, announced interruptions happen,
    /// and jobs start and finish.
    pub(crate) fn advance_to(&mut self, now: u64, fleet: &FleetState) {
        self.now = now;
        self.ended.retain(|one| one.is_listed(now));
        for number in 0..self.machines.len() {
            let machine = &mut self.machines[number];
            if machine.terminated_at.is_some() {
                continue;
            }
            machine.advance_to(now);
            let due = |notice: &&mut Notice| notice.is_active(now) && notice.at <= now;
            if let Some(notice) = machine.notices.iter_mut().filter(due).find(|one| !one.has_begun)
            {
                (notice.has_begun, machine.silent_at) = (true, now);
                match notice.kind {
                    NoticeKind::Reclaim => machine.terminate(now),
                    _ => machine.reboot_unseen(now + MAINTENANCE_WINDOW),
                }
            }
            self.run_jobs(number, fleet);
        }
        (0..self.pools.len()).for_each(|pool| self.start_gangs(pool, fleet));
        self.run_owners();
    }

    fn run_jobs(&mut self, number: usize, fleet: &FleetState) {
        let (now, accepts_work) = (self.now, self.accepts_work(&self.machines[number], fleet));
        let machine = &mut self.machines[number];
        let draw = mix(self.seed, (number as u64) << 32 | machine.jobs);
        if machine.all_jobs().any(|job| job.until <= now) {
            machine.end_jobs(|job| job.until <= now);
            machine.next_job_at = now + draw % self.setup.job_gap.max(1) * SECOND;
        }
        let queue = &mut self.pools[machine.pool].queue;
        let has_job = match self.setup.pools[machine.pool].has_queue() {
            true => *queue > 0,
            false => machine.next_job_at <= now && !self.setup.scripted_jobs,
        };
        if accepts_work && machine.job.is_none() && has_job {
            *queue = queue.saturating_sub(1);
            let minutes = if draw.is_multiple_of(4) { 70 + draw / 4 % 80 } else { 2 + draw % 20 };
            machine.start_job(now, now + minutes * MINUTE);
            if self.setup.shared_nodes && !(draw >> 16).is_multiple_of(4) {
                machine.share(draw >> 24);
            }
            for job in machine.job.iter_mut().chain(&mut machine.neighbor) {
                job.is_replica =
                    self.setup.serves_models && job.uses_gpus && !(draw >> 40).is_multiple_of(4);
            }
        }
    }

    /// Returns whether the workload system would start a job on the machine.
    pub(crate) fn accepts_work(&self, machine: &Machine, fleet: &FleetState) -> bool {
        let has_joined = machine.first_registered_at.is_some_and(|at| at + MINUTE <= self.now);
        let is_open = match self.setup.workloads {
            Workloads::Absent => {
                fleet.node(&machine.id).is_some_and(|node| node.status() == NodeStatus::Active)
            }
            Workloads::Webhook => machine.cordon.is_none(),
            Workloads::Scheduler => {
                // No system could keep a job off a node in the moment that its mark is lost.
                let lost_at = machine.mark_lost_at;
                let is_just_lost =
                    lost_at > 0 && self.now < lost_at.max(self.scheduler_down_until) + MINUTE;
                machine.cordon.is_none()
                    && !is_just_lost
                    && machine.site_drain.is_none()
                    && !machine.hold.is_some_and(|hold| hold.is_in_scheduler)
            }
        };
        is_open
            && has_joined
            && machine.custody.removal_at.is_none()
            && self.join_defect(machine).is_none()
            && machine.is_reachable(self.now)
    }

    /// Returns the next time at which a machine changes by itself in a way that Navarch can notice.
    pub(crate) fn next_change(&self) -> u64 {
        let times = self.live().flat_map(|machine| {
            let notices = machine.notices.iter().flat_map(|notice| [notice.at, notice.ends_at]);
            [machine.up_at, machine.task.as_ref().map_or(0, |task| task.until)]
                .into_iter()
                .chain(notices)
        });
        times.filter(|at| *at > self.now).min().unwrap_or(NEVER)
    }
}

/// Returns a random number that depends only on its arguments, so that dropping an event does not
/// change the jobs of other machines. This is the output function of SplitMix64.
fn mix(seed: u64, key: u64) -> u64 {
    let mut bits = seed.wrapping_add(key.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
