use navarch_fleet::{FleetState, LogTime};
use navarch_proto::fleet::PoolSpec;
use navarch_scaling::LaunchHold;

/// If the pool's cost budget is spent and blocks growth, returns how many replacement launches are
/// still allowed and the reason why other launches are on hold.
pub(crate) fn hold(fleet: &FleetState, spec: &PoolSpec, now: LogTime) -> Option<(u32, LaunchHold)> {
    let reason = LaunchHold::of_cost_budget(fleet, &spec.name, now)?;
    let pool = fleet.pool(&spec.name)?;
    let size = fleet.pool_counts(&spec.name).size();
    let lost = pool.grown_to.min(fleet.wanted_size(pool)).saturating_sub(size);
    // A pool that has spent its cost budget may replace lost machines but not grow. Launches beyond
    // `max_repurchases_per_hour` would count as growth, so they are not allowed.
    let left = fleet.relaunches_left(spec, now).max(spec.min_nodes.saturating_sub(size));
    Some((lost.min(left), reason))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use navarch_proto::fleet::{
        ApplyFleetSpec, Budget, FailInstance, FailureKind, ScalePool, proposal::Kind,
    };

    use crate::{
        instance::launch::provisioner::Provisioner,
        testing::{TestFleet, pool, spec},
    };

    #[tokio::test(flavor = "current_thread")]
    async fn exhausted_cost_budget_allows_only_replacement_launches() {
        let world = TestFleet::with_spec(spec(vec![pool("a", 0, 10)]));
        let scale = |target| {
            let scale = ScalePool { pool: "a".to_owned(), target, ..ScalePool::default() };
            world.accept(Kind::ScalePool(scale));
        };
        scale(3);
        for id in ["i1", "i2", "i3"] {
            world.running(id, "a");
        }
        let budget = Budget { dollars_a_month: 10.0, at_percent: Vec::new(), hold: true };
        let mut thrifty = pool("a", 0, 10);
        thrifty.budget = Some(budget);
        let spec = Some(spec(vec![thrifty]));
        let apply = ApplyFleetSpec { spec, ..ApplyFleetSpec::default() };
        world.accept(Kind::ApplyFleetSpec(apply));
        world.advance(2 * 3_600).await;
        scale(6);
        let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
        let mut size = || {
            (0..4).for_each(|_| drop(world.reconcile(&mut provisioner)));
            world.fleet().pool_counts("a").size()
        };
        assert_eq!(size(), 3, "the pool must not grow");
        assert!(world.fleet().pool("a").unwrap().held_reason.contains("budget"));
        world.accept(Kind::FailInstance(FailInstance {
            instance_id: "i1".to_owned(),
            kind: FailureKind::Vanished.into(),
            ..FailInstance::default()
        }));
        assert_eq!(size(), 3, "only the lost instance must be replaced");
    }
}
