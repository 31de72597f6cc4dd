//! Decides which jobs of a cordoned node are signaled or evicted now. Each such order carries the
//! [`Permission`] for it.

use std::collections::{BTreeMap, BTreeSet};

use navarch_analysis::{Permission, awaits_plan, dead_work_permission, permissions};
use navarch_fleet::{Cause, FleetState, Gate, LogTime, Mode, Node, RepairScope};
use navarch_proto::fleet::NarrowScope;
use navarch_scheduler::{Ending, SchedulerNode, Spared, Work};

use super::{
    job_gpus::{JobGpus, failed_at_ms},
    room::needs_room,
    view::SchedulerView,
};

/// How long evicted work gets to disappear after its grace period, in milliseconds.
const EXIT_MS: u64 = 60_000;
/// How much earlier than its grace period requires a job is evicted before a cloud's interruption,
/// in milliseconds. This covers the next poll, the eviction and an early shutdown.
const INTERRUPTION_MARGIN_MS: u64 = 30_000;
/// How long an agent gets to say which job uses which GPU, in milliseconds. It says so only once a
/// leader has asked.
const USES_WITHIN_MS: u64 = 20_000;

/// The evictions that the scheduler has accepted for a node. A new leader repeats them.
#[derive(Clone, Debug, Default)]
pub(super) struct Evicted {
    /// The end of each job's grace period, by ID and attempt.
    jobs: BTreeMap<(String, String), (u64, Ending)>,
    /// Whether a job that had returned was evicted. Its successors get no grace period.
    includes_return: bool,
    /// The cgroups of the jobs that were found dead.
    dead: BTreeSet<String>,
    /// Whether one of them held all GPUs, so that no process on them can be working.
    pub(super) held_all_gpus: bool,
    /// Whether there are such jobs, and no GPU process in the repair's scope is working.
    has_only_dead_processes: bool,
    /// Why the last eviction failed.
    pub(super) refusal: Option<String>,
}

impl Evicted {
    pub(super) fn record(&mut self, job: &Work, ending: Ending, now_ms: u64) {
        let grace_ms = if ending == Ending::Dead { Ending::DEAD_GRACE_MS } else { job.grace_ms };
        let entry = (now_ms.saturating_add(grace_ms), ending);
        let known = self.jobs.entry(key(job)).or_insert(entry);
        if ending == Ending::Dead {
            *known = entry;
            self.dead.extend(job.cgroups().cloned());
        }
        self.includes_return |= job.has_returned;
    }

    /// Returns when all of `work` has had its grace period, or `None` if a job is yet to be evicted.
    pub(super) fn grace_ends(&self, work: &[&Work]) -> Option<u64> {
        let mut ends_ms = self.jobs.values().map(|(at, _)| *at).max();
        for job in work {
            match job.stops_by_ms {
                Some(at) => ends_ms = ends_ms.max(Some(at)),
                None if self.is_done_with(job) => {}
                None => return None,
            }
        }
        Some(ends_ms.map_or(0, |at| at.saturating_add(EXIT_MS)))
    }

    /// Returns whether all of `work` is dead, and has had its time to exit.
    pub(super) fn is_all_dead(&self, work: &[&Work], now_ms: u64) -> bool {
        let mut dead = self.jobs.values().filter(|(_, ending)| *ending == Ending::Dead);
        self.has_only_dead_processes
            && work.iter().all(|job| self.is_dead(job) || job.is_stuck(now_ms))
            && dead.all(|(at, _)| at.saturating_add(EXIT_MS) <= now_ms)
    }

    /// Notes the jobs that cannot exit, and whether any process is still working.
    fn note_dead(&mut self, work: &[Work], gpus: &JobGpus<'_>, scope: &RepairScope, now_ms: u64) {
        for job in work.iter().filter(|job| job.is_stuck(now_ms)) {
            self.held_all_gpus |= gpus.holds_all(job);
            self.dead.extend(job.cgroups().cloned());
        }
        self.has_only_dead_processes = self.held_all_gpus
            || (!self.dead.is_empty() && !gpus.has_working_process(scope, &self.dead));
    }

    fn is_dead(&self, job: &Work) -> bool {
        self.jobs.get(&key(job)).is_some_and(|(_, ending)| *ending == Ending::Dead)
    }

    fn is_done_with(&self, job: &Work) -> bool {
        self.jobs.contains_key(&key(job)) || (job.has_returned && self.includes_return)
    }
}

fn key(job: &Work) -> (String, String) {
    (job.id.clone(), job.attempt.clone())
}

/// What is done to a node's jobs in one poll.
#[derive(Debug, Default)]
pub(super) struct Orders {
    /// The jobs that get their signal, unless they have had it.
    pub(super) signals: Vec<(Work, Permission)>,
    /// The jobs that are evicted one by one.
    pub(super) endings: Vec<(Work, Ending, Permission)>,
    /// Set if a deadline has passed, so that all jobs are evicted.
    pub(super) overdue: Option<Permission>,
    /// What a drain leaves on the node for now.
    pub(super) spared: Spared,
    /// The scope of the node's repair, if jobs are outside it.
    pub(super) spares_jobs_outside: NarrowScope,
    /// Whether one of the dead jobs holds all of the node's GPUs.
    pub(super) frees_all_gpus: bool,
    /// Whether the node has any deadline. If not, its earlier evictions are forgotten.
    pub(super) has_deadline: bool,
}

impl Orders {
    /// Returns the jobs that a drain asks to leave now, if they can.
    pub(super) fn drained<'a>(&'a self, seen: &'a SchedulerNode) -> impl Iterator<Item = &'a Work> {
        seen.work.iter().filter(|job| {
            job.stops_by_ms.is_none() && !job.has_returned && !self.spared.jobs.contains(&job.id)
        })
    }
}

/// Plans the orders for the nodes of one scheduler.
pub(super) struct Planner<'a> {
    pub(super) fleet: &'a FleetState,
    pub(super) view: &'a SchedulerView,
    pub(super) gate: Gate<'a>,
    pub(super) now: LogTime,
    /// Whether the scheduler can end a job without ending the others on its node.
    pub(super) ends_single_jobs: bool,
}

impl Planner<'_> {
    pub(super) fn orders(
        &mut self,
        node: &Node,
        seen: &SchedulerNode,
        evicted: &mut Evicted,
    ) -> Orders {
        let mut orders = Orders::default();
        if !node.wants_attention()
            || self.fleet.mode_of(node) == Mode::Observe
            || (seen.cordoned_by_us.is_none() && seen.cordoned_by_others.is_none())
        {
            return orders;
        }
        let gpus = self.view.job_gpus(self.fleet, node, seen);
        let subject = Subject { node, seen, gpus: &gpus };
        for permission in permissions(self.fleet, node, self.now) {
            orders.has_deadline = true;
            self.add_working(&mut orders, subject, evicted, permission);
        }
        let scope = self.fleet.scope(node);
        evicted.has_only_dead_processes = false;
        if let Some(permission) = dead_work_permission(&mut self.gate, node) {
            orders.has_deadline = true;
            self.add_dead(&mut orders, subject, evicted, &permission);
            if permission.deadline() <= self.now {
                evicted.note_dead(&seen.work, &gpus, &scope, self.now.as_ms());
            }
        }
        if self.affected(subject, &scope).len() < seen.work.len() {
            orders.spares_jobs_outside = scope.to_record();
        }
        orders.spared = match &orders.overdue {
            Some(permission) => self.spared_at_deadline(subject, permission),
            None if needs_room(self.fleet, node) => self.spared_for_room(subject),
            None => self.spared_before_deadline(subject),
        };
        let replicas = self.view.replicas.get(node.id.as_str());
        orders.spared.jobs.extend(replicas.into_iter().flat_map(|found| found.pods.clone()));
        orders
    }

    /// Returns the jobs that have to leave to clear `scope`.
    fn affected<'b>(
        &self,
        Subject { seen, gpus, .. }: Subject<'b>,
        scope: &RepairScope,
    ) -> Vec<&'b Work> {
        let inside: Vec<_> = seen.work.iter().filter(|job| gpus.is_inside(job, scope)).collect();
        if self.ends_single_jobs || inside.is_empty() { inside } else { seen.work.iter().collect() }
    }

    fn outside(&self, subject: Subject<'_>, scope: &RepairScope) -> Spared {
        let affected = self.affected(subject, scope);
        let jobs = subject.seen.work.iter().filter(|job| !affected.contains(job));
        Spared {
            jobs: jobs.map(|job| job.id.clone()).collect(),
            // A Pod can get GPUs from its image alone, and then only its processes show that.
            services: *scope != RepairScope::Node && !subject.gpus.has_unlisted_process(scope),
        }
    }

    /// Spares the work outside the scope, and a worker whose jobs may have started after the drain.
    /// Only a cloud's interruption ends those in any case.
    fn spared_at_deadline(&self, subject: Subject<'_>, permission: &Permission) -> Spared {
        let mut spared = self.outside(subject, permission.scope());
        let open =
            subject.seen.work.iter().filter(|job| job.takes_jobs && !permission.is_interruption());
        spared.jobs.extend(open.map(|job| job.id.clone()));
        spared
    }

    /// Spares the working replicas that have no room. The largest go first, because the scheduler could
    /// give their room to smaller ones.
    fn spared_for_room(&self, subject: Subject<'_>) -> Spared {
        let Subject { node, seen, gpus } = subject;
        let mut spared = self.outside(subject, &self.fleet.drain_scope(node));
        let stays = |job: &&Work| {
            job.needs_place()
                && !gpus.is_stopped(job)
                && (!job.fits_elsewhere || job.gpus < self.view.largest_leaving)
        };
        spared.jobs.extend(seen.work.iter().filter(stays).map(|job| job.id.clone()));
        spared
    }

    /// Orders the replicas' evictions by their harm. A dead one goes first, because a disruption
    /// budget may allow only one. A working one goes if the repair can follow or it has a new place.
    fn spared_before_deadline(&self, subject: Subject<'_>) -> Spared {
        let (Subject { node, gpus, .. }, fleet) = (subject, self.fleet);
        let scope = fleet.drain_scope(node);
        let mut spared = self.outside(subject, &scope);
        let is_repair =
            node.operation().is_some_and(|one| matches!(one.cause, Cause::Fault | Cause::Operator))
                && node.operator_hold().is_none_or(|hold| hold.drain.is_none());
        if !is_repair {
            return spared;
        }
        let mut staying = self.affected(subject, &scope);
        staying.retain(|job| job.stops_by_ms.is_none());
        let moves = |job: &Work| job.is_movable && !job.has_returned;
        let (dead, working): (Vec<&Work>, Vec<&Work>) =
            staying.iter().filter(|job| moves(job)).partition(|job| gpus.is_stopped(job));
        let must_wait = !dead.is_empty()
            || awaits_plan(fleet, node, self.now)
            || (self.has_just_asked(node) && working.iter().any(|job| gpus.lacks_uses_of(job)));
        let can_repair =
            staying.iter().all(|job| moves(job)) && fleet.stop_reason(node, self.now).is_none();
        let waiting =
            working.into_iter().filter(|job| must_wait || !(can_repair || job.fits_elsewhere));
        spared.jobs.extend(waiting.map(|job| job.id.clone()));
        spared
    }

    /// Returns whether the node's agent may not have answered this leader's request for its reports.
    fn has_just_asked(&self, node: &Node) -> bool {
        let step_began = node.operation().map(|one| one.started_at.unwrap_or(one.created_at));
        let since = self.fleet.session().opened_at.max(node.registered_at);
        self.now < since.max(step_began.unwrap_or_default()).plus_ms(USES_WITHIN_MS)
    }

    fn add_working(
        &self,
        orders: &mut Orders,
        subject: Subject<'_>,
        evicted: &Evicted,
        permission: Permission,
    ) {
        let affected = self.affected(subject, permission.scope());
        let jobs = || affected.iter().copied();
        let is_within = |lead_ms: u64| permission.deadline() <= self.now.plus_ms(lead_ms);
        let warned = jobs().filter(|job| job.signal.is_some_and(|one| is_within(one.lead_ms)));
        orders.signals.extend(warned.map(|job| (job.clone(), permission.clone())));
        // A job with a signal has had its warning, and keeps the machine for as long as possible.
        let must_leave = |job: &Work| match is_within(0) {
            true => job.has_returned && !job.takes_jobs,
            false => {
                permission.is_interruption()
                    && job.signal.is_none()
                    && is_within(job.grace_ms.saturating_add(INTERRUPTION_MARGIN_MS))
            }
        };
        if self.ends_single_jobs || jobs().all(must_leave) {
            let is_left = |job: &&Work| job.stops_by_ms.is_none() && !evicted.is_done_with(job);
            let leaving = jobs().filter(|job| must_leave(job)).filter(is_left);
            orders
                .endings
                .extend(leaving.map(|job| (job.clone(), Ending::Overdue, permission.clone())));
        }
        if is_within(0) && (*permission.scope() == RepairScope::Node || !affected.is_empty()) {
            orders.overdue.get_or_insert(permission);
        }
    }

    /// Returns the jobs that are evicted as dead. One that has crashed on a stopped GPU does not wait until
    /// that `is_due`.
    pub(super) fn dead_jobs<'b>(
        &self,
        node: &Node,
        seen: &'b SchedulerNode,
        gpus: &JobGpus<'_>,
        is_due: bool,
    ) -> Vec<&'b Work> {
        let Some(fault) = self.fleet.stopping_faults(node).next() else { return Vec::new() };
        // Kubernetes rounds the time of a crash down to a second.
        let failed_ms = failed_at_ms(fault) / 1_000 * 1_000;
        let is_dead = |job: &&Work| match job.is_stuck(self.now.as_ms()) {
            // Slurm releases a completing job only if its node is set down.
            true => !self.ends_single_jobs,
            false => {
                let has_crashed = job.crashed_ms.is_some_and(|at| at >= failed_ms);
                !job.is_protected
                    && match is_due {
                        true => has_crashed || gpus.is_stopped(job),
                        false => has_crashed && gpus.is_stopped(job),
                    }
            }
        };
        let dead: Vec<_> = seen.work.iter().filter(is_dead).collect();
        if self.ends_single_jobs || dead.len() == seen.work.len() { dead } else { Vec::new() }
    }

    fn add_dead(
        &self,
        orders: &mut Orders,
        Subject { node, seen, gpus }: Subject<'_>,
        evicted: &Evicted,
        permission: &Permission,
    ) {
        let is_left =
            |job: &&Work| !(evicted.is_dead(job) || (job.has_returned && evicted.includes_return));
        let dead = self.dead_jobs(node, seen, gpus, permission.deadline() <= self.now);
        for job in dead.into_iter().filter(is_left) {
            orders.frees_all_gpus |= gpus.holds_all(job);
            orders.endings.push((job.clone(), Ending::Dead, permission.clone()));
        }
    }
}

/// One node in one poll.
#[derive(Clone, Copy)]
struct Subject<'a> {
    node: &'a Node,
    seen: &'a SchedulerNode,
    gpus: &'a JobGpus<'a>,
}
