use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{
    EventKind, FleetState, Instance, LogTime, Pool, SchedulingState, shell_command,
};
use navarch_proto::fleet::{HoldScaleDown, proposal::Kind};
use navarch_scaling::ScaleDownPlan;
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use super::removals::{self, Kept};
use crate::{
    operation::drain::drain_backoff::DrainBackoff,
    reasons::truncate_reason,
    scheduler::{
        occupation::Occupation,
        room::{Vacancies, shrinks_by_itself},
        schedulers::{SchedulerAnswer, Schedulers},
        view::SchedulerView,
    },
};

const NAME: &str = "scale-down";

/// The controller that drains and then terminates a pool's surplus instances, or all instances of a
/// retiring pool. Idle machines go first, and nothing is removed while the pool's scheduler is
/// unreachable.
pub(crate) struct ScaleDown {
    liveness: Arc<Liveness>,
    schedulers: Schedulers,
    drain_backoff: DrainBackoff,
}

/// Which of a pool's machines a scale-down removes, and which it keeps.
#[derive(Default)]
struct Choice<'a> {
    removed: Vec<&'a Instance>,
    kept: Kept<'a>,
    /// Why the pool cannot scale down to its target, or empty if it can.
    blocked: String,
}

impl ScaleDown {
    pub(crate) fn new(liveness: Arc<Liveness>, schedulers: Schedulers) -> Self {
        Self { liveness, schedulers, drain_backoff: DrainBackoff::default() }
    }

    fn plan(&self, fleet: &FleetState, now_ms: u64) -> Vec<Kind> {
        let (mut steps, mut kept) = (Vec::new(), Kept::new());
        for spec in fleet.spec().map_or(&[][..], |spec| &spec.pools) {
            let Some(pool) = fleet.pool(&spec.name).filter(|_| !fleet.is_paused(&spec.name)) else {
                continue;
            };
            let answer = self.schedulers.of(fleet, &pool.name, now_ms);
            let view = match &answer {
                SchedulerAnswer::NotYet => continue,
                SchedulerAnswer::Silent(_) if spec.external.is_some() => continue,
                SchedulerAnswer::Silent(why) => {
                    steps.extend(note(pool, why.clone()));
                    continue;
                }
                SchedulerAnswer::NoScheduler => None,
                SchedulerAnswer::Fresh(view) => Some(&**view),
            };
            let choice = self.choose(fleet, pool, view, now_ms);
            steps.extend(note(pool, choice.blocked));
            let begin = |one: &&Instance| removals::begin(fleet, one, LogTime::from_ms(now_ms));
            steps.extend(choice.removed.iter().filter_map(begin));
            kept.extend(choice.kept);
        }
        steps.extend(removals::cancel_needless(fleet, &kept));
        steps
    }

    /// Chooses the machines that bring a pool down to its target.
    fn choose<'a>(
        &self,
        fleet: &'a FleetState,
        pool: &Pool,
        view: Option<&SchedulerView>,
        now_ms: u64,
    ) -> Choice<'a> {
        let plan = ScaleDownPlan::of(fleet, &self.liveness, pool, LogTime::from_ms(now_ms));
        let (mut choice, mut candidates) = (Choice::default(), Vec::new());
        if plan.awaited.is_some() {
            return choice;
        }
        let name = pool.name.as_str();
        let needs_room = plan.count > 0 && shrinks_by_itself(fleet, name);
        let vacancies =
            view.filter(|_| needs_room).map_or_default(|view| view.vacancies(fleet, name));
        for &one in &plan.candidates {
            // Removing a pool also removes the nodes that the scheduler protects from scale-down.
            let protector = view.filter(|_| !fleet.is_retiring(name));
            let protection = protector.and_then(|view| view.scale_down_protection(fleet, one));
            match protection.or_else(|| why_crowded(fleet, &vacancies, one)) {
                Some(why) => drop(choice.kept.insert(one.id.as_str(), why)),
                None => candidates.push(one),
            }
        }
        if candidates.len() < plan.count {
            choice.blocked = choice.kept.values().next().cloned().unwrap_or_default();
        }
        choice.blocked = plan.why_kept(fleet).unwrap_or(choice.blocked);
        let in_use =
            |one: &&'a Instance| (one.id.as_str(), "the machine's GPUs are in use".to_owned());
        choice.kept.extend(plan.serving.iter().map(in_use));
        let is_held = |one: &Instance| self.is_held(fleet, one, now_ms);
        // Machines that the cloud is taking are sorted first, and then idle ones. If an idle machine's
        // drain is being delayed after a refusal, the pool waits instead of draining a busy machine.
        candidates.sort_by_cached_key(|one| {
            let (occupation, node) =
                (occupation(fleet, view, &plan, one), fleet.node_of_instance(one.id.as_str()));
            let has_to_wait = node.is_none_or(|node| !vacancies.movable.contains(node.id.as_str()));
            (
                plan.precedence(one, occupation >= Occupation::Busy),
                occupation,
                has_to_wait,
                is_held(one),
            )
        });
        for one in candidates.split_off(plan.count.min(candidates.len())) {
            choice.kept.insert(one.id.as_str(), "the scale-down chose another machine".to_owned());
        }
        // A machine without a node cannot be drained, so it stays while it may have work.
        for one in candidates.into_iter().filter(|one| !is_held(one)) {
            if fleet.node_of_instance(one.id.as_str()).is_none()
                && let Some(why) = self.schedulers.work_without_agent(fleet, one, now_ms)
            {
                choice.blocked = format!("instance {} has no agent to drain it: {why}", one.id);
            } else {
                choice.removed.push(one);
            }
        }
        choice
    }

    /// Returns whether the workload system recently refused to drain the instance's node, so that
    /// another instance is preferred.
    fn is_held(&self, fleet: &FleetState, instance: &Instance, now_ms: u64) -> bool {
        let node = fleet.node_of_instance(instance.id.as_str());
        node.is_some_and(|node| match node.scheduling_state {
            SchedulingState::Active | SchedulingState::Cordoned => {
                self.drain_backoff.hold(node.id.as_str(), now_ms)
            }
            SchedulingState::Draining(_) | SchedulingState::Terminated => false,
        })
    }
}

fn occupation(
    fleet: &FleetState,
    view: Option<&SchedulerView>,
    plan: &ScaleDownPlan<'_>,
    one: &Instance,
) -> Occupation {
    let by_scheduler = view.map_or(Occupation::Idle, |view| view.occupation(fleet, one));
    // A machine that an operator drained or cordoned before `pool scale` keeps its place in the dry run.
    let node = fleet.node_of_instance(one.id.as_str());
    let by_scheduler = match node.filter(|_| by_scheduler == Occupation::CordonedByOthers) {
        Some(node) if matches!(node.scheduling_state, SchedulingState::Draining(_)) => {
            Occupation::NotReady
        }
        Some(node) if node.operator_hold().is_some() => Occupation::Idle,
        _ => by_scheduler,
    };
    match plan.has_active_processes(one) {
        Some(true) => by_scheduler.max(Occupation::Busy),
        Some(false) => by_scheduler.max(Occupation::Serving),
        None => by_scheduler,
    }
}

/// Names the Pod for which a machine has to stay, and the way forward.
fn why_crowded(fleet: &FleetState, vacancies: &Vacancies<'_>, one: &Instance) -> Option<String> {
    let node = fleet.node_of_instance(one.id.as_str())?;
    let (pod, id) = (vacancies.crowded.get(node.id.as_str())?, &node.id);
    let terminate = shell_command("instance terminate", one.id.as_str());
    Some(format!(
        "{pod} has no known room but on node {id}; lower the number of replicas, or run `{terminate}`"
    ))
}

/// Returns the proposal that records why the pool cannot scale down. An empty reason clears it.
fn note(pool: &Pool, reason: String) -> Option<Kind> {
    let reason = truncate_reason(reason);
    (*pool.scale_down_held != *reason).then(|| {
        let pool = pool.name.to_string();
        Kind::HoldScaleDown(HoldScaleDown { pool, reason })
    })
}

#[async_trait]
impl Controller for ScaleDown {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        Duration::from_secs(5)
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[
            EventKind::PoolChanged,
            EventKind::PoolRetiring,
            EventKind::PoolScaled,
            EventKind::PoolDecided,
            EventKind::PoolResumed,
            EventKind::NodeDrained,
            EventKind::InstanceRunning,
            EventKind::InstanceBought,
        ]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        self.drain_backoff.read(&fleet);
        let steps = self.plan(&fleet, leader.now_ms());
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "scale_down_test.rs"]
mod tests;
