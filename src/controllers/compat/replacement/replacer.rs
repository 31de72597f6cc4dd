use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState, LogTime, Node};
use navarch_proto::fleet::proposal::Kind;
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use super::{
    candidate::{ReplacementCandidate, assess},
    planner::ReplacementPlanner,
    preflight, repairs,
};
use crate::{
    breaker::{breaker_check::BreakerCheck, missing_instances::MissingInstances},
    instance::launch::{launch_planner::LaunchPlanner, shortage},
    operation::drain::drain_backoff::DrainBackoff,
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    pool::spares::lender,
    provider::providers::Providers,
    scheduler::schedulers::Schedulers,
};

const NAME: &str = "replacer";

/// The controller that replaces lost and unhealthy machines in pools with `auto_replace`. If
/// `max_nodes` allows, it launches the replacement first, then drains and fails the old instance.
/// Otherwise it removes the old instance first, and the provisioner launches a new one.
pub(crate) struct Replacer {
    providers: Arc<Providers>,
    drain_backoff: DrainBackoff,
    liveness: Arc<Liveness>,
    missing_instances: MissingInstances,
    schedulers: Schedulers,
}

impl Replacer {
    pub(crate) fn new(providers: Arc<Providers>, liveness: Arc<Liveness>) -> Self {
        let (drain_backoff, missing_instances) =
            (DrainBackoff::default(), MissingInstances::default());
        Self {
            providers,
            drain_backoff,
            liveness,
            missing_instances,
            schedulers: Schedulers::default(),
        }
    }

    /// Makes the controller count instances that are absent from provider listings toward breakers.
    pub(crate) fn aware_of(self, missing_instances: MissingInstances) -> Self {
        Self { missing_instances, ..self }
    }

    /// Makes the controller act on a lost node only after its scheduler has been polled.
    pub(crate) fn with_schedulers(self, schedulers: Schedulers) -> Self {
        Self { schedulers, ..self }
    }

    pub(crate) fn plan(
        &self,
        fleet: &FleetState,
        now_ms: u64,
        new_id: impl FnMut() -> String,
    ) -> Vec<Kind> {
        if fleet.has_operations() {
            return Vec::new();
        }
        let now = LogTime::from_ms(now_ms);
        let planner = LaunchPlanner::new(fleet, &self.providers, now);
        let mut cases: BTreeMap<&str, Vec<ReplacementCandidate<'_>>> = BTreeMap::new();
        // All lost and unhealthy nodes are in the index of inactive nodes, so the controller does
        // not have to scan the whole fleet.
        for node in fleet.inactive_nodes() {
            if let Some(mut case) = assess(fleet, node, now_ms)
                && !fleet.is_observed(case.instance)
                && !case.is_held(&self.drain_backoff, now_ms)
            {
                if case.is_lost() {
                    case.protection = self.schedulers.protection(fleet, node, now_ms);
                }
                cases.entry(case.instance.pool.as_str()).or_default().push(case);
            }
        }
        let breaker_check =
            BreakerCheck::new(fleet, &self.liveness, &self.missing_instances, now_ms);
        let mut round = ReplacementPlanner {
            planner: &planner,
            breaker_check: &breaker_check,
            now_ms,
            new_id,
            steps: Vec::new(),
        };
        for spec in fleet.spec().map_or(&[][..], |spec| &spec.pools) {
            // A pool that uses another pool's spare first transfers its failed machine to that
            // pool, which then repairs or replaces the machine.
            if fleet.pool(&spec.name).is_some_and(|pool| lender(fleet, pool, now_ms).is_some()) {
                continue;
            }
            round.pool(spec, cases.remove(spec.name.as_str()).unwrap_or_default());
        }
        round.steps.extend(preflight::steps(fleet, now_ms));
        round.steps.extend(repairs::of_standalone_nodes(fleet, now_ms));
        // The delay after a refused drain applies even if the replacement is already running.
        round.steps.retain(|step| !self.drain_backoff.forbid(step, now_ms));
        round.steps
    }
}

#[async_trait]
impl Controller for Replacer {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        let needs_action = |node: &Arc<Node>| {
            !node.is_gone() && (node.health.latched || node.is_lost() || node.awaits_preflight)
        };
        // The controller runs often while any replacement is pending, so that it cancels the
        // replacement promptly if the node recovers.
        let replaces = fleet.pools().any(|pool| {
            fleet.pool_counts(pool.name.as_str()).being_replaced > 0
                || !pool.replacement_held.is_empty()
        });
        let waits = replaces || fleet.inactive_nodes().any(needs_action);
        if waits && !fleet.has_operations() { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[
            EventKind::NodeLost,
            EventKind::NodeHealthChanged,
            EventKind::NodeDrained,
            EventKind::CommandFinished,
            EventKind::CommandExpired,
            EventKind::NodeFound,
            EventKind::NodeUncordoned,
            EventKind::BreakerClosed,
            EventKind::BreakerOverridden,
            EventKind::BreakerReset,
            EventKind::InstanceTerminated,
            EventKind::InstanceRunning,
        ]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let clock = leader.store().clock();
        let new_id = || shortage::new_instance_id(clock.wall_ms(), self.providers.rng());
        let fleet = leader.view().fleet;
        self.drain_backoff.read(&fleet);
        let steps = self.plan(&fleet, leader.now_ms(), new_id);
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "replacer_test.rs"]
mod tests;
