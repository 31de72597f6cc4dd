use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::future::join_all;
use navarch_analysis::awaits_plan;
use navarch_fleet::{
    EventKind, FleetState, InstanceState, LogTime, Node, NodeNumber, Now, Pool, Step,
    limits::MAX_REASON_BYTES, needs_demand,
};
use navarch_proto::fleet::{
    DecisionInputs, Demand, PoolSpec, SetPoolTarget, TargetFloor, proposal::Kind,
};
use navarch_scaling::{
    Autoscalers, Cause, Ceilings, Decision, Limits, PoolView, ScalingHolds, ServingHistory,
    decide_safely,
    metrics_source::{
        AutoscalerPass, Measurement, MetricsQuery, ResolvedMetrics, Sources, in_service,
    },
    to_inputs, with_demand, with_floor,
};
use navarch_store::liveness::Liveness;
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::interval_hint_ms,
};
use navarch_util::truncate;

use super::floors::Subject;
use crate::{
    instance::launch::provisioning_delay::provisioning_delay_ms,
    scheduler::schedulers::{SchedulerAnswer, Schedulers},
};

const NAME: &str = "autoscaler";

/// The controller that sets each pool's target to its strategy's decision, within the pool's
/// limits.
pub(crate) struct Autoscaler {
    metrics: Arc<Sources>,
    autoscalers: Autoscalers,
    schedulers: Schedulers,
    serving: Serving,
}

/// The machines that have served in each pool that scales on utilization, by pool name.
type Serving = BTreeMap<String, ServingHistory>;

/// The metrics of each pool that needs any, by pool name.
type Gathered<'a> = BTreeMap<&'a str, Measurement>;

/// Counts of a pool's running instances that provide no capacity.
#[derive(Clone, Copy, Default)]
struct UnavailableCounts {
    /// Number of instances whose node is drained, lost or unhealthy.
    out_of_service: u32,
    /// Number of instances that will be repaired or replaced automatically.
    to_be_replaced: u32,
    /// Number of instances that a scale-down drains.
    leaving: u32,
}

impl Autoscaler {
    pub(crate) fn new(
        metrics: Arc<Sources>,
        autoscalers: Autoscalers,
        schedulers: Schedulers,
    ) -> Self {
        Self { metrics, autoscalers, schedulers, serving: Serving::new() }
    }

    /// Queries the metrics of all pools concurrently, so that the delays of a slow metrics source
    /// do not add up.
    async fn gather<'a>(&self, fleet: &'a FleetState, now_ms: u64) -> Gathered<'a> {
        let queries = pools(fleet).filter_map(|pool| {
            let needs = self.autoscalers.needs(pool);
            (!needs.is_none()).then_some(MetricsQuery { fleet, pool, needs, now_ms })
        });
        let queries: Vec<_> = queries.collect();
        let busy = queries.iter().filter(|query| query.needs.utilization);
        let busy: Vec<_> = busy.map(|query| query.pool).collect();
        self.metrics.prepare(AutoscalerPass { fleet, pools: &busy, now_ms });
        let results = queries.into_iter().map(|query| async move {
            (query.pool.name.as_str(), self.metrics.measure(query).await)
        });
        join_all(results).await.into_iter().collect()
    }
}

/// Returns the configured pools that are neither retiring nor external.
fn pools(fleet: &FleetState) -> impl Iterator<Item = &PoolSpec> {
    let all = fleet.spec().map_or(&[][..], |spec| &spec.pools);
    all.iter().filter(|pool| !pool.retiring && pool.external.is_none())
}

fn plan(
    fleet: &FleetState,
    gathered: &Gathered<'_>,
    autoscalers: &Autoscalers,
    schedulers: &Schedulers,
    serving: &mut Serving,
    now: Now,
) -> Vec<Kind> {
    let now_ms = now.fleet.as_ms();
    let unavailable = unavailable(fleet, &schedulers.liveness, now_ms);
    serving.retain(|name, _| gathered.contains_key(name.as_str()));
    let decide = |spec: &PoolSpec| {
        let name = spec.name.as_str();
        let pool = fleet.pool(name).filter(|pool| !is_steady(spec, pool, autoscalers, now_ms))?;
        let Measurement { metrics, ceiling, at_ms } =
            gathered.get(name).cloned().unwrap_or_default();
        let unavailable = unavailable.get(name).copied().unwrap_or_default();
        let scheduler = schedulers.of(fleet, &pool.name, now_ms);
        let demand = match &scheduler {
            _ if !spec.autoscaling.as_ref().is_some_and(needs_demand) => None,
            // Skip the pool until the first scheduler poll finishes, which takes only seconds.
            SchedulerAnswer::NotYet => return None,
            SchedulerAnswer::NoScheduler => Some(Demand::default()),
            SchedulerAnswer::Silent(why) => Some(Demand { nodes: None, figures: why.clone() }),
            SchedulerAnswer::Fresh(view) => {
                // A pool that was created after the scheduler's last poll is skipped until the next
                // poll.
                let demand = view.demands.get(name)?;
                Some(Demand { nodes: demand.nodes, figures: demand.summary.clone() })
            }
        };
        let filled = demand.as_ref().map(|demand| filled(spec, demand));
        let spec = filled.as_ref().unwrap_or(spec);
        let mut view = view(fleet, spec, pool, metrics, unavailable);
        let mut ceilings = Ceilings { unknown_nodes: ceiling, resizing: None };
        if autoscalers.needs(spec).utilization && autoscalers.custom_name(name).is_none() {
            let history = serving.entry(spec.name.clone()).or_insert_with(|| history(fleet, pool));
            history.observe(now_ms, view.healthy, unavailable.leaving);
            ceilings.resizing = restate(fleet, history, &mut view, at_ms, now_ms);
        }
        // Schedules follow the calendar, so all times that a strategy sees are converted to it.
        view.now_ms = now.calendar.as_ms();
        view.history.iter_mut().for_each(|sample| sample.at_ms = now.on_calendar(sample.at_ms));
        if !autoscalers.has_only_limits(spec) {
            view.provisioning_delay_ms = provisioning_delay_ms(fleet, name);
        }
        let pass = PoolPass { fleet, spec, pool, autoscalers, scheduler: &scheduler, now };
        let (decision, inputs) = pass.decide(&mut view, ceilings)?;
        // The target is not raised for unhealthy nodes while a breaker is open, because they may
        // have recovered by the time it closes.
        let stopped = fleet.pool_stopped_by(name, now.fleet).is_some();
        let waits = fleet.is_paused(name) || (decision.cause == Cause::Repair && stopped);
        let inputs = DecisionInputs { demand, ..inputs };
        proposal(pool, view.limits, decision, inputs).filter(|_| !waits).map(Kind::SetPoolTarget)
    };
    pools(fleet).filter_map(decide).collect()
}

/// One run of the autoscaler for one pool.
#[derive(Clone, Copy)]
struct PoolPass<'a> {
    fleet: &'a FleetState,
    spec: &'a PoolSpec,
    pool: &'a Pool,
    autoscalers: &'a Autoscalers,
    scheduler: &'a SchedulerAnswer,
    now: Now,
}

impl PoolPass<'_> {
    /// Returns the strategy's decision after the holds and the floor, with its inputs. A pool does not
    /// shrink while its Pods are unknown.
    fn decide(self, view: &mut PoolView, ceilings: Ceilings) -> Option<(Decision, DecisionInputs)> {
        let Self { fleet, spec, pool, autoscalers, now, .. } = self;
        let until_ms = |time: Option<LogTime>| now.on_calendar(time.map_or(0, LogTime::as_ms));
        let mut holds = ScalingHolds {
            scale_up_after_ms: until_ms(pool.cooldown.up),
            scale_down_after_ms: until_ms(pool.cooldown.down),
            hold_until_ms: until_ms(pool.hold_until),
        };
        let free = ScalingHolds { scale_down_after_ms: 0, ..holds };
        let mut decision = decide_safely(view, ceilings, |view| autoscalers.plan(spec, view, free));
        let is_fall = decision.cause == Cause::Demand && decision.target < view.target;
        if is_fall && self.has_unknown_pods() {
            return None;
        }
        let floor = self.floor(&Subject { fleet, spec, pool, view, wanted: &decision });
        if let Some(floor) = floor.as_ref().filter(|floor| floor.low_since_ms > 0) {
            let delay_ms = spec.scale_down_cooldown_ms.unwrap_or(spec.cooldown_ms);
            let due_ms = now.on_calendar(floor.low_since_ms.saturating_add(delay_ms));
            holds.scale_down_after_ms = holds.scale_down_after_ms.max(due_ms);
        }
        if is_fall {
            decision = autoscalers.plan(spec, view, holds);
        }
        Some((
            with_floor(decision, view, floor.as_ref()),
            DecisionInputs { floor, ..to_inputs(view, holds) },
        ))
    }

    fn has_unknown_pods(self) -> bool {
        matches!(self.scheduler, SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_))
            && self
                .fleet
                .notifier_of(Some(&self.pool.name))
                .is_some_and(|one| one.kubernetes.is_some())
    }

    fn floor(self, subject: &Subject<'_>) -> Option<TargetFloor> {
        let Self { fleet, spec, autoscalers, .. } = self;
        if !fleet.records_machines()
            || autoscalers.has_only_limits(spec)
            || self.pool.hold_until > Some(self.now.fleet)
        {
            return None;
        }
        let least = match self.scheduler {
            SchedulerAnswer::Fresh(scheduler) => subject.for_pods(scheduler),
            _ => None,
        };
        let is_built_in = autoscalers.custom_name(&spec.name).is_none();
        let least = least.or_else(|| subject.first_machine().filter(|_| is_built_in));
        // The end of a schedule's window is no fall in demand.
        let follows_load = !autoscalers.needs(spec).is_none()
            || spec.autoscaling.as_ref().is_some_and(needs_demand);
        // A job that keeps returning without starting would restart the wait forever.
        let is_wasting = matches!(
            self.scheduler, SchedulerAnswer::Fresh(view) if view.long_idle.contains(&spec.name)
        );
        subject
            .since_fall(least.as_ref(), self.now.fleet.as_ms())
            .filter(|_| follows_load && !is_wasting)
            .or(least)
    }
}

/// Starts the history of a pool's machines on a new leader.
fn history(fleet: &FleetState, pool: &Pool) -> ServingHistory {
    let changes = fleet.instances_in_pool(pool.name.as_str()).map(|one| one.state_since);
    ServingHistory::new(changes.chain(pool.scaled_down_at).max().map_or(0, LogTime::as_ms))
}

/// Restates the utilization in `view` for the present machines, and returns its upper bound.
fn restate(
    fleet: &FleetState,
    history: &mut ServingHistory,
    view: &mut PoolView,
    measured_ms: u64,
    now_ms: u64,
) -> Option<f64> {
    let lag_ms = u64::from(interval_hint_ms(fleet.settings(), fleet.node_count()));
    let oldest_ms = view.history.first().map_or(now_ms, |sample| sample.at_ms);
    history.forget_before(oldest_ms.saturating_sub(navarch_fleet::limits::LONGEST_METRICS_TTL_MS));
    history.restate(view, measured_ms, lag_ms)
}

/// Returns a copy of the pool's configuration with the scheduler's demand filled into its strategy.
fn filled(spec: &PoolSpec, demand: &Demand) -> PoolSpec {
    let autoscaling = spec.autoscaling.as_ref().map(|strategy| with_demand(strategy, demand));
    PoolSpec { autoscaling, ..spec.clone() }
}

/// Returns whether the pool has no scaling strategy and its target is steady within its limits, so
/// that the autoscaler can skip the pool.
fn is_steady(spec: &PoolSpec, pool: &Pool, autoscalers: &Autoscalers, now_ms: u64) -> bool {
    let limits = Limits { min: spec.min_nodes, max: spec.max_nodes };
    let last = pool.decision.as_ref().map(|last| last.cause.as_str());
    let held = pool.hold_until.is_some_and(|until| now_ms < until.as_ms());
    let holds = limits.clamp(pool.target) == pool.target;
    autoscalers.has_only_limits(spec) && holds && !held && last == Some(Cause::Steady.as_str())
}

/// Counts each pool's unavailable instances: the inactive nodes, and those whose heartbeat is late.
fn unavailable<'a>(
    fleet: &'a FleetState,
    liveness: &Liveness,
    now_ms: u64,
) -> BTreeMap<&'a str, UnavailableCounts> {
    let mut pools: BTreeMap<&str, UnavailableCounts> = BTreeMap::new();
    for node in fleet.inactive_nodes() {
        let instance = fleet.instance_of(node);
        // The retained record of a terminated instance does not count as missing capacity.
        let Some(instance) = instance.filter(|one| one.state == InstanceState::Running) else {
            continue;
        };
        let unavailable = pools.entry(instance.pool.as_str()).or_default();
        unavailable.out_of_service += u32::from(!in_service(node));
        let cause = node.operation().map(|operation| operation.cause);
        unavailable.leaving += u32::from(
            cause == Some(navarch_fleet::Cause::ScaleDown) && !in_service(node) && !node.is_lost(),
        );
        // A node's operation is planned in a later log entry than its loss or its fault.
        let may_be_repaired =
            is_in_repair(fleet, node) || awaits_plan(fleet, node, LogTime::from_ms(now_ms));
        unavailable.to_be_replaced += u32::from(may_be_repaired);
    }
    let heartbeats = liveness.by_number();
    let late = heartbeats.iter().filter(|(_, one)| one.is_late(now_ms));
    let late = late
        .filter_map(|(number, _)| fleet.node(fleet.node_by_number(NodeNumber(*number))?.as_str()));
    for instance in late.filter(|node| in_service(node)).filter_map(|node| fleet.instance_of(node))
    {
        // The machine either returns or is declared lost, so the pool need not grow in its place.
        if instance.state == InstanceState::Running {
            let unavailable = pools.entry(instance.pool.as_str()).or_default();
            unavailable.out_of_service += 1;
            unavailable.to_be_replaced += 1;
        }
    }
    pools
}

/// Returns whether an operation will restore the node's capacity. The jobs on a lost node may delay
/// that for weeks.
fn is_in_repair(fleet: &FleetState, node: &Node) -> bool {
    use navarch_fleet::Cause::{Fault, Interruption, Operator, Unreachable};

    node.operation().is_some_and(|operation| match operation.cause {
        Unreachable => node.scheduler.as_ref().is_none_or(|one| one.waits_for.is_empty()),
        Interruption => fleet.offers(node, Step::Terminate),
        cause => matches!(cause, Fault | Operator),
    })
}

fn view(
    fleet: &FleetState,
    spec: &PoolSpec,
    pool: &Pool,
    found: ResolvedMetrics,
    unavailable: UnavailableCounts,
) -> PoolView {
    let counts = fleet.pool_counts(&spec.name);
    // Spares are subtracted because strategies compare the size with the target, which excludes
    // spares.
    let spares =
        fleet.wanted_spares(&spec.name, pool.target).min(counts.size().saturating_sub(pool.target));
    // A spare fills a vacancy within seconds, unless it is kept for its own NVLink domain.
    let activating = match spec.spares == 0 || spec.spares_per_nvlink_domain {
        true => 0,
        false => {
            let ready = u32::try_from(fleet.ready_spares(&spec.name).count()).unwrap_or(u32::MAX);
            ready.min(fleet.vacancies(pool))
        }
    };
    PoolView {
        target: pool.target,
        size: counts.size() - spares,
        healthy: counts.running.saturating_sub(unavailable.out_of_service) + activating,
        booting: counts.provisioning + counts.pending_registration,
        replacing: counts.terminating + counts.failed_with_machine + unavailable.to_be_replaced,
        limits: Limits { min: spec.min_nodes, max: spec.max_nodes },
        utilization: found.utilization,
        history: found.history,
        pending_jobs: found.pending_jobs,
        queue_depth: found.queue_depth,
        origins: found.origins,
        ..PoolView::default()
    }
}

/// Returns which of the metrics that strategies decide on have a value.
fn known_metrics(inputs: &DecisionInputs) -> [bool; 3] {
    let demand = inputs.demand.as_ref().and_then(|demand| demand.nodes);
    [inputs.utilization.is_some(), inputs.queue_depth.is_some(), demand.is_some()]
}

/// Returns since when a pool has been waiting to shrink, and to what size.
fn fall(inputs: &DecisionInputs) -> Option<(u64, u32)> {
    inputs
        .floor
        .as_ref()
        .filter(|floor| floor.low_since_ms > 0)
        .map(|floor| (floor.low_since_ms, floor.nodes))
}

/// Returns a proposal if the decision changes the target, its cause or the metrics that are missing,
/// or gives a new reason for missing data. Repeated decisions are not logged. The target is clamped
/// because a schedule window may exceed the pool's limits.
fn proposal(
    pool: &Pool,
    limits: Limits,
    decision: Decision,
    inputs: DecisionInputs,
) -> Option<SetPoolTarget> {
    let target = limits.clamp(decision.target);
    // A job may start on a machine that a launch group releases. The target must then rise at once,
    // also if the demand was computed just before the release ended, and still omits the group.
    let omits_group = pool.active_group().is_some_and(|group| target < group.nodes);
    let is_release = omits_group || (target < pool.target && pool.gang_limit().is_some());
    let starts_cooldown = decision.starts_cooldown() && !is_release;
    let mut reason = decision.reason;
    if target < decision.target {
        reason += &format!(", limited to the pool's maximum {target}");
    }
    truncate(&mut reason, MAX_REASON_BYTES);
    let last = pool.decision.as_ref().map_or("", |last| last.cause.as_str());
    let cause = decision.cause.as_str();
    let before = pool.decision.as_ref().and_then(|last| last.inputs.as_ref());
    let is_new = cause != last
        || before.is_some_and(|before| known_metrics(before) != known_metrics(&inputs))
        || (before.is_some_and(|before| fall(before) != fall(&inputs)) && *pool.reason != *reason)
        || (decision.cause == Cause::NoData && *pool.reason != *reason);
    (target != pool.target || is_new).then(|| SetPoolTarget {
        pool: pool.name.as_str().to_owned(),
        target,
        start_cooldown: starts_cooldown,
        reason,
        pool_revision: pool.revision.0,
        cause: cause.to_owned(),
        inputs: Some(inputs),
    })
}

#[async_trait]
impl Controller for Autoscaler {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        Duration::from_millis(fleet.settings().autoscale_interval_ms)
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::PoolCreated, EventKind::PoolChanged, EventKind::PoolDemandReported]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        let now = leader.store().now();
        let gathered = self.gather(&fleet, now.fleet.as_ms()).await;
        let steps =
            plan(&fleet, &gathered, &self.autoscalers, &self.schedulers, &mut self.serving, now);
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "autoscaler_test.rs"]
mod tests;
