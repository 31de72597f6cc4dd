use std::{collections::BTreeMap, sync::Arc};

use navarch_agent_protocol::idle_wait::Processes;

use super::owner::Custody;
use crate::swarm::{
    scenario::{Defect, NoticeKind, Remedy},
    time::MINUTE,
};

pub(super) const GPUS: u32 = 2;

/// The actual state of one simulated machine. A time of 0 means never.
#[derive(Clone, Default)]
pub(crate) struct Machine {
    pub(crate) number: usize,
    /// The provider's ID for the machine, which is also its node ID.
    pub(crate) id: String,
    pub(crate) pool: usize,
    pub(crate) labels: Arc<BTreeMap<String, String>>,
    pub(crate) is_orphan: bool,
    pub(crate) custody: Custody,
    pub(crate) defect: Option<Defect>,
    pub(crate) launched_at: u64,
    pub(crate) terminated_at: Option<u64>,
    pub(crate) zone: String,
    pub(crate) rack: Option<usize>,
    /// When the machine's whole rack last became unreachable, if the machine was working until
    /// then.
    pub(crate) dark_since: Option<u64>,
    /// Whether the machine takes a slot of its pool's reservation.
    pub(crate) is_reserved: bool,
    /// When the current boot finishes.
    pub(crate) up_at: u64,
    pub(crate) boots: u32,
    /// If the machine has crashed, the repair that it needs.
    pub(crate) crash: Option<Remedy>,
    /// Whether the cloud lists the machine as powered off.
    pub(crate) is_stopped: bool,
    pub(crate) partitioned_until: u64,
    pub(crate) faults: Vec<GpuFault>,
    /// How many faults the machine has had.
    pub(crate) fault_count: usize,
    /// Whether a fault has begun after an earlier one had ended.
    pub(crate) has_relapsed: bool,
    /// How often each GPU has been exchanged.
    pub(crate) generations: [u32; 2],
    /// Whether Navarch knows all that has happened to the machine's parts: the feature level has been 5
    /// from the start, and no restore has lost their history.
    pub(crate) is_tracked: bool,
    pub(crate) notices: Vec<Notice>,

    /// Whether the agent reports no GPU processes and no version, like the Go daemon.
    pub(crate) has_blind_agent: bool,
    pub(crate) agent_dead_until: u64,
    pub(crate) agent_busy_until: u64,
    /// When the cloud's repair of the host ends. A repeated request does nothing until then.
    pub(crate) host_repair_until: u64,
    pub(crate) disk_full_until: u64,
    pub(crate) is_registered: bool,
    pub(crate) first_registered_at: Option<u64>,
    /// Whether Navarch listed a node for the machine at the last check.
    pub(crate) has_node: bool,
    pub(crate) reported_at: u64,
    /// Whether the next health report is sent without waiting for the interval.
    pub(crate) has_news: bool,
    /// What the agent keeps for a restore, and the revision of its node at that time.
    pub(crate) memo: (Vec<u8>, u64),
    pub(crate) task: Option<Task>,
    /// When the agent sent its last heartbeat, and whether that listed a GPU process.
    pub(crate) heartbeat_at: u64,
    pub(crate) reported_process: bool,
    /// Whether the agent's last health report had a failing check.
    pub(crate) reported_failure: bool,
    /// Whether an operator has overridden that check, and no report has shown it passing since.
    pub(crate) is_failure_overridden: bool,
    /// The boot in which the agent last reported XID 79, which stops the work on a GPU.
    pub(crate) stopped_in_boot: Option<u32>,
    /// The same for XID 48 and 119.
    pub(crate) halted_in_boot: Option<u32>,

    /// Navarch's reason for cordoning the machine in the workload system.
    pub(crate) cordon: Option<String>,
    /// When the scheduler last lost that cordon.
    pub(crate) mark_lost_at: u64,
    /// The start and the end of the failure for which the site's health check has drained the node.
    pub(crate) site_drain: Option<(u64, u64)>,
    /// Whether Navarch has ended that drain, although no operator had requested a repair.
    pub(crate) has_lost_site_drain: bool,
    pub(crate) is_removed_from_scheduler: bool,
    pub(crate) job: Option<Job>,
    /// A second job, which takes the place of `job` when that ends.
    pub(crate) neighbor: Option<Job>,
    pub(crate) next_job_at: u64,
    pub(crate) jobs: u64,

    pub(crate) hold: Option<Hold>,
    pub(crate) driver_unloaded_until: u64,
    pub(crate) request: Option<Request>,
    /// Whether a rollout's program has unloaded the driver, which a reboot loads again.
    pub(crate) awaits_reboot: bool,
    /// Whether Navarch has accepted an operator's request to terminate the machine.
    pub(crate) is_given_up: bool,

    /// The last times at which the machine had a fault, and at which its agent was silent.
    pub(crate) faulty_at: u64,
    pub(crate) silent_at: u64,
    /// The last time at which the machine was under an operator's cordon or drain.
    pub(crate) held_at: u64,
    /// The last time at which the machine was under an operator's cordon in the scheduler.
    pub(crate) held_in_scheduler_at: u64,
    /// The last time at which the workload system could reach the machine.
    pub(crate) reachable_at: u64,
    /// How many attempts in a row to repair or check the machine could not run.
    pub(crate) attempts_not_run: u32,
    /// Whether a restore left Navarch with an outdated record that the machine's agent cannot correct.
    pub(crate) has_stale_record: bool,
    /// Whether a reboot by the cloud or an operator may have fixed an XID, without being evidence of that.
    pub(crate) is_fixed_unseen: bool,
    /// Whether the cloud terminated the machine without a notice.
    pub(crate) has_vanished: bool,
    /// Whether a preflight check has failed. In an external pool, an operator must then decide.
    pub(crate) has_failed_preflight: bool,
    /// Whether an XID or an operator's report has come after the start of the last test that passed.
    pub(crate) owes_test: bool,
    /// When the last of those came.
    pub(crate) event_at: u64,
    /// When a test last failed.
    pub(crate) failed_test_at: u64,
}

#[derive(Clone, Copy)]
pub(crate) struct Job {
    pub(crate) since: u64,
    pub(crate) until: u64,
    /// From when the workload system knows about the job.
    pub(crate) listed_at: u64,
    /// Whether the job has a process on a GPU, which the agent can see.
    pub(crate) uses_gpus: bool,
    /// Counts the machine's jobs.
    pub(crate) number: u64,
    /// Whether the job holds each GPU. Only the first GPU ever fails.
    pub(crate) gpus: [bool; 2],
    /// Whether the scheduler knows which GPUs those are.
    pub(crate) is_mapped: bool,
    /// Whether the job started without regard to a cordon.
    pub(crate) is_stray: bool,
    /// Whether an eviction moves the job to another machine.
    pub(crate) is_replica: bool,
}

#[derive(Clone)]
pub(crate) struct GpuFault {
    pub(crate) symptom: Symptom,
    pub(crate) fixed_by: Remedy,
    pub(crate) ends_at: u64,
    pub(crate) reported_at: Option<u64>,
    /// Whether an operator returned the node to service despite the fault, or a restore made
    /// Navarch forget it.
    pub(crate) is_overridden: bool,
    /// The strongest repair after which Navarch has seen the XID again.
    pub(crate) failed: Option<Remedy>,
}

/// How a fault shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Symptom {
    Xid(u32),
    FailingCheck,
    /// Only a test shows it, and an operator has reported it.
    Hidden {
        is_of_gpu: bool,
    },
}

#[derive(Clone)]
pub(crate) struct Notice {
    pub(crate) kind: NoticeKind,
    pub(crate) at: u64,
    /// When the cloud stops listing the interruption notice.
    pub(crate) ends_at: u64,
    pub(crate) has_begun: bool,
    pub(crate) reported_at: Option<u64>,
    /// Whether the running agent has sent the notice. An agent that starts again repeats it.
    pub(crate) is_sent: bool,
    /// When an agent reported that the cloud's interruption notice had ended.
    pub(crate) end_reported_at: Option<u64>,
    pub(crate) is_overridden: bool,
}

/// An operator's cordon or drain.
#[derive(Clone, Copy)]
pub(crate) struct Hold {
    pub(crate) since: u64,
    pub(crate) is_in_scheduler: bool,
    pub(crate) drain: Option<Drain>,
}

/// The terms of an operator's drain.
#[derive(Clone, Copy)]
pub(crate) struct Drain {
    /// When the operator last ran the command.
    pub(crate) at: u64,
    /// `None` without a deadline, and once the drain has found the node free.
    pub(crate) deadline: Option<u64>,
    /// Whether the operator terminates the machine afterward.
    pub(crate) terminates: bool,
    /// When `navarch drain --wait` would last have succeeded.
    pub(crate) succeeded_at: u64,
}

/// A repair that an operator requested with `navarch node repair`.
#[derive(Clone, Copy)]
pub(crate) struct Request {
    pub(crate) action: Remedy,
    pub(crate) at: u64,
}

/// A command that an agent is running.
#[derive(Clone)]
pub(crate) struct Task {
    pub(crate) command_id: String,
    pub(crate) until: u64,
    /// Whether the agent waits for idle GPUs before it starts a repair.
    pub(crate) is_waiting: bool,
    /// Whether that wait has seen a process.
    pub(crate) has_seen_process: bool,
    pub(crate) is_repair: bool,
}

impl Machine {
    pub(crate) fn is_running(&self, now: u64) -> bool {
        self.terminated_at.is_none() && self.crash.is_none() && self.up_at <= now
    }

    pub(crate) fn is_reachable(&self, now: u64) -> bool {
        self.is_running(now) && self.partitioned_until <= now
    }

    pub(crate) fn has_live_agent(&self, now: u64) -> bool {
        self.is_reachable(now) && self.agent_dead_until <= now
    }

    /// Returns whether nothing is wrong with the machine or its agent.
    pub(crate) fn is_sound(&self, now: u64) -> bool {
        self.has_live_agent(now)
            && self.faults.is_empty()
            && self.driver_unloaded_until <= now
            && self.site_drain.is_none()
    }

    pub(crate) fn fails_check(&self, now: u64) -> bool {
        self.driver_unloaded_until > now || self.faults.iter().any(GpuFault::fails_check)
    }

    /// Returns whether a process can open the GPUs.
    pub(crate) fn can_start_job(&self, now: u64) -> bool {
        self.is_running(now)
            && self.driver_unloaded_until <= now
            && self.task.as_ref().is_none_or(|task| task.is_waiting)
    }

    /// Starts a job. Two of three jobs hold all of the machine's GPUs.
    pub(crate) fn start_job(&mut self, since: u64, until: u64) -> &mut Job {
        self.jobs += 1;
        let (number, gpus) =
            (self.jobs, [true, !(self.jobs + self.number as u64).is_multiple_of(3)]);
        let (listed_at, uses_gpus, is_mapped, is_stray) = (since, true, false, false);
        self.job.insert(Job {
            since,
            until,
            listed_at,
            uses_gpus,
            number,
            gpus,
            is_mapped,
            is_stray,
            is_replica: false,
        })
    }

    /// Lets two jobs share the machine in place of the one that has just started: each has one GPU, or
    /// the neighbor has none.
    pub(crate) fn share(&mut self, draw: u64) {
        let Some(job) = &mut self.job else { return };
        let is_first = draw & 1 == 0;
        (job.gpus, job.is_mapped) = ([is_first, !is_first], draw & 6 != 0);
        let (uses_gpus, until) = (draw & 24 != 0, job.since + (2 + (draw >> 5) % 150) * MINUTE);
        let gpus = job.gpus.map(|is_held| uses_gpus && !is_held);
        self.jobs += 1;
        self.neighbor = Some(Job { number: self.jobs, gpus, uses_gpus, until, ..*job });
    }

    pub(crate) fn all_jobs(&self) -> impl Iterator<Item = Job> + use<> {
        self.job.into_iter().chain(self.neighbor)
    }

    pub(crate) fn end_jobs(&mut self, ends: impl Fn(&Job) -> bool) {
        let mut left = self.all_jobs().filter(|job| !ends(job));
        (self.job, self.neighbor) = (left.next(), left.next());
    }

    /// Returns the machine's job if the workload system knows about it.
    pub(crate) fn listed_job(&self, now: u64) -> Option<Job> {
        self.job.filter(|job| job.listed_at <= now)
    }

    /// Returns what the driver says about the processes on the GPUs.
    pub(crate) fn processes(&self, now: u64) -> Processes {
        self.processes_on([true; 2], now)
    }

    /// Like [`Self::processes`], for some of the GPUs.
    pub(crate) fn processes_on(&self, gpus: [bool; 2], now: u64) -> Processes {
        match self.all_jobs().any(|job| job.uses_gpus && job.holds_any(gpus)) {
            false if self.driver_unloaded_until > now => Processes::Unknown,
            is_used => Processes::Listed(is_used.into()),
        }
    }

    pub(super) fn advance_to(&mut self, now: u64) {
        if !self.faults.is_empty() || self.site_drain.is_some() {
            self.faulty_at = now;
        }
        if self.site_drain.is_some() {
            self.held_in_scheduler_at = now;
        }
        self.site_drain.take_if(|(_, until)| *until <= now);
        self.faults.retain(|fault| fault.ends_at > now);
        if !self.has_live_agent(now) {
            self.silent_at = now;
        }
        if self.hold.is_some() {
            self.held_at = now;
        }
        if self.hold.is_some_and(|hold| hold.is_in_scheduler) {
            self.held_in_scheduler_at = now;
        }
        if self.is_reachable(now) {
            self.reachable_at = now;
        }
    }

    /// Removes the faults that `remedy` fixes. An XID is reported again if its recommended repair
    /// does not fix the fault. After the same repair once more, it waits for the next job.
    pub(super) fn repair(&mut self, remedy: Remedy) {
        self.attempts_not_run = 0;
        self.faults.retain(|fault| fault.fixed_by > remedy);
        // A fault from maintenance says nothing about its GPU, so Navarch keeps no history of it.
        let is_noted = self.is_tracked && self.held_at == 0 && remedy <= Remedy::Reboot;
        for fault in &mut self.faults {
            let is_known = is_noted && fault.reported_at.is_some() && !fault.is_overridden;
            let is_silent = is_known && fault.failed >= Some(remedy);
            if !is_silent && fault.xid().is_some_and(|code| remedy_for(code) <= remedy) {
                fault.failed = is_known.then_some(remedy);
                (fault.reported_at, fault.is_overridden) = (None, false);
            }
        }
    }

    pub(crate) fn reboot(&mut self, up_at: u64, remedy: Remedy) {
        self.repair(remedy);
        self.crash = self.crash.filter(|needed| *needed > remedy);
        self.site_drain.take_if(|_| remedy > Remedy::Restart);
        (self.up_at, self.is_stopped) = (self.up_at.max(up_at), false);
        self.boots += 1;
        if std::mem::take(&mut self.awaits_reboot) {
            self.driver_unloaded_until = 0;
        }
        self.end_jobs(|_| true);
        self.stop_agent();
        if self.defect != Some(Defect::NoAgent) {
            self.agent_dead_until = 0;
        }
    }

    /// Discards what the agent has in memory.
    pub(crate) fn stop_agent(&mut self) {
        (self.task, self.is_registered) = (None, false);
        self.notices.iter_mut().for_each(|notice| notice.is_sent = false);
    }

    /// Simulates a reboot by the cloud or an operator, which Navarch did not request.
    pub(crate) fn reboot_unseen(&mut self, up_at: u64) {
        // A GPU that fails twice within a week needs more than the repair that helped the first time.
        let is_in_doubt = !self.is_tracked || self.has_relapsed;
        self.is_fixed_unseen |= self.faults.iter().any(|fault| match fault.symptom {
            Symptom::Xid(_) => is_in_doubt,
            Symptom::FailingCheck => false,
            Symptom::Hidden { .. } => true,
        });
        self.reboot(up_at, Remedy::Reboot);
    }

    pub(crate) fn terminate(&mut self, now: u64) {
        self.terminated_at.get_or_insert(now);
        self.end_jobs(|_| true);
    }

    pub(crate) fn gpu_uuid(&self, index: u32) -> String {
        match self.generations[index as usize] {
            0 => format!("GPU-{}-{index}", self.id),
            generation => format!("GPU-{}-{index}.{generation}", self.id),
        }
    }
}

impl GpuFault {
    pub(crate) fn xid(&self) -> Option<u32> {
        if let Symptom::Xid(code) = self.symptom { Some(code) } else { None }
    }

    pub(crate) fn fails_check(&self) -> bool {
        self.symptom == Symptom::FailingCheck
    }
}

impl Job {
    pub(crate) fn holds_all_gpus(self) -> bool {
        self.gpus == [true; 2]
    }

    pub(crate) fn holds_any(self, gpus: [bool; 2]) -> bool {
        self.gpus.into_iter().zip(gpus).any(|(is_held, counts)| is_held && counts)
    }
}

impl Notice {
    pub(crate) fn is_active(&self, now: u64) -> bool {
        now < self.ends_at
    }

    /// Returns whether Navarch had reason to expect the interruption in the five minutes before
    /// `now`. An old agent never reports that a notice has ended.
    pub(crate) fn is_expected(&self, now: u64) -> bool {
        self.reported_at.is_some() && self.end_reported_at.is_none_or(|at| now < at + 5 * MINUTE)
    }
}

/// Returns the repair that NVIDIA's XID catalog recommends, for the XIDs that scenarios use.
fn remedy_for(xid: u32) -> Remedy {
    match xid {
        54 => Remedy::RepairHost,
        79 => Remedy::Reboot,
        _ => Remedy::ResetGpu,
    }
}
