use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{FleetState, Node, SchedulingState};

use super::{
    hardware::Hardware,
    losses::{Cause, Losses, hours},
    plan::JobPlan,
};

/// A gang scheduler: a job runs only when it has all of its machines. The scheduler sees only the
/// node state that the control plane reports, and fills the oldest vacancy first. Times are
/// milliseconds since the Unix epoch.
pub(super) struct Jobs {
    jobs: Vec<Job>,
    slots: Vec<Slot>,
    /// The positions in jobs whose node has failed or is gone, oldest first.
    vacancies: Vec<Vacancy>,
    /// The time at which each spare node became a spare. Updated whenever the fleet changes.
    spares: BTreeMap<String, u64>,
    /// The time up to which lost GPU-hours have been counted.
    counted_ms: u64,
    pub(super) losses: Losses,
}

struct Job {
    plan: JobPlan,
    /// Number of GPUs in the job, or 0 if it has not started.
    gpus: u64,
    /// The time at which the job starts or resumes computing. `None` while it is missing a machine.
    runs_from_ms: Option<u64>,
    /// The reason that the job is missing a machine.
    waits_for: Cause,
}

struct Slot {
    job: usize,
    /// The node at this position in the job. A failed node stays assigned until the control plane
    /// takes it out of service.
    node: Option<String>,
}

struct Vacancy {
    slot: usize,
    since_ms: u64,
    /// The node that last occupied the slot.
    node: String,
}

impl Jobs {
    pub(super) fn new(plans: &[JobPlan], now_ms: u64) -> Self {
        let job = |plan: &JobPlan| Job {
            plan: *plan,
            gpus: 0,
            runs_from_ms: None,
            waits_for: Cause::Boot,
        };
        let slots = plans
            .iter()
            .enumerate()
            .flat_map(|(job, plan)| (0..plan.machines).map(move |_| Slot { job, node: None }));
        let slots: Vec<_> = slots.collect();
        Self {
            jobs: plans.iter().map(job).collect(),
            vacancies: (0..slots.len())
                .map(|slot| Vacancy { slot, since_ms: now_ms, node: String::new() })
                .collect(),
            slots,
            spares: BTreeMap::new(),
            counted_ms: now_ms,
            losses: Losses::default(),
        }
    }

    /// Returns the IDs of the nodes that are assigned to jobs.
    pub(super) fn nodes(&self) -> BTreeSet<&str> {
        self.slots.iter().filter_map(|slot| slot.node.as_deref()).collect()
    }

    pub(super) fn slot_count(&self) -> usize {
        self.slots.len()
    }

    /// Accounts for the GPU time since the previous call, based on each job's state. `spare_gpus`
    /// GPUs count as idle spares.
    pub(super) fn count_until(&mut self, now_ms: u64, spare_gpus: u64) {
        let from_ms = std::mem::replace(&mut self.counted_ms, now_ms);
        self.losses.gpu_hours_of_spares += hours(spare_gpus * (now_ms - from_ms));
        for job in &self.jobs {
            let (cause, until_ms) = job
                .runs_from_ms
                .map_or((job.waits_for, now_ms), |at_ms| (Cause::Restart, at_ms.min(now_ms)));
            self.losses.gpu_hours_lost.add(cause, job.gpus * until_ms.saturating_sub(from_ms));
            self.losses.gpu_hours_of_jobs += hours(job.gpus * (now_ms - from_ms));
        }
    }

    /// Simulates a failure at machine position `slot`, which stops the job there. If
    /// `breaks_machine` is set, returns the broken node: the node at that position, or another node
    /// of the job if the position is vacant.
    pub(super) fn fail(&mut self, slot: usize, breaks_machine: bool) -> Option<String> {
        let job =
            self.slots.get(slot).map(|slot| slot.job).filter(|job| self.jobs[*job].gpus > 0)?;
        self.losses.failures += 1;
        self.stop(job);
        let works = |slot: &usize| self.slots[*slot].job == job && !self.is_vacant(*slot);
        let slot =
            (slot..self.slots.len()).chain(0..slot).find(works).filter(|_| breaks_machine)?;
        let node = self.slots[slot].node.clone()?;
        self.vacancies.push(Vacancy { slot, since_ms: self.counted_ms, node: node.clone() });
        Some(node)
    }

    /// Records that a node's hidden fault has been found. The job's wait for a spare node is
    /// measured from this time.
    pub(super) fn reveal(&mut self, node: &str) {
        for vacancy in self.vacancies.iter_mut().filter(|one| one.node == node) {
            vacancy.since_ms = self.counted_ms;
        }
    }

    /// Removes jobs from nodes that are out of service, and fills vacancies with active nodes.
    pub(super) fn schedule(&mut self, fleet: &FleetState, pool: &str, hardware: &Hardware) {
        let out: BTreeSet<&str> = fleet
            .inactive_nodes()
            .filter(|node| is_out(node))
            .map(|node| node.id.as_str())
            .collect();
        for slot in 0..self.slots.len() {
            let left = self.slots[slot].node.take_if(|node| out.contains(node.as_str()));
            if let Some(node) = left.filter(|_| !self.is_vacant(slot)) {
                self.stop(self.slots[slot].job);
                self.vacancies.push(Vacancy { slot, since_ms: self.counted_ms, node });
            }
        }
        // A job needs no replacement for a machine that was repaired manually before the control
        // plane detected the failure.
        self.vacancies
            .retain(|one| self.slots[one.slot].node.is_none() || hardware.is_faulty(&one.node));
        if !self.vacancies.is_empty() {
            self.fill(fleet, pool, hardware);
        }
        let spares = fleet
            .ready_spares(pool)
            .filter_map(|node| Some((node.id.to_string(), node.spare_since?.as_ms())));
        self.spares = spares.collect();
    }

    fn fill(&mut self, fleet: &FleetState, pool: &str, hardware: &Hardware) {
        let taken = self.nodes();
        let free = fleet
            .nodes_in_pool(pool)
            .filter(|node| !node.wants_attention())
            .map(|node| node.id.as_str());
        let mut free: Vec<_> =
            free.filter(|id| !taken.contains(id) && !hardware.is_faulty(id)).collect();
        self.vacancies.retain(|vacancy| {
            let slot = &mut self.slots[vacancy.slot];
            let Some(node) = free.pop_if(|_| slot.node.is_none()) else { return true };
            if self.spares.get(node).is_some_and(|since_ms| *since_ms <= vacancy.since_ms) {
                let longest = &mut self.losses.longest_spare_delay_ms;
                *longest = (self.counted_ms - vacancy.since_ms).max(*longest);
            }
            slot.node = Some(node.to_owned());
            false
        });
    }

    /// Starts the jobs that have all their machines. For the other jobs, `cause` maps the missing
    /// node to the reason for the wait.
    pub(super) fn start(&mut self, fleet: &FleetState, cause: impl Fn(&str) -> Cause) {
        for (index, job) in
            self.jobs.iter_mut().enumerate().filter(|(_, job)| job.runs_from_ms.is_none())
        {
            match self.vacancies.iter().find(|one| self.slots[one.slot].job == index) {
                Some(one) if self.slots[one.slot].node.is_some() => {
                    job.waits_for = Cause::Detection
                }
                Some(one) => job.waits_for = cause(&one.node),
                None if job.gpus > 0 => {
                    job.runs_from_ms = Some(self.counted_ms + job.plan.restart_ms)
                }
                None => {
                    let nodes = self
                        .slots
                        .iter()
                        .filter(|slot| slot.job == index)
                        .filter_map(|slot| fleet.node(slot.node.as_ref()?));
                    job.gpus = nodes.map(|node| u64::from(node.gpu_count)).sum();
                    job.runs_from_ms = Some(self.counted_ms);
                }
            }
        }
    }

    fn is_vacant(&self, slot: usize) -> bool {
        self.vacancies.iter().any(|vacancy| vacancy.slot == slot)
    }

    fn stop(&mut self, job: usize) {
        let job = &mut self.jobs[job];
        let ran_ms =
            job.runs_from_ms.take().map_or(0, |from_ms| self.counted_ms.saturating_sub(from_ms));
        self.losses
            .gpu_hours_lost
            .add(Cause::Checkpoint, job.gpus * (ran_ms % job.plan.checkpoint_interval_ms));
    }
}

/// Returns whether jobs must leave an inactive node. Jobs stay on a node that is only cordoned.
fn is_out(node: &Node) -> bool {
    node.health.latched || node.is_lost() || node.administrative != SchedulingState::Cordoned
}
