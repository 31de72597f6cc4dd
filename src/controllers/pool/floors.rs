//! Finds the size that a pool needs, whatever its strategy says.

use navarch_fleet::{FleetState, Node, Pool, needs_demand};
use navarch_proto::fleet::{PoolSpec, TargetFloor};
use navarch_scaling::{Cause, Decision, Needs, PoolView};
use navarch_util::counted;

use crate::scheduler::view::SchedulerView;

/// One decision about one pool.
pub(super) struct Subject<'a> {
    pub(super) fleet: &'a FleetState,
    pub(super) spec: &'a PoolSpec,
    pub(super) pool: &'a Pool,
    pub(super) view: &'a PoolView,
    /// What the strategy asks for, if no cooldown delays a scale-down.
    pub(super) wanted: &'a Decision,
}

fn floor(nodes: u32, reason: impl Into<String>) -> TargetFloor {
    TargetFloor { nodes, reason: reason.into(), low_since_ms: 0 }
}

impl Subject<'_> {
    /// Returns one machine for an empty pool that only its utilization could grow.
    pub(super) fn first_machine(&self) -> Option<TargetFloor> {
        let Self { spec, view, wanted, .. } = *self;
        let (strategy, needs) = (spec.autoscaling.as_ref()?, Needs::of(spec.autoscaling.as_ref()));
        let prometheus = spec.metrics.as_ref().and_then(|metrics| metrics.prometheus.as_ref());
        let has_query = prometheus.is_some_and(|one| !one.utilization_query.is_empty());
        let is_stuck = (view.target, wanted.target) == (0, 0)
            && wanted.limits.max > 0
            && needs.utilization
            && !(needs.queue_depth || needs_demand(strategy))
            && view.utilization.map_or(!has_query, |percent| percent > 0.0);
        is_stuck.then(|| floor(1, "the strategy needs a machine to follow the load"))
    }

    /// Returns the machines that the pool's Pods need, if the strategy asks for fewer. A rollout whose
    /// replicas have no room gets one more, unless a free machine has not helped.
    pub(super) fn for_pods(&self, scheduler: &SchedulerView) -> Option<TargetFloor> {
        let Self { fleet, spec, view, wanted, .. } = *self;
        let is_own = |node: &Node| node.pool.as_ref() == Some(&self.pool.name);
        let mut rolled = fleet
            .operations()
            .filter(|(node, one)| one.cause == navarch_fleet::Cause::Planned && is_own(node));
        if let Some(replica) = rolled.find_map(|(node, _)| scheduler.lacks_room(fleet, node)) {
            let mut machines = fleet.instances_in_pool(&spec.name).filter(|one| one.is_live());
            let may_grow = replica.doubt.is_none()
                && (view.size, view.booting) == (view.target, 0)
                && view.target < wanted.limits.max
                && !machines.any(|one| scheduler.availability(fleet, one).is_some());
            return Some(floor(
                view.target + u32::from(may_grow),
                format!("a rollout needs room for {}", replica.id),
            ));
        }
        let needed =
            (wanted.target < view.target).then(|| scheduler.vacancies(fleet, &spec.name).needed)?;
        (needed > wanted.target).then(|| {
            floor(needed.min(view.target), format!("its Pods need {}", counted(needed, "machine")))
        })
    }

    /// If the load allows a scale-down to `least`, returns since when it has, and the highest need since then.
    /// The last decision has both, so a new leader continues.
    pub(super) fn since_fall(
        &self,
        least: Option<&TargetFloor>,
        now_ms: u64,
    ) -> Option<TargetFloor> {
        let Self { pool, view, wanted, .. } = *self;
        let nodes = least.map_or(0, |floor| floor.nodes).max(wanted.target);
        // The machines of a launch group are released at once.
        if wanted.cause != Cause::Demand || view.target <= nodes || pool.gang_limit().is_some() {
            return None;
        }
        let last = pool
            .decision
            .as_ref()
            .filter(|last| last.cause == Cause::Cooldown.as_str() && last.target == view.target);
        let known = last
            .and_then(|last| last.inputs.as_ref()?.floor.as_ref())
            .filter(|floor| floor.low_since_ms > 0);
        let (nodes, low_since_ms) =
            known.map_or((nodes, now_ms), |known| (nodes.max(known.nodes), known.low_since_ms));
        Some(TargetFloor {
            low_since_ms,
            ..floor(nodes, "it has needed that many since its demand fell")
        })
    }
}
