use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{FleetState, Node, SchedulingState};

use super::scheduler::JobRun;
use crate::{
    losses::{Cause, Losses, hours},
    scenario::training_plan::JobPlan,
    world::hardware::Hardware,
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
    /// How often the job has left its machines.
    stops: u32,
    hang: Option<Hang>,
}

/// A job that a failure has stopped, and that has not exited yet.
struct Hang {
    /// When the job exits by itself.
    until_ms: u64,
    /// The nodes that are out of service, and that the job still occupies.
    nodes: Vec<String>,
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
            stops: 0,
            hang: None,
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

    /// Returns the job on each node, including the nodes that a job hangs on.
    pub(super) fn placements(&self) -> BTreeMap<String, JobRun> {
        let assigned = self.slots.iter().filter_map(|slot| Some((slot.node.as_ref()?, slot.job)));
        let occupied = self.jobs.iter().enumerate().flat_map(|(index, job)| {
            job.hang.iter().flat_map(move |hang| hang.nodes.iter().map(move |node| (node, index)))
        });
        let run = |(node, job): (&String, usize)| (node.clone(), (job, self.jobs[job].stops));
        assigned.chain(occupied).map(run).collect()
    }

    /// Returns the nodes that are out of service, and on which a job hangs.
    pub(super) fn hung_nodes(&self) -> impl Iterator<Item = &String> {
        self.jobs.iter().flat_map(|job| &job.hang).flat_map(|hang| &hang.nodes)
    }

    /// Returns when the next job that hangs exits by itself.
    pub(super) fn next_exit_ms(&self) -> Option<u64> {
        self.jobs.iter().filter_map(|job| Some(job.hang.as_ref()?.until_ms)).min()
    }

    /// Ends the jobs on the `evicted` nodes, and those that have hung until their timeout.
    pub(super) fn end(&mut self, evicted: &BTreeSet<String>) {
        for index in 0..self.jobs.len() {
            let slots = self.slots.iter().filter(|slot| slot.job == index);
            let hang = self.jobs[index].hang.as_ref();
            let mut nodes = slots
                .filter_map(|slot| slot.node.as_ref())
                .chain(hang.into_iter().flat_map(|hang| &hang.nodes));
            if hang.is_some_and(|hang| hang.until_ms <= self.counted_ms)
                || (!evicted.is_empty() && nodes.any(|node| evicted.contains(node)))
            {
                self.stop(index, false);
                self.jobs[index].hang = None;
                self.jobs[index].stops += 1;
            }
        }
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
        self.stop(job, breaks_machine);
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

    /// Takes nodes that are out of service from their jobs, and fills vacancies with active nodes. A
    /// job that works keeps a node that is only draining.
    pub(super) fn schedule(&mut self, fleet: &FleetState, pool: &str, hardware: &Hardware) {
        let out: BTreeMap<&str, &Node> =
            fleet.inactive_nodes().map(|node| (node.id.as_str(), &**node)).collect();
        for slot in 0..self.slots.len() {
            let job = self.slots[slot].job;
            let seen = self.slots[slot].node.as_deref().and_then(|id| out.get(id));
            let is_running = self.jobs[job].runs_from_ms.is_some();
            let Some(seen) = seen.filter(|node| must_leave(node, is_running)) else { continue };
            let node = seen.id.to_string();
            self.slots[slot].node = None;
            if !self.is_vacant(slot) {
                self.stop(job, !seen.is_gone());
                self.vacancies.push(Vacancy {
                    slot,
                    since_ms: self.counted_ms,
                    node: node.clone(),
                });
            }
            if let Some(hang) = &mut self.jobs[job].hang {
                hang.nodes.push(node);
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
                _ if job.hang.is_some() => job.waits_for = Cause::Drain,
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

    /// Stops a job if it is running. With `hangs`, it stays on its machines.
    fn stop(&mut self, job: usize, hangs: bool) {
        let job = &mut self.jobs[job];
        let Some(from_ms) = job.runs_from_ms.take() else { return };
        let (ran_ms, timeout_ms) =
            (self.counted_ms.saturating_sub(from_ms), job.plan.hang_timeout_ms);
        let until_ms = self.counted_ms.saturating_add(timeout_ms);
        job.hang = (hangs && timeout_ms > 0).then(|| Hang { until_ms, nodes: Vec::new() });
        self.losses
            .gpu_hours_lost
            .add(Cause::Checkpoint, job.gpus * (ran_ms % job.plan.checkpoint_interval_ms));
    }
}

/// Returns whether a job needs another machine in place of an inactive node.
fn must_leave(node: &Node, is_running: bool) -> bool {
    let is_draining = matches!(node.scheduling_state, SchedulingState::Draining(_));
    node.health.latched || node.is_lost() || node.is_gone() || (is_draining && !is_running)
}
