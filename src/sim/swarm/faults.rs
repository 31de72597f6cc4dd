//! Injects a scenario's faults into the simulation.

use std::collections::BTreeMap;

use navarch_provider::labels;

use super::{
    control_plane::CLUSTER,
    scenario::{Defect, Fault, Remedy},
    setup::{Workloads, pool_name},
    time::{MINUTE, NEVER, after, end},
    world::{Gang, GpuFault, MAINTENANCE_WINDOW, Machine, Notice, Symptom, UnplaceableJobs, World},
};

impl World {
    /// Returns the number of the first registered machine that matches `predicate`, searching from
    /// index `target` and wrapping around. Consecutive events with the same target therefore affect
    /// the same machine whenever possible.
    pub(crate) fn select(
        &self,
        target: usize,
        predicate: impl Fn(&Machine) -> bool,
    ) -> Option<usize> {
        let all: Vec<_> = self.live().filter(|one| one.first_registered_at.is_some()).collect();
        let (before, rest) = all.split_at(target.checked_rem(all.len())?);
        rest.iter().chain(before).find(|machine| predicate(machine)).map(|machine| machine.number)
    }

    /// Injects a fault, and returns the number of the machine that it affects, if any.
    pub(crate) fn inject(&mut self, fault: &Fault, target: usize) -> Option<usize> {
        let now = self.now;
        match *fault {
            Fault::Orphan { has_agent } => return self.launch_orphan(target, has_agent),
            Fault::OwnerScales { by, announces } => {
                self.scale_by_owner(self.external_pool(target)?, by, announces);
            }
            Fault::BadLaunches { defect, count } => {
                self.cloud.defects = vec![defect; count.min(100) as usize];
            }
            Fault::LaunchRefusals { error, lasts } => {
                self.cloud.refusal = Some((error, after(now, lasts)));
            }
            Fault::TerminationRefusals { lasts } => {
                self.cloud.refuses_terminations_until = after(now, lasts);
            }
            Fault::RestartErrors { error, count } => {
                self.cloud.restart_errors = vec![error; count.min(100) as usize];
            }
            Fault::SchedulerOutage { lasts } if self.has_scheduler() => {
                self.scheduler_down_until = after(now, lasts);
            }
            Fault::Jobs { count } => {
                let pool = target % self.pools.len();
                self.pools[pool].queue += count.min(100);
            }
            Fault::UnplaceableJobs { count, lasts, is_evident } => {
                let (pool, until) = (target % self.pools.len(), after(now, lasts));
                self.pools[pool].unplaceable.push(UnplaceableJobs { count, until, is_evident });
            }
            Fault::Gang { nodes, lasts, returns_every } => {
                let pool = target % self.pools.len();
                self.pools[pool].gangs.push(Gang::new(nodes, now, lasts, returns_every));
            }
            Fault::DarkRack { lasts } => self.darken_rack(lasts, target)?,
            Fault::WebhookOutage { lasts } if self.setup.workloads == Workloads::Webhook => {
                self.webhook_down_until = after(now, lasts);
            }
            Fault::EndlessJob | Fault::JobEnds | Fault::CpuJob | Fault::StrayJob { .. } => {
                return self.change_job(fault, target);
            }
            Fault::JobExits { exit } => return self.exit_job(exit, target),
            Fault::LostMark | Fault::SiteDrain { .. } => return self.change_mark(fault, target),
            Fault::SchedulerOutage { .. }
            | Fault::WebhookOutage { .. }
            | Fault::LeaderChange
            | Fault::WrongTermination => {}
            _ => {
                let number = self.select(target, |machine| machine.is_running(now))?;
                self.machines[number].inject(fault, now);
                self.note_fault(number);
                return Some(number);
            }
        }
        None
    }

    fn darken_rack(&mut self, lasts: u32, target: usize) -> Option<()> {
        let now = self.now;
        let rack = self.machines[self.select(target, |one| one.is_running(now))?].rack?;
        let members = self.machines.iter_mut().filter(|one| one.rack == Some(rack));
        for machine in members.filter(|one| one.is_running(now)) {
            let is_steady = machine.silent_at + 10 * MINUTE < now && machine.is_registered;
            machine.inject(&Fault::Partition { lasts }, now);
            machine.dark_since = is_steady.then_some(now);
        }
        Some(())
    }

    fn change_job(&mut self, fault: &Fault, target: usize) -> Option<usize> {
        let (now, is_new) = (self.now, matches!(fault, Fault::StrayJob { .. }));
        let number = self.select(target, |one| match is_new {
            true => one.job.is_none() && one.can_start_job(now),
            false => one.job.is_some(),
        })?;
        let has_joined = self.join_defect(&self.machines[number]) != Some(Defect::NeverJoins);
        let machine = &mut self.machines[number];
        match *fault {
            Fault::StrayJob { lasts, listed_after } => {
                let listed_after = listed_after.filter(|_| has_joined);
                let job = machine.start_job(now, end(now, lasts));
                (job.is_stray, job.listed_at) = (true, end(now, listed_after));
            }
            Fault::JobEnds => machine.end_jobs(|_| true),
            Fault::CpuJob => machine.job.as_mut()?.uses_gpus = false,
            _ => machine.job.as_mut()?.until = NEVER,
        }
        Some(number)
    }

    fn change_mark(&mut self, fault: &Fault, target: usize) -> Option<usize> {
        let now = self.now;
        let number = self.select(target, |one| {
            let is_marked = one.cordon.is_some();
            let fits =
                if *fault == Fault::LostMark { is_marked } else { !is_marked && one.is_sound(now) };
            fits && self.has_scheduler()
                && one.hold.is_none()
                && one.request.is_none()
                && one.defect.is_none()
        })?;
        let machine = &mut self.machines[number];
        match *fault {
            Fault::SiteDrain { lasts } => machine.site_drain = Some((now, after(now, lasts))),
            _ => (machine.cordon, machine.mark_lost_at) = (None, now),
        }
        Some(number)
    }

    fn launch_orphan(&mut self, target: usize, has_agent: bool) -> Option<usize> {
        let pool = target % self.pools.len();
        if self.setup.pools[pool].external.is_some() {
            return None;
        }
        let labels = BTreeMap::from([
            (labels::CLUSTER.to_owned(), CLUSTER.to_owned()),
            (labels::POOL.to_owned(), pool_name(pool)),
            (labels::PROVIDER.to_owned(), self.setup.provider_of(pool)),
            (labels::INSTANCE.to_owned(), format!("i-orphan-{}", self.machines.len())),
        ]);
        let number = self.launch(pool, labels);
        let machine = &mut self.machines[number];
        (machine.is_orphan, machine.up_at) = (true, self.now);
        if !has_agent {
            machine.agent_dead_until = NEVER;
        }
        Some(number)
    }
}

impl GpuFault {
    pub(crate) fn new(symptom: Symptom, fixed_by: Remedy, ends_at: u64) -> Self {
        Self { symptom, fixed_by, ends_at, reported_at: None, is_overridden: false, failed: None }
    }
}

impl Machine {
    pub(crate) fn add_fault(&mut self, fault: GpuFault, now: u64) {
        self.has_relapsed |= self.fault_count > self.faults.len();
        (self.fault_count, self.faulty_at) = (self.fault_count + 1, now);
        self.faults.push(fault);
    }

    fn exchange_gpu(&mut self, up_at: u64) {
        self.generations[0] += 1;
        self.faults.retain(|fault| {
            !matches!(fault.symptom, Symptom::Xid(_) | Symptom::Hidden { is_of_gpu: true })
        });
        self.reboot_unseen(up_at);
    }

    fn inject(&mut self, fault: &Fault, now: u64) {
        // A new fault justifies new repairs, so reset the count of attempts that could not run.
        self.attempts_not_run = 0;
        match *fault {
            Fault::Xid { code, fixed_by } => {
                self.add_fault(GpuFault::new(Symptom::Xid(code), fixed_by, NEVER), now);
            }
            // A health check that is already failing cannot report a further fault.
            Fault::FailingCheck { lasts, fixed_by } if !self.fails_check(now) => {
                let fault = GpuFault::new(Symptom::FailingCheck, fixed_by, end(now, lasts));
                self.add_fault(
                    GpuFault { is_overridden: self.is_failure_overridden, ..fault },
                    now,
                );
            }
            Fault::Notice { notice, lead, withdrawn_after } => {
                let at = after(now, lead);
                self.notices.push(Notice {
                    kind: notice,
                    at,
                    ends_at: end(now, withdrawn_after).min(at + MAINTENANCE_WINDOW),
                    has_begun: false,
                    reported_at: None,
                    is_sent: false,
                    end_reported_at: None,
                    is_overridden: false,
                });
            }
            Fault::DeadAgent { lasts } => {
                self.agent_dead_until = end(now, lasts);
                self.stop_agent();
            }
            Fault::Partition { lasts } => {
                // A partition that begins as another one ends continues it: no request got through.
                if self.partitioned_until == now && self.heartbeat_at > 0 {
                    self.reachable_at = self.reachable_at.min(self.heartbeat_at);
                }
                self.partitioned_until = after(now, lasts);
            }
            Fault::DeadMachine { fixed_by } => {
                (self.crash, self.job, self.neighbor) = (Some(fixed_by), None, None)
            }
            Fault::StoppedMachine => {
                (self.crash, self.is_stopped) = (Some(Remedy::Reboot), true);
                self.end_jobs(|_| true);
            }
            Fault::PowerCycle => self.reboot_unseen(now + 3 * MINUTE),
            Fault::ExchangeGpu => self.exchange_gpu(now + 3 * MINUTE),
            Fault::SlowAgent { lasts } => self.agent_busy_until = after(now, lasts),
            Fault::Vanish => {
                self.has_vanished = true;
                self.terminate(now);
            }
            Fault::FullDisk { lasts } => self.disk_full_until = after(now, lasts),
            _ => {}
        }
        if !self.faults.is_empty() {
            self.faulty_at = now;
        }
        if !self.has_live_agent(now) {
            self.silent_at = now;
        }
    }
}
