use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{Drain, FleetState, Instance, InstanceState, Node, Pool, SchedulingState};
use navarch_proto::fleet::{
    DrainNode, HoldScaleDown, PoolSpec, RefuseDrain, TerminateInstance, UncordonNode,
    proposal::Kind,
};
use navarch_scaling::{removal_order, surplus};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use crate::{
    notify::drain_backoff::DrainBackoff,
    periods::DRAIN_DEADLINE_MS,
    provisioning::shortage::as_noted,
    replacement::candidate::candidate,
    scheduling::{
        drain_reasons::{above_target, is_scale_down, removal},
        occupation::Occupation,
        schedulers::{SchedulerAnswer, Schedulers},
    },
};

const NAME: &str = "scale-down";

/// Gives back what a pool has too many of, which is all of it when the pool retires: drained first, terminated
/// afterwards. Of a pool with a scheduler the idle machines go first, and none while the scheduler is silent.
pub(crate) struct ScaleDown {
    liveness: Arc<Liveness>,
    schedulers: Schedulers,
    drain_backoff: DrainBackoff,
}

impl ScaleDown {
    pub(crate) fn new(liveness: Arc<Liveness>) -> Self {
        Self { liveness, schedulers: Schedulers::default(), drain_backoff: DrainBackoff::default() }
    }

    /// The same, which goes by what schedulers say.
    pub(crate) fn asking(self, schedulers: Schedulers) -> Self {
        Self { schedulers, ..self }
    }

    fn plan(&self, fleet: &FleetState, now_ms: u64) -> Vec<Kind> {
        let (mut steps, mut passed_over) = (Vec::new(), BTreeSet::new());
        for spec in fleet.spec().map_or(&[][..], |spec| &spec.pools) {
            let Some(pool) = fleet.pool(&spec.name).filter(|pool| !pool.paused) else { continue };
            let word = self.schedulers.of(fleet, &pool.name, now_ms);
            steps.extend(note(pool, &word));
            let surplus = surplus(fleet, &spec.name, pool.target);
            let view = match &word {
                SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_) => continue,
                _ if surplus == 0 => continue,
                SchedulerAnswer::NoScheduler => None,
                SchedulerAnswer::Said(view) => Some(&**view),
            };
            let last_seen = |node: &Node| self.liveness.last_seen(fleet, node.number);
            let mut candidates = removal_order(fleet, (&spec.name, pool.target), last_seen);
            let is_held = |one: &Instance| self.is_held(fleet, one, now_ms);
            let occupation =
                |one: &Instance| view.map_or(Occupation::Idle, |view| view.occupation(fleet, one));
            // An idle machine is waited for, rather than a busy one drained in its place.
            candidates.sort_by_cached_key(|one| (occupation(one), is_held(one)));
            let others = candidates.split_off(surplus.min(candidates.len()));
            for instance in candidates.into_iter().filter(|one| !is_held(one)) {
                let is_busy = occupation(instance) == Occupation::Busy;
                let step = step(fleet, instance, deadline_ms(spec, now_ms));
                // Work may have begun on it since its drain ended.
                let cuts_off = is_busy && matches!(step, Some(Kind::TerminateInstance(_)));
                steps.extend(step.filter(|_| !cuts_off));
            }
            if view.is_some() {
                passed_over.extend(others.into_iter().map(|one| one.id.as_str()));
            }
        }
        steps.extend(wanted_again(fleet, &passed_over, now_ms));
        steps
    }

    /// Whether the workload system would not have it drained a while ago: another one goes.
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

/// Notes that a silent scheduler keeps all machines of a pool, or that it answers again.
fn note(pool: &Pool, word: &SchedulerAnswer) -> Option<Kind> {
    let reason = match word {
        SchedulerAnswer::NotYet => return None,
        SchedulerAnswer::NoScheduler | SchedulerAnswer::Said(_) => "",
        SchedulerAnswer::Silent(why) => why,
    };
    let reason = as_noted(reason.to_owned());
    (*pool.scale_down_held != *reason).then(|| {
        let pool = pool.name.to_string();
        Kind::HoldScaleDown(HoldScaleDown { pool, reason })
    })
}

/// Work may run for weeks: only a limit that the operator chose ends it. The forced removal of a pool is a person's drain.
fn deadline_ms(spec: &PoolSpec, now_ms: u64) -> u64 {
    match spec.workload.as_ref().map_or(0, |workload| workload.drain_deadline_ms) {
        0 if spec.retiring => now_ms.saturating_add(DRAIN_DEADLINE_MS),
        0 => 0,
        limit_ms => now_ms.saturating_add(limit_ms),
    }
}

/// The next step towards giving an instance back; none while its drain goes on.
fn step(fleet: &FleetState, instance: &Instance, deadline_ms: u64) -> Option<Kind> {
    let pool = instance.pool.as_str();
    let reason = if fleet.is_retiring(pool) { removal(pool) } else { above_target(pool) };
    let terminate = |reason| {
        Kind::TerminateInstance(TerminateInstance {
            instance_id: instance.id.as_str().to_owned(),
            reason,
            instance_revision: instance.revision.0,
        })
    };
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

/// Ends drains that this controller began, where the pool wants the machine after all: its target has been
/// raised again, another machine has gone meanwhile, or one that is idle goes in its place. One that is to be replaced goes on.
fn wanted_again(fleet: &FleetState, passed_over: &BTreeSet<&str>, now_ms: u64) -> Vec<Kind> {
    let spared = |node: &Arc<Node>| {
        let SchedulingState::Draining(drain) = node.administrative else { return None };
        let instance = fleet.instance_of(node)?;
        let pool = fleet.pool(instance.pool.as_str())?;
        let stays =
            instance.state == InstanceState::Running && candidate(fleet, node, now_ms).is_none();
        let surplus = fleet.pool_counts(instance.pool.as_str()).size() > fleet.wanted_size(pool);
        let is_wanted = !surplus || passed_over.contains(instance.id.as_str());
        if is_scale_down(node) && stays && is_wanted { spare(node, drain) } else { None }
    };
    fleet.nodes_wanting_attention().filter_map(spared).collect()
}

/// Whoever was cordoned before is cordoned again; there a drain that has ended stays as it is. An unhealthy verdict stays: to
/// clear one is an operator's.
fn spare(node: &Node, drain: Drain) -> Option<Kind> {
    let reason = "the pool is at its target again".to_owned();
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

    fn wakes_on(&self) -> &'static [&'static str] {
        &[
            "pool-changed",
            "pool-retiring",
            "pool-scaled",
            "pool-decided",
            "pool-resumed",
            "node-drained",
            "instance-running",
            "instance-bought",
        ]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        self.drain_backoff.read(&fleet);
        let steps = self.plan(&fleet, leader.now_ms());
        let _ = leader.carry_out(steps, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "scale_down_test.rs"]
mod tests;
