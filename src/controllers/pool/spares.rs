use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{BreakerKey, EventKind, FleetState, LogTime, Node, Pool, PoolName};
use navarch_proto::fleet::{ActivateSpare, ReserveSpare, proposal::Kind};
use navarch_scaling::{nearest_spares, removal_order, spread_spares};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::{Liveness, interval_hint_ms},
};

use crate::{
    check::workload::Workload as _,
    periods::IDLE_PERIOD,
    scheduler::{
        schedulers::{SchedulerAnswer, Schedulers},
        workload::KnownWork,
    },
};

/// The controller that keeps a pool's in-service node count at its target, by activating spares and
/// turning surplus nodes into spares. It launches and terminates nothing, so neither disruption
/// budgets nor breakers block it, except as described at [`lender`].
pub(crate) struct Spares {
    liveness: Arc<Liveness>,
    schedulers: Schedulers,
}

impl Spares {
    pub(crate) fn new(liveness: Arc<Liveness>, schedulers: Schedulers) -> Self {
        Self { liveness, schedulers }
    }

    /// Returns at most one change to the pool's spares, because each change affects the other pools
    /// that share those spares.
    fn next_step(&self, fleet: &FleetState, name: &str, now_ms: u64) -> Option<Kind> {
        let pool = fleet.pool(name).filter(|_| !fleet.is_paused(name))?;
        if fleet.vacancies(pool) > 0 {
            let shared = || self.best_spare(fleet, lender(fleet, pool, now_ms)?, pool, now_ms);
            let node_id = self.best_spare(fleet, pool, pool, now_ms).or_else(shared)?;
            return Some(Kind::ActivateSpare(ActivateSpare { node_id, pool: name.to_owned() }));
        }
        if let Some(named) = fleet.ready_spares(name).find(|node| fleet.named_by(node).is_some()) {
            let node_id = named.id.to_string();
            return Some(Kind::ActivateSpare(ActivateSpare { node_id, pool: name.to_owned() }));
        }
        if fleet.spares_to_reserve(pool) == 0 {
            let node_id = fleet.misplaced_spare(pool)?.id.to_string();
            return Some(Kind::ActivateSpare(ActivateSpare { node_id, pool: name.to_owned() }));
        }
        if fleet.external_pool(name).is_some() {
            let node_id = self.idle_member(fleet, name, LogTime::from_ms(now_ms))?;
            return Some(Kind::ReserveSpare(ReserveSpare { node_id }));
        }
        let last_seen = |node: &Node| self.liveness.last_seen(fleet, node.number);
        let mut machines = removal_order(fleet, name, pool.target, last_seen);
        spread_spares(fleet, name, &mut machines);
        match self.schedulers.of(fleet, &pool.name, now_ms) {
            SchedulerAnswer::Fresh(view) => machines.sort_by_key(|one| view.occupation(fleet, one)),
            SchedulerAnswer::NoScheduler => {}
            SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_) => return None,
        }
        let mut nodes = machines.iter().filter_map(|one| fleet.node_of_instance(one.id.as_str()));
        let may_become_spare = fleet.may_become_spare(name);
        let node_id =
            nodes.find(|node| fleet.is_serving(node) && may_become_spare(node))?.id.to_string();
        Some(Kind::ReserveSpare(ReserveSpare { node_id }))
    }

    /// Returns an idle node of an external pool, from the network domain with the fewest spares.
    fn idle_member(&self, fleet: &FleetState, pool: &str, now: LogTime) -> Option<String> {
        let work = KnownWork(Arc::clone(&self.liveness), self.schedulers.clone());
        let may_become_spare = fleet.may_become_spare(pool);
        let covered: Vec<_> = fleet.ready_spares(pool).map(|one| one.nearest_domain()).collect();
        let idle = fleet.nodes_in_pool(pool).filter(|node| {
            fleet.is_serving(node) && may_become_spare(node) && work.is_idle(fleet, node, now)
        });
        let best = idle.min_by_key(|node| {
            covered.iter().filter(|domain| **domain == node.nearest_domain()).count()
        });
        best.map(|node| node.id.to_string())
    }

    /// Returns the spare that is nearest in the network to the failed nodes. Ties go to the latest
    /// heartbeat, because the other spares may have failed together with the node being replaced.
    fn best_spare(
        &self,
        fleet: &FleetState,
        owner: &Pool,
        pool: &Pool,
        now_ms: u64,
    ) -> Option<String> {
        let seen_ms = |node: &Node| self.liveness.last_seen_ms(fleet, node.number);
        let interval_ms = u64::from(interval_hint_ms(fleet.settings(), fleet.node_count()));
        let is_overdue =
            |node: &Node| seen_ms(node).max(node.registered_at.as_ms()) + 2 * interval_ms < now_ms;
        let spares = nearest_spares(fleet, owner, pool, is_overdue).into_iter();
        let best = spares.max_by_key(|node| seen_ms(node))?;
        Some(best.id.to_string())
    }
}

/// Returns the pool that lends `pool` a spare now. No machine is exchanged while the breaker of
/// `pool` is open, because that breaker would not protect the machine in the other pool.
pub(crate) fn lender<'a>(fleet: &'a FleetState, pool: &Pool, now_ms: u64) -> Option<&'a Arc<Pool>> {
    let (lender, exchanged) = fleet.shared_spare(pool)?;
    let breaker = fleet.breaker(&BreakerKey::pool(pool.name.as_str()));
    let is_open = breaker.is_some_and(|one| one.is_open(LogTime::from_ms(now_ms)));
    (exchanged.is_none() || !is_open).then_some(lender)
}

/// Returns the pools that are configured with spares, share spares, or still have some.
fn pools(fleet: &FleetState) -> BTreeSet<&str> {
    let specs = fleet.spec().map_or(&[][..], |spec| &spec.pools).iter();
    let configured = specs.filter(|spec| spec.spares > 0 || !spec.spares_from.is_empty());
    let spares = fleet.inactive_nodes().filter(|node| node.spare_since.is_some());
    let with_spares = spares.filter_map(|node| node.pool.as_ref().map(PoolName::as_str));
    configured.map(|spec| spec.name.as_str()).chain(with_spares).collect()
}

#[async_trait]
impl Controller for Spares {
    fn name(&self) -> &'static str {
        "spares"
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        IDLE_PERIOD
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[
            EventKind::NodeLost,
            EventKind::BreakerOpened,
            EventKind::NodeLocated,
            EventKind::NodeFound,
            EventKind::NodeHealthChanged,
            EventKind::NodeNotReady,
            EventKind::NodeReady,
            EventKind::NodeCordonedInScheduler,
            EventKind::NodeUncordonedInScheduler,
            EventKind::NodeDraining,
            EventKind::NodeDrainRefused,
            EventKind::InstanceFailed,
            EventKind::SpareReserved,
            EventKind::PoolChanged,
            EventKind::PoolScaled,
            EventKind::PoolDecided,
        ]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        for pool in pools(&fleet) {
            while let Some(step) = self.next_step(&leader.view().fleet, pool, leader.now_ms()) {
                let before = report.steps;
                if leader.apply_steps([step], &mut report).await.is_break() {
                    return report;
                }
                if report.steps == before {
                    break;
                }
            }
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::HealthStatus,
        fleet::{BreakerForce, BreakerScope, OverrideBreaker, PoolSpec},
    };

    use super::*;
    use crate::testing::{TestFleet, pool};

    #[tokio::test(flavor = "current_thread")]
    async fn machine_is_not_exchanged_for_a_shared_spare_while_its_pool_breaker_is_open() {
        let world = TestFleet::new(vec![
            PoolSpec { spares: 1, ..pool("a", 1, 2) },
            PoolSpec { spares_from: "a".to_owned(), ..pool("b", 1, 1) },
        ]);
        for (id, name) in [("i1", "a"), ("i2", "a"), ("i3", "b")] {
            world.running(id, name);
        }
        world.report("m-i3", HealthStatus::Healthy, HealthStatus::Unhealthy);
        let mut spares = Spares::new(Arc::clone(&world.liveness), Schedulers::default());
        for (force, expected) in [(BreakerForce::Open, "b"), (BreakerForce::Closed, "a")] {
            world.accept(Kind::OverrideBreaker(OverrideBreaker {
                scope: BreakerScope::Pool.into(),
                name: "b".to_owned(),
                force: force.into(),
                duration_ms: 60_000,
                reason: "a test".to_owned(),
                breaker_revision: 0,
            }));
            world.reconcile(&mut spares);
            assert_eq!(world.instance("i3").pool.as_str(), expected);
        }
    }
}
