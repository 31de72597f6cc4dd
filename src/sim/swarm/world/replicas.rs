//! Model servers, which the scheduler moves to another machine when they are evicted.

use navarch_scheduler::{Resources, SchedulerNode, Spared};

use super::{Job, Machine, World, machine::GPUS};

/// Returns the resources of that many GPUs and jobs. A machine has two of each.
pub(super) fn resources(gpus: u32, jobs: usize) -> Resources {
    [("gres/gpu".to_owned(), gpus.into()), ("pods".to_owned(), jobs as u64)].into()
}

impl Job {
    fn gpu_count(self) -> u32 {
        self.gpus.into_iter().map(u32::from).sum()
    }
}

impl World {
    /// Returns the machine on which the scheduler would start a replica: the fullest that has room.
    fn place_for(&self, replica: Job) -> Option<usize> {
        let has_room = |seen: &SchedulerNode| {
            [&seen.cordoned_by_us, &seen.cordoned_by_others, &seen.not_ready]
                .iter()
                .all(|one| one.is_none())
                && seen.work.len() < 2
                && seen.used_gpus() + replica.gpu_count() <= GPUS
        };
        let listed = self.machines.iter().filter(|one| self.is_listed(one));
        let nodes = listed.map(|one| (one.number, self.scheduler_node(one)));
        nodes
            .filter(|(_, seen)| has_room(seen))
            .max_by_key(|(_, seen)| seen.used_gpus())
            .map(|(number, _)| number)
    }

    /// Evicts a machine's replicas. One without room is gone.
    pub(super) fn move_replicas(&mut self, number: usize, spared: &Spared) {
        let (machine, now) = (&self.machines[number], self.now);
        let leaves = |job: &Job| job.is_replica && !spared.jobs.contains(&machine.work(*job).id);
        for replica in machine.all_jobs().filter(leaves).collect::<Vec<_>>() {
            self.machines[number].end_jobs(|job| job.number == replica.number);
            match self.place_for(replica) {
                Some(other) => self.machines[other].admit(replica, now),
                None => self.stranded.push((number, replica)),
            }
        }
    }
}

impl Machine {
    /// Starts a replica on the GPUs that are free, unless a job that the scheduler does not know has them.
    fn admit(&mut self, replica: Job, now: u64) {
        let taken = self.job.map_or([false; 2], |job| job.gpus);
        let gpus = if replica.holds_all_gpus() { [true; 2] } else { [!taken[0], taken[0]] };
        if self.neighbor.is_none()
            && self.job.is_none_or(|job| !job.holds_any(gpus))
            && self.can_start_job(now)
        {
            self.jobs += 1;
            let job = Some(Job { since: now, listed_at: now, number: self.jobs, gpus, ..replica });
            if self.job.is_none() { self.job = job } else { self.neighbor = job }
        }
    }
}
