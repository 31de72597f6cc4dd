//! Jobs that end by themselves, and that Navarch may ask the scheduler to requeue.

use navarch_scheduler::{EndedWork, Work};

use super::{GpuFault, Job, World};
use crate::swarm::{
    scenario::Exit,
    time::{MINUTE, SECOND},
};

/// How long the scheduler lists a job that has ended: the default of Slurm's `MinJobAge`.
const LISTED_FOR: u64 = 5 * MINUTE;

pub(crate) struct EndedJob {
    pub(crate) machine: usize,
    pub(crate) job: Job,
    pub(crate) work: Work,
    pub(crate) exit: Exit,
    pub(crate) at: u64,
    /// Whether one of the job's GPUs had stopped, or its machine was cut off.
    pub(crate) is_hit: bool,
    /// Whether Navarch knew of XID 79 on the machine, and could reach the scheduler.
    pub(crate) is_known: bool,
    /// When Navarch has had the job requeued. Each time, it runs on the same machine and fails again.
    pub(crate) requeues: Vec<u64>,
}

impl EndedJob {
    pub(super) fn is_listed(&self, now: u64) -> bool {
        now < self.at + LISTED_FOR
    }

    pub(super) fn listing(&self, world: &World) -> EndedWork {
        let (attempt, last) = (self.requeues.len().to_string(), self.requeues.last().copied());
        EndedWork {
            work: Work { attempt, started_ms: last.unwrap_or(self.job.since), ..self.work.clone() },
            nodes: vec![world.machines[self.machine].id.clone()],
            ended_ms: last.unwrap_or(self.at),
            state: format!("{:?}", self.exit),
            has_failed: self.exit == Exit::Error,
        }
    }
}

fn stops_gpu(fault: &GpuFault) -> bool {
    matches!(fault.xid(), Some(48 | 79 | 119))
}

impl World {
    /// Ends the job of the machine that the other events with this target affect.
    pub(crate) fn exit_job(&mut self, exit: Exit, target: usize) -> Option<usize> {
        let now = self.now;
        let number = self.select(target, |one| one.is_running(now))?;
        let machine = &mut self.machines[number];
        let job = machine.listed_job(now).filter(|job| !job.is_replica)?;
        // A job can start on a GPU whose repair Navarch has not verified yet.
        let was_stopped =
            [machine.stopped_in_boot, machine.halted_in_boot].contains(&Some(machine.boots));
        let has_stopped = machine.faults.iter().any(stops_gpu)
            || (was_stopped && (job.is_stray || machine.cordon.is_some()));
        let is_known =
            machine.faults.iter().any(|one| {
                one.xid() == Some(79) && one.reported_at.is_some() && !one.is_overridden
            }) && machine.stopped_in_boot == Some(machine.boots)
                && self.scheduler_down_until < now;
        self.ended.push(EndedJob {
            machine: number,
            job,
            work: machine.work(job),
            exit,
            at: now,
            is_hit: (job.gpus[0] && has_stopped) || !machine.is_reachable(now),
            is_known,
            requeues: Vec::new(),
        });
        machine.end_jobs(|one| one.number == job.number);
        Some(number)
    }

    /// Notes a fault that is too close to the end of a job to say which came first.
    pub(crate) fn note_fault(&mut self, number: usize) {
        let (now, has_stopped) = (self.now, self.machines[number].faults.iter().any(stops_gpu));
        for ended in
            self.ended.iter_mut().filter(|one| one.machine == number && now < one.at + 2 * SECOND)
        {
            ended.is_hit |= has_stopped && ended.job.gpus[0];
        }
    }

    pub(super) fn requeue(&mut self, job: &Work) {
        let now = self.now;
        if let Some(ended) = self.ended.iter_mut().find(|one| one.work.id == job.id) {
            ended.requeues.push(now);
        }
    }
}
