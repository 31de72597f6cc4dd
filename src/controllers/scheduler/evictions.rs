//! Decides which jobs of a cordoned node are signaled or evicted now. Each such order carries the
//! [`Permission`] for it.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, Gate, LogTime, Mode, Node, Permission};
use navarch_proto::timestamp::to_unix_ms;
use navarch_scheduler::{Ending, SchedulerNode, Work};

/// How long evicted work gets to disappear after its grace period, in milliseconds.
const EXIT_MS: u64 = 60_000;
/// How much earlier than its grace period requires a job is evicted before a cloud's interruption,
/// in milliseconds. This covers the next poll, the eviction and an early shutdown.
const INTERRUPTION_MARGIN_MS: u64 = 30_000;

/// The evictions that the scheduler has accepted for a node. A new leader repeats them.
#[derive(Clone, Debug, Default)]
pub(super) struct Evicted {
    /// The end of each job's grace period, by ID and attempt.
    jobs: BTreeMap<(String, String), (u64, Ending)>,
    /// Whether a job that had returned was evicted. Its successors get no grace period.
    includes_return: bool,
    /// Whether a dead job held all GPUs, so that no process on them can be working.
    pub(super) held_all_gpus: bool,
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
        }
        self.includes_return |= job.has_returned;
    }

    /// Returns when all of `work` has had its grace period, or `None` if a job is yet to be evicted.
    pub(super) fn grace_ends(&self, work: &[Work]) -> Option<u64> {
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

    /// Returns whether all of `work` was evicted as dead, and has had its time to exit.
    pub(super) fn is_all_dead(&self, work: &[Work], now_ms: u64) -> bool {
        let mut dead = self.jobs.values().filter(|(_, ending)| *ending == Ending::Dead);
        self.held_all_gpus
            && work.iter().all(|job| self.is_dead(job))
            && dead.all(|(at, _)| at.saturating_add(EXIT_MS) <= now_ms)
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
    /// Whether one of the dead jobs holds all of the node's GPUs.
    pub(super) frees_all_gpus: bool,
    /// Whether the node has any deadline. If not, its earlier evictions are forgotten.
    pub(super) has_deadline: bool,
}

/// Plans the orders for the nodes of one scheduler.
pub(super) struct Planner<'a> {
    pub(super) fleet: &'a FleetState,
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
        evicted: &Evicted,
    ) -> Orders {
        let mut orders = Orders::default();
        if !node.wants_attention()
            || self.fleet.mode_of(node) == Mode::Observe
            || (seen.cordoned_by_us.is_none() && seen.cordoned_by_others.is_none())
        {
            return orders;
        }
        for permission in self.fleet.permissions(node, self.now) {
            orders.has_deadline = true;
            self.add_working(&mut orders, seen, evicted, permission);
        }
        if let Some(permission) = self.gate.dead_work_permission(node) {
            orders.has_deadline = true;
            if permission.deadline() <= self.now {
                self.add_dead(&mut orders, (node, seen), evicted, &permission);
            }
        }
        orders
    }

    fn add_working(
        &self,
        orders: &mut Orders,
        seen: &SchedulerNode,
        evicted: &Evicted,
        permission: Permission,
    ) {
        let is_within = |lead_ms: u64| permission.deadline() <= self.now.plus_ms(lead_ms);
        let warned =
            seen.work.iter().filter(|job| job.signal.is_some_and(|one| is_within(one.lead_ms)));
        orders.signals.extend(warned.map(|job| (job.clone(), permission.clone())));
        // A job with a signal has had its warning, and keeps the machine for as long as possible.
        let must_leave = |job: &Work| match is_within(0) {
            true => job.has_returned,
            false => {
                permission.is_interruption()
                    && job.signal.is_none()
                    && is_within(job.grace_ms.saturating_add(INTERRUPTION_MARGIN_MS))
            }
        };
        if self.ends_single_jobs || seen.work.iter().all(must_leave) {
            let is_left = |job: &&Work| job.stops_by_ms.is_none() && !evicted.is_done_with(job);
            let leaving = seen.work.iter().filter(|job| must_leave(job)).filter(is_left);
            orders
                .endings
                .extend(leaving.map(|job| (job.clone(), Ending::Overdue, permission.clone())));
        }
        if is_within(0) {
            orders.overdue.get_or_insert(permission);
        }
    }

    fn add_dead(
        &self,
        orders: &mut Orders,
        (node, seen): (&Node, &SchedulerNode),
        evicted: &Evicted,
        permission: &Permission,
    ) {
        let Some(fault) = node.stopping_fault() else { return };
        // After the fault, the scheduler and the agent may count fewer GPUs than the machine has.
        let known = self.fleet.expected_gpus(node).max(node.last_known_gpus());
        let all = seen.gpus.map(|offered| offered.max(known).max(1));
        let holds_all = |job: &Work| all.is_some_and(|all| job.gpus >= all);
        // Kubernetes rounds the time of a crash down to a second.
        let failed_ms = failed_at_ms(fault) / 1_000 * 1_000;
        let is_dead = |job: &&Work| {
            (holds_all(job) || job.crashed_ms.is_some_and(|at| at >= failed_ms))
                && (self.ends_single_jobs || seen.work.len() == 1)
                && !job.is_protected
                && !evicted.is_dead(job)
                && !(job.has_returned && evicted.includes_return)
        };
        for job in seen.work.iter().filter(is_dead) {
            orders.frees_all_gpus |= holds_all(job);
            orders.endings.push((job.clone(), Ending::Dead, permission.clone()));
        }
    }
}

/// Returns when a fault happened, which is before it was reported.
pub(super) fn failed_at_ms(fault: &navarch_fleet::Condition) -> u64 {
    let happened = fault.event.as_ref().and_then(|event| event.timestamp);
    happened.map_or(u64::MAX, |at| to_unix_ms(&at)).min(fault.first_seen.as_ms())
}
