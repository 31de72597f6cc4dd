use allocation_counter::measure;
use futures::FutureExt as _;
use navarch_notify::Observers;
use navarch_proto::fleet::PoolSpec;
use navarch_scaling::Autoscalers;

use crate::{
    ControllerParts, all,
    testing::{TestFleet, pool},
};

/// Returns the allocation count of one run of each controller over a fleet with `pools` idle pools.
fn allocations(pools: u32) -> Vec<(&'static str, u64)> {
    let idle = |number: u32| PoolSpec { min_nodes: 0, ..pool(&format!("p{number:04}"), 0, 5) };
    let world = TestFleet::new((0..pools).map(idle).collect());
    let parts = ControllerParts {
        liveness: world.liveness.clone(),
        providers: world.providers.clone(),
        metrics: world.metrics.clone(),
        autoscalers: Autoscalers::default(),
        notifiers: world.notifiers.clone(),
        observers: Observers::default(),
    };
    let mut controllers = all(&parts);
    // Warm-up runs keep the one-time work for new pools out of the allocation count.
    for controller in &mut controllers {
        for _ in 0..3 {
            world.reconcile(&mut **controller);
        }
    }
    let pass = |controller: &mut Box<dyn navarch_store::leader::Controller>| {
        let leader = world.leader(controller.name());
        let counted = measure(|| {
            let report = controller.reconcile(&leader).now_or_never();
            assert!(report.is_some_and(|report| report.failed == 0), "{}", controller.name());
        });
        (controller.name(), counted.count_total)
    };
    controllers.iter_mut().map(pass).collect()
}

#[tokio::test(flavor = "current_thread")]
async fn memory_allocations_of_controllers_do_not_grow_with_the_number_of_idle_pools() {
    // Both fleets exceed 64 pools, above which iterating over a map makes one extra allocation.
    assert_eq!(allocations(100), allocations(900));
}
