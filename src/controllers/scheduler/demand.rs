//! Computes how many machines each pool needs for its running and pending jobs.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use navarch_fleet::{Cause, EventKind, FleetState, scales_by_demand};
use navarch_proto::fleet::{
    DemandBackoffs, JobBackoff, LearnedShapes, NotifierSpec, PoolDemand, PoolSpec,
    RecordPoolDemand, proposal::Kind,
};
use navarch_rollout::is_window_open;
use navarch_scaling::{Limits, PoolView};
use navarch_scheduler::{Demand, IdleCheck, PoolWork, Scheduler, demands};
use navarch_util::counted;

use super::{
    capacity::{Usage, current_instances, gpus_per_node, partition},
    view::SchedulerView,
    waste,
};

/// Maximum number of reasons for pending jobs, other than a lack of machines, that the demand
/// summary lists.
const NAMED: usize = 3;
/// The maximum numbers of a pool's waiting gangs and of its jobs' backoffs in the replicated state.
pub(crate) const MAX_GANGS: usize = 32;
const MAX_BACKOFFS: usize = 64;
/// A job's backoff grows while nodes stay idle. It is recorded again when it has grown this much.
const BACKOFF_STEP_MS: u64 = 60_000;

/// What the leader has learned about the pools of one scheduler, by pool name.
#[derive(Default)]
pub(super) struct PoolMemories {
    /// Each pool's node shapes (resources, labels and taints). Each poll starts from the shapes in
    /// the replicated state.
    shapes: BTreeMap<String, LearnedShapes>,
    attempts: BTreeMap<String, Attempts>,
}

/// What has become of a pool's launches for waiting work. A new leader continues with the backoffs in
/// the replicated state.
struct Attempts {
    check: IdleCheck,
    backoffs: DemandBackoffs,
}

impl Attempts {
    fn resume(fleet: &FleetState, pool: &str, now_ms: u64) -> Self {
        let backoffs = fleet.pool(pool).map(|pool| (*pool.backoffs).clone()).unwrap_or_default();
        Self { check: IdleCheck::resume(&backoffs.jobs, now_ms), backoffs }
    }

    /// Updates the backoffs from a poll, and enters them and the usable machines in `work`.
    fn observe(
        &mut self,
        fleet: &FleetState,
        pool: &PoolSpec,
        view: &SchedulerView,
        work: &mut PoolWork<'_>,
        usage: &mut Usage<'_>,
        placement_time: Duration,
    ) {
        let (waiting, now_ms) = (&view.snapshot.waiting, view.at_ms);
        // A job that does not start beside an occupied machine says nothing about a free one.
        let free: Vec<_> =
            usage.idle.iter().copied().filter(|one| !view.occupied.contains(&one.name)).collect();
        let obstructed = self.check.observe(work, &free, waiting, placement_time, now_ms);
        let jobs = || self.check.backoffs().into_iter().take(MAX_BACKOFFS);
        let is_known = |(id, job): (&String, &JobBackoff)| {
            let known = self.backoffs.jobs.get(id);
            known.is_some_and(|known| known.until_ms.abs_diff(job.until_ms) < BACKOFF_STEP_MS)
        };
        if jobs().count() != self.backoffs.jobs.len() || !jobs().all(is_known) {
            self.backoffs.jobs = jobs().map(|(id, job)| (id.clone(), job.clone())).collect();
        }
        waste::observe(&mut self.backoffs, fleet, &pool.name, view);
        usage.unusable += obstructed;
        work.present_nodes = usage.present.saturating_sub(obstructed);
        work.free_nodes = pool.max_nodes.saturating_sub(usage.busy + usage.held + usage.unusable);
        work.unplaceable = self.check.unplaceable();
        let pause = self.backoffs.waste.filter(|one| now_ms < one.until_ms);
        work.backoff_from = pause.map(|one| one.least_nodes);
    }
}

/// Returns the pools that autoscale on the job demand reported by the scheduler `spec`.
fn pools<'a>(fleet: &'a FleetState, spec: &NotifierSpec) -> Vec<&'a PoolSpec> {
    let follows = |pool: &&PoolSpec| {
        scales_by_demand(pool)
            && fleet.notifier_of(fleet.pool(&pool.name).map(|pool| &pool.name)) == Some(spec)
    };
    fleet.spec().map_or(&[][..], |spec| &spec.pools).iter().filter(follows).collect()
}

impl PoolMemories {
    /// Drops what was learned about pools that were changed, retried or removed after the fleet
    /// event at `index`.
    pub(super) fn forget_changed(&mut self, fleet: &FleetState, index: u64) {
        let kinds = [EventKind::PoolChanged, EventKind::PoolRetried, EventKind::PoolRemoved];
        for event in fleet.events_since(index, usize::MAX) {
            let pool = event.subject.strip_prefix("pool/");
            if let Some(pool) =
                pool.filter(|_| kinds.iter().any(|kind| kind.as_str() == event.kind))
            {
                self.shapes.remove(pool);
                self.attempts.remove(pool);
            }
        }
    }

    /// Resets the nodes' idle timers after a failed scheduler poll.
    pub(super) fn interrupt(&mut self) {
        self.attempts.values_mut().for_each(|one| one.check.interrupt());
    }

    /// Returns the pools with a machine that has been idle for twice their scale-down cooldown.
    pub(super) fn long_idle(&self, fleet: &FleetState, now_ms: u64) -> BTreeSet<String> {
        let name = |(name, attempts): (&String, &Attempts)| {
            let spec = fleet.pool_spec(name).filter(|spec| scales_by_demand(spec))?;
            let delay_ms = spec.scale_down_cooldown_ms.unwrap_or(spec.cooldown_ms);
            let at_ms = now_ms.checked_sub(delay_ms.saturating_mul(2))?;
            attempts.check.has_idle_since(at_ms).then(|| name.clone())
        };
        self.attempts.iter().filter_map(name).collect()
    }

    /// Checks whether machines that seem unused have run jobs between two polls.
    pub(super) async fn find_short_jobs(
        &mut self,
        fleet: &FleetState,
        view: &SchedulerView,
        scheduler: &dyn Scheduler,
    ) {
        for (pool, attempts) in &mut self.attempts {
            waste::find_short_jobs(&mut attempts.backoffs, fleet, pool, view, scheduler).await;
        }
    }

    /// Returns how many machines the jobs need in each pool of the scheduler `spec`.
    pub(super) fn assess(
        &mut self,
        fleet: &FleetState,
        spec: &NotifierSpec,
        view: &SchedulerView,
        placement_time: Duration,
    ) -> BTreeMap<String, PoolDemand> {
        let pools = pools(fleet, spec);
        let current: Vec<_> =
            pools.iter().map(|pool| current_instances(fleet, &pool.name)).collect();
        for (pool, current) in pools.iter().zip(&current) {
            let shapes = self.shapes.entry(pool.name.clone()).or_default();
            if let Some(pool) = fleet.pool(&pool.name) {
                *shapes = pool.shapes.as_deref().cloned().unwrap_or_default();
            }
            view.learn_shapes(fleet, current, shapes);
        }
        let (mut works, mut usages) = (Vec::new(), Vec::new());
        for (pool, current) in pools.iter().zip(&current) {
            let mut usage = view.usage(fleet, pool);
            let mut work = PoolWork {
                partition: partition(fleet, pool),
                node_labels: pool.workload.iter().flat_map(|one| one.node_labels.clone()).collect(),
                shapes: self.shapes[&pool.name].by_location.values().collect(),
                gpus_per_node: gpus_per_node(fleet, pool, current),
                max_nodes: present_maximum(pool, view),
                is_stalled: is_stalled(fleet, pool) || view.doubt(Some(&pool.name)).is_some(),
                gang_limit: fleet.pool(&pool.name).and_then(|pool| pool.gang_limit()),
                ..PoolWork::default()
            };
            let resume = || Attempts::resume(fleet, &pool.name, view.at_ms);
            let attempts = self.attempts.entry(pool.name.clone()).or_insert_with(resume);
            attempts.observe(fleet, pool, view, &mut work, &mut usage, placement_time);
            works.push(work);
            usages.push(usage);
        }
        let mut all = BTreeMap::new();
        for (at, waiting) in demands(&view.snapshot, &works).into_iter().enumerate() {
            let name = &pools[at].name;
            let lacks_machines =
                waiting.nodes.max(waiting.unknown_fit.min(1)) > works[at].present_nodes;
            if let Some(attempts) = self.attempts.get_mut(name).filter(|_| lacks_machines) {
                let is_sized = waiting.unknown_fit == 0 && fleet.records_machines();
                let least_nodes = waiting.least_nodes.filter(|_| is_sized).unwrap_or(0);
                waste::begin_round(&mut attempts.backoffs, least_nodes, view.at_ms);
            }
            let is_settled = waiting.jobs == 0 && waiting.unknown_fit == 0;
            let mut demand = match view.doubt(Some(name)) {
                Some(summary) => PoolDemand { summary, ..PoolDemand::default() },
                None => describe(view, &works[at], waiting, &usages[at], !current[at].is_empty()),
            };
            if is_settled {
                consolidate(fleet, pools[at], view, &mut demand);
            }
            all.insert(name.clone(), demand);
        }
        all
    }

    /// Returns the proposals that record changes in the pools' demand and node shapes. `polled` is
    /// the result of the scheduler poll, or its error.
    pub(super) fn records(
        &self,
        fleet: &FleetState,
        spec: &NotifierSpec,
        polled: Result<&SchedulerView, &str>,
    ) -> Vec<Kind> {
        let record = |spec: &PoolSpec| {
            let pool = fleet.pool(&spec.name)?;
            let demand = match polled {
                Ok(view) => view.demands.get(&spec.name)?.clone(),
                Err(why) => PoolDemand { summary: why.to_owned(), ..PoolDemand::default() },
            };
            let known =
                pool.demand.as_deref().map(|known| PoolDemand { since_ms: 0, ..known.clone() });
            let demand = Some(demand).filter(|demand| known.as_ref() != Some(demand));
            let shapes = self.shapes.get(&spec.name).filter(|shapes| {
                polled.is_ok()
                    && !shapes.by_location.is_empty()
                    && pool.shapes.as_deref() != Some(shapes)
            });
            let backoffs = self.attempts.get(&spec.name).map(|one| &one.backoffs);
            let backoffs = backoffs.filter(|new| **new != *pool.backoffs);
            (demand.is_some() || shapes.is_some() || backoffs.is_some()).then(|| {
                let (pool, pool_revision) = (spec.name.clone(), pool.revision.0);
                Kind::RecordPoolDemand(RecordPoolDemand {
                    pool,
                    pool_revision,
                    demand,
                    shapes: shapes.cloned(),
                    backoffs: backoffs.cloned(),
                })
            })
        };
        pools(fleet, spec).into_iter().filter_map(record).collect()
    }
}

/// Returns the pool's `max_nodes`, or that of its schedule's window.
fn present_maximum(pool: &PoolSpec, view: &SchedulerView) -> u32 {
    let limits = Limits { min: pool.min_nodes, max: pool.max_nodes };
    let empty = PoolView { limits, now_ms: view.calendar.as_ms(), ..PoolView::default() };
    let limits =
        pool.autoscaling.as_ref().map_or(limits, |one| navarch_scaling::decide(one, &empty).limits);
    limits.max.min(pool.max_nodes)
}

/// Lowers a pool's demand by one machine whose replicas fit on the others, or says how many there are.
fn consolidate(fleet: &FleetState, pool: &PoolSpec, view: &SchedulerView, demand: &mut PoolDemand) {
    let (Some(nodes), movable) = (&mut demand.nodes, view.vacancies(fleet, &pool.name).movable)
    else {
        return;
    };
    if movable.is_empty() {
        return;
    }
    let mut removed = fleet
        .operations()
        .filter(|(node, one)| {
            one.cause == Cause::ScaleDown
                && node.pool.as_ref().is_some_and(|name| name.as_str() == pool.name)
        })
        .peekable();
    let (is_due, how) = match removed.peek() {
        _ if !pool.consolidates => (false, "`consolidate: true` would release"),
        Some(_) => {
            (removed.any(|(node, _)| movable.contains(node.id.as_str())), "consolidation releases")
        }
        None if is_window_open(&pool.maintenance_windows, view.calendar) => {
            (true, "consolidation releases")
        }
        None => (false, "in the next maintenance window, consolidation releases"),
    };
    *nodes = nodes.saturating_sub(is_due.into());
    let machines = counted(movable.len(), "machine");
    demand.summary += &format!("; {how} {machines}, whose replicas fit on the others");
}

fn describe(
    view: &SchedulerView,
    work: &PoolWork<'_>,
    waiting: Demand,
    usage: &Usage<'_>,
    has_current: bool,
) -> PoolDemand {
    let nodes = Some(nodes(&waiting, usage, has_current));
    let mut summary = summary(view.name, &waiting, usage);
    summary.extend(view.snapshot.warning.iter().map(|warning| format!(" ({warning})")));
    let Demand { not_counted, mut gangs, .. } = waiting;
    // The gangs that count and the deferred ones are limited separately, so that both are listed.
    let mut listed = [0, 0];
    gangs.retain(|gang| {
        let is_deferred = work.gang_limit.is_some_and(|limit| gang.nodes > limit);
        listed[usize::from(is_deferred)] += 1;
        listed[usize::from(is_deferred)] <= MAX_GANGS
    });
    PoolDemand { nodes, summary, not_counted, gangs, since_ms: 0 }
}

/// Returns whether a pool cannot launch the machines that it needs.
fn is_stalled(fleet: &FleetState, spec: &PoolSpec) -> bool {
    fleet.pool(&spec.name).is_some_and(|pool| {
        let is_short = fleet.pool_counts(&spec.name).size() < pool.target;
        fleet.is_paused(&spec.name) || (is_short && !pool.held_reason.is_empty())
    })
}

/// Returns how many machines a pool needs. `has_current` is whether the pool already has a machine
/// from which it can learn the resources, labels and taints of its nodes.
fn nodes(waiting: &Demand, usage: &Usage<'_>, has_current: bool) -> u32 {
    let trial = u32::from(waiting.unknown_fit > 0);
    let for_jobs = waiting.nodes.max(if has_current { 0 } else { trial });
    // While jobs are waiting, the pool needs one extra machine for each that cannot run jobs.
    let unusable = if for_jobs > 0 { usage.unusable } else { 0 };
    (usage.busy + usage.held + unusable)
        .saturating_add(for_jobs.max(usage.protected + usage.prepaid))
        .max(trial)
}

fn summary(scheduler: &str, waiting: &Demand, usage: &Usage<'_>) -> String {
    let nodes = |count: u32| counted(count, "node");
    let mut summary = format!("{scheduler}: {} busy", nodes(usage.busy));
    for (count, state) in [
        (usage.held + usage.unusable, "unavailable"),
        (usage.joining, "not joined"),
        (usage.protected, "idle but protected from scale-down"),
        (usage.prepaid, "idle in a reservation"),
    ] {
        if count > 0 {
            summary += &format!(", {count} {state}");
        }
    }
    summary += &match (waiting.jobs, waiting.unknown_fit) {
        (0, 0) => ", no jobs are waiting for machines".to_owned(),
        (0, _) => String::new(),
        (1, _) => format!(", 1 job is waiting for {}", nodes(waiting.nodes)),
        (jobs, _) => format!(", {jobs} jobs are waiting for {}", nodes(waiting.nodes)),
    };
    summary += &match waiting.unknown_fit {
        0 => String::new(),
        1 => ", 1 job may fit this pool (unknown until its first node is ready)".to_owned(),
        jobs => format!(", {jobs} jobs may fit this pool (unknown until its first node is ready)"),
    };
    let mut others = Vec::from_iter(&waiting.others);
    others.sort_by_key(|(_, count)| Reverse(**count));
    let others = others.into_iter().take(NAMED);
    let others: Vec<String> = others.map(|(why, count)| format!("{count} for {why}")).collect();
    if !others.is_empty() {
        summary += &format!(" (jobs waiting for other reasons: {})", others.join(", "));
    }
    // Report jobs that match no pool, or a wrong partition or label would look like an empty queue.
    if let Some(unserved) = waiting.unserved.as_ref().filter(|_| waiting.jobs == 0) {
        summary += &format!(" (no matching pool: {unserved})");
    }
    summary
}
