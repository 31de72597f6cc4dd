use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{
    Cause, Condition, ConditionClass, Drain, EventKind, FleetState, IDLE_AFTER_SECONDS, Instance,
    InstanceState, LogTime, Node, Pool, SchedulingState,
};
use navarch_proto::fleet::{
    DrainNode, HoldScaleDown, PoolSpec, RefuseDrain, UncordonNode, proposal::Kind,
};
use navarch_scaling::ScaleDownPlan;
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use super::removals::{self, Kept};
use crate::{
    notify::drain_backoff::DrainBackoff,
    periods::DRAIN_DEADLINE_MS,
    provisioning::shortage::truncate_reason,
    replacement::candidate::candidate,
    scheduling::{
        drain_reasons::is_scale_down,
        occupation::Occupation,
        schedulers::{SchedulerAnswer, SchedulerView, Schedulers},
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
    /// Why the scheduler keeps the pool from scaling down to its target, or empty if it does not.
    blocked: String,
}

impl ScaleDown {
    pub(crate) fn new(liveness: Arc<Liveness>) -> Self {
        Self { liveness, schedulers: Schedulers::default(), drain_backoff: DrainBackoff::default() }
    }

    /// Makes the controller choose machines by the work that schedulers report.
    pub(crate) fn with_schedulers(self, schedulers: Schedulers) -> Self {
        Self { schedulers, ..self }
    }

    fn plan(&self, fleet: &FleetState, now_ms: u64) -> Vec<Kind> {
        let (mut steps, mut kept) = (Vec::new(), Kept::new());
        for spec in fleet.spec().map_or(&[][..], |spec| &spec.pools) {
            let Some(pool) = fleet.pool(&spec.name).filter(|pool| !pool.paused) else { continue };
            let answer = self.schedulers.of(fleet, &pool.name, now_ms);
            let view = match &answer {
                SchedulerAnswer::NotYet => continue,
                SchedulerAnswer::Silent(why) => {
                    steps.extend(note(pool, why.clone()));
                    continue;
                }
                SchedulerAnswer::NoScheduler => None,
                SchedulerAnswer::Fresh(view) => Some(&**view),
            };
            let choice = self.choose(fleet, pool, view, now_ms);
            steps.extend(note(pool, choice.blocked));
            for instance in choice.removed {
                if fleet.has_operations() {
                    steps.extend(removals::begin(fleet, instance, LogTime::from_ms(now_ms)));
                    continue;
                }
                let is_busy =
                    view.is_some_and(|view| view.occupation(fleet, instance) == Occupation::Busy);
                let step = step(fleet, instance, deadline_ms(spec, now_ms));
                // A busy machine is not terminated, because work may have started on it after its
                // drain finished.
                let cuts_off = is_busy && matches!(step, Some(Kind::TerminateInstance(_)));
                steps.extend(step.filter(|_| !cuts_off && !fleet.is_observed(instance)));
            }
            if view.is_some() || fleet.has_operations() {
                kept.extend(choice.kept);
            }
        }
        steps.extend(match fleet.has_operations() {
            true => removals::cancel_needless(fleet, &kept),
            false => cancel_needless_drains(fleet, &kept, now_ms),
        });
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
        for &one in &plan.candidates {
            // Removing a pool also removes the nodes that the scheduler protects from scale-down.
            let protector = view.filter(|_| !fleet.is_retiring(pool.name.as_str()));
            match protector.and_then(|view| view.scale_down_protection(fleet, one)) {
                Some(why) => drop(choice.kept.insert(one.id.as_str(), why)),
                None => candidates.push(one),
            }
        }
        if candidates.len() < plan.count {
            choice.blocked = choice.kept.values().next().cloned().unwrap_or_default();
        }
        let is_held = |one: &Instance| self.is_held(fleet, one, now_ms);
        let occupation = |one: &Instance| {
            let by_scheduler = view.map_or(Occupation::Idle, |view| view.occupation(fleet, one));
            self.by_agent(fleet, one).map_or(by_scheduler, |other| other.max(by_scheduler))
        };
        // Machines that the cloud is taking are sorted first, and then idle ones. If an idle machine's
        // drain is being delayed after a refusal, the pool waits instead of draining a busy machine.
        candidates.sort_by_cached_key(|one| {
            let occupation = occupation(one);
            let is_there = occupation >= Occupation::Busy || !plan.may_be_gone(one);
            (!is_being_reclaimed(fleet, one), is_there, occupation, is_held(one))
        });
        for one in candidates.split_off(plan.count.min(candidates.len())) {
            choice.kept.insert(one.id.as_str(), "the scale-down chose another machine".to_owned());
        }
        // A machine without a node cannot be drained, so it stays while it may have work.
        let may_work = |one: &Instance| {
            fleet.node_of_instance(one.id.as_str()).is_none()
                && self.schedulers.work_without_agent(fleet, one, now_ms).is_some()
        };
        candidates.retain(|one| !is_held(one) && !may_work(one));
        Choice { removed: candidates, ..choice }
    }

    /// Returns how a machine is used, if its agent last reported GPU processes.
    fn by_agent(&self, fleet: &FleetState, instance: &Instance) -> Option<Occupation> {
        let node = fleet.node_of_instance(instance.id.as_str()).filter(|node| !node.is_lost())?;
        let (report, _) = self.liveness.witnesses().processes(node.number)?;
        let is_idle = report.idle_seconds >= IDLE_AFTER_SECONDS && !fleet.has_workload_system(node);
        (report.in_use && fleet.has_agent_witness(node)).then_some(if is_idle {
            Occupation::Serving
        } else {
            Occupation::Busy
        })
    }

    /// Returns whether the workload system recently refused to drain the instance's node, so that
    /// another instance is preferred.
    fn is_held(&self, fleet: &FleetState, instance: &Instance, now_ms: u64) -> bool {
        let node = fleet.node_of_instance(instance.id.as_str());
        node.is_some_and(|node| match node.administrative {
            SchedulingState::Active | SchedulingState::Cordoned => {
                self.drain_backoff.hold(node.id.as_str(), now_ms)
            }
            SchedulingState::Draining(_) | SchedulingState::Terminated => false,
        })
    }
}

/// Returns whether a machine is draining because its cloud is about to take it away.
fn is_being_reclaimed(fleet: &FleetState, instance: &Instance) -> bool {
    let is_final = |one: &Condition| one.class == ConditionClass::Interruption && !one.is_reboot;
    fleet.node_of_instance(instance.id.as_str()).is_some_and(|node| {
        node.operation().is_some_and(|one| one.cause == Cause::Interruption && one.drain.is_some())
            && node.conditions().iter().any(is_final)
    })
}

/// Returns the proposal that records why the pool cannot scale down. An empty reason clears it.
fn note(pool: &Pool, reason: String) -> Option<Kind> {
    let reason = truncate_reason(reason);
    (*pool.scale_down_held != *reason).then(|| {
        let pool = pool.name.to_string();
        Kind::HoldScaleDown(HoldScaleDown { pool, reason })
    })
}

/// Returns the deadline for a scale-down drain, or 0 for none. Work may run for weeks, so a
/// deadline applies only if it is configured or an operator has forced the pool's removal.
fn deadline_ms(spec: &PoolSpec, now_ms: u64) -> u64 {
    match spec.workload.as_ref().map_or(0, |workload| workload.drain_deadline_ms) {
        0 if spec.retiring => now_ms.saturating_add(DRAIN_DEADLINE_MS),
        0 => 0,
        limit_ms => now_ms.saturating_add(limit_ms),
    }
}

/// Returns the next step for removing an instance below feature level 2, or `None` while its node is
/// draining.
fn step(fleet: &FleetState, instance: &Instance, deadline_ms: u64) -> Option<Kind> {
    let reason = removals::reason(fleet, instance);
    let terminate = |reason| removals::terminate(instance, reason);
    let Some(node) = fleet.node_of_instance(instance.id.as_str()) else {
        return Some(terminate(reason));
    };
    match node.administrative {
        SchedulingState::Draining(Drain { drained: true, .. }) | SchedulingState::Terminated => {
            Some(terminate(reason))
        }
        SchedulingState::Draining(Drain { drained: false, .. }) => None,
        SchedulingState::Active | SchedulingState::Cordoned => Some(Kind::DrainNode(DrainNode {
            node_id: node.id.as_str().to_owned(),
            reason,
            deadline_ms,
            ..DrainNode::default()
        })),
    }
}

/// Cancels scale-down drains of instances that are needed again, because the target rose, another
/// instance is gone, or an idle instance is removed instead. Drains of instances that are due for
/// replacement continue.
fn cancel_needless_drains(fleet: &FleetState, kept: &Kept<'_>, now_ms: u64) -> Vec<Kind> {
    let spared = |node: &Arc<Node>| {
        let SchedulingState::Draining(drain) = node.administrative else { return None };
        let instance = fleet.instance_of(node)?;
        let stays =
            instance.state == InstanceState::Running && candidate(fleet, node, now_ms).is_none();
        let reason = removals::why_needless(fleet, instance, kept)?;
        if is_scale_down(node) && stays { spare(node, drain, reason) } else { None }
    };
    fleet.inactive_nodes().filter_map(spared).collect()
}

/// Returns the proposal that cancels a scale-down drain. An earlier cordon is restored, or the node
/// stays drained if its drain has finished. An unhealthy verdict is kept, because only an operator
/// may clear it.
fn spare(node: &Node, drain: Drain, reason: String) -> Option<Kind> {
    let node_id = node.id.as_str().to_owned();
    let node_revision = node.revision.0;
    match drain {
        Drain { drained: false, .. } => {
            Some(Kind::RefuseDrain(RefuseDrain { node_id, reason, node_revision }))
        }
        Drain { cordoned_before: false, .. } => {
            let keep_verdict = true;
            let uncordon =
                UncordonNode { node_id, reason, keep_verdict, ..UncordonNode::default() };
            Some(Kind::UncordonNode(uncordon))
        }
        Drain { .. } => None,
    }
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
