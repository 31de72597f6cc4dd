use std::sync::Arc;

use navarch_proto::fleet::{ApplyFleetSpec, FleetSpec, PausePool};
use navarch_scaling::Autoscalers;
use navarch_store::leader::Controller;

use super::*;
use crate::{
    instance::{launch::provisioner::Provisioner, terminator::Terminator},
    operation::{controller::Operations, drain::drainer::Drainer},
    pool::{autoscaler::Autoscaler, scale_down::ScaleDown},
    testing::{TestFleet, pool, spec},
};

/// Returns a fleet in which pool `a` has two running instances and one booting, and pool `b` is
/// empty.
fn world() -> TestFleet {
    let world = TestFleet::with_spec(spec(vec![pool("a", 3, 9), pool("b", 0, 9)]));
    world.running("i1", "a");
    world.running("i2", "a");
    world.launched("i3", "a");
    world
}

fn without_a(force: bool) -> Kind {
    let spec = Some(FleetSpec { pools: vec![pool("b", 0, 9)], ..spec(Vec::new()) });
    Kind::ApplyFleetSpec(ApplyFleetSpec { spec, only_if_unset: false, force, ..Default::default() })
}

/// All controllers that can modify a pool, run one after another.
struct Loops {
    autoscaler: Autoscaler,
    provisioner: Provisioner,
    scale_down: ScaleDown,
    operations: Operations,
    drainer: Drainer,
    terminator: Terminator,
    retirement: Retirement,
}

impl Loops {
    fn new(world: &TestFleet) -> Self {
        Self {
            autoscaler: Autoscaler::new(
                Arc::clone(&world.metrics),
                Autoscalers::default(),
                Default::default(),
            ),
            provisioner: Provisioner::new(Arc::clone(&world.providers), Default::default()),
            scale_down: ScaleDown::new(Arc::clone(&world.liveness), Default::default()),
            operations: Operations { schedulers: world.schedulers(), ..world.operations() },
            drainer: world.drainer(),
            terminator: Terminator::new(Arc::clone(&world.providers), world.schedulers()),
            retirement: Retirement::default(),
        }
    }

    fn pass(&mut self, world: &TestFleet) {
        let loops: [&mut dyn Controller; 7] = [
            &mut self.autoscaler,
            &mut self.provisioner,
            &mut self.scale_down,
            &mut self.operations,
            &mut self.drainer,
            &mut self.terminator,
            &mut self.retirement,
        ];
        for controller in loops {
            let report = world.reconcile(controller);
            assert_eq!(report.failed, 0, "{}: {}", controller.name(), report.last_error);
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn removed_pool_is_deleted_after_its_last_machine_terminates() {
    let world = world();
    world.accept(without_a(true));
    assert_eq!(
        Retirement::default().plan(&world.fleet(), world.now_ms()),
        [],
        "the pool must stay while it has machines"
    );
    let mut loops = Loops::new(&world);
    for _ in 0..6 {
        loops.pass(&world);
        world.advance(1).await;
    }
    assert!(world.fleet().pool("a").is_none());
    let ends = world.states("a").into_iter().map(|(_, state)| state);
    assert_eq!(ends.collect::<Vec<_>>(), ["terminated"; 3]);
    assert_eq!(world.events("pool-re"), ["pool-retiring", "pool-removed"]);
    assert_eq!(world.events("node-drained").len(), 2, "running nodes must be drained first");
    assert_eq!(world.events("instance-requested").len(), 3, "nothing new may be launched");
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_resumes_pool_removal() {
    let mut world = world();
    let webhook = crate::testing::webhook();
    let mut spec = spec(vec![pool("b", 0, 9)]);
    spec.settings.get_or_insert_default().notifier = Some(webhook);
    let spec = Some(spec);
    world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec {
        spec,
        only_if_unset: false,
        force: true,
        ..Default::default()
    }));
    let mut loops = Loops::new(&world);
    for _ in 0..3 {
        loops.pass(&world);
        world.advance(1).await;
    }
    let (fleet, draining) = (world.fleet(), ["m-i1", "m-i2"]);
    assert_eq!(draining.map(|id| world.node(id).scheduling_state.to_string()), ["draining"; 2]);
    assert_eq!(fleet.pool_counts("a").occupancy(), 2, "the booting instance needs no drain");
    world.new_session();
    let mut loops = Loops::new(&world);
    world.advance(3_600).await;
    world.workloads.answer_statuses([true; 8].map(crate::testing::workloads::status));
    for _ in 0..6 {
        loops.pass(&world);
        world.advance(1).await;
    }
    assert!(world.fleet().pool("a").is_none());
    assert_eq!(world.fleet().machines_at("cloud"), 0);
}

#[tokio::test(flavor = "current_thread")]
async fn pool_removal_can_be_paused_and_cancelled() {
    let world = world();
    world.accept(without_a(true));
    let pause = |paused| {
        let pool = "a".to_owned();
        Kind::PausePool(PausePool { pool, paused, ..PausePool::default() })
    };
    world.accept(pause(true));
    let mut scale_down = ScaleDown::new(Arc::clone(&world.liveness), Default::default());
    assert_eq!(world.reconcile(&mut scale_down).steps, 0, "paused");
    world.accept(pause(false));
    world.reconcile(&mut scale_down);
    world.reconcile(&mut world.operations());
    let scheduling_state = |id: &str| world.node(id).scheduling_state.to_string();
    assert_eq!(["m-i1", "m-i2"].map(scheduling_state), ["draining"; 2]);
    let whole = spec(vec![pool("a", 0, 9), pool("b", 0, 9)]);
    let spec = Some(whole);
    world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec { spec, ..ApplyFleetSpec::default() }));
    world.reconcile(&mut scale_down);
    world.reconcile(&mut world.operations());
    assert_eq!(["m-i1", "m-i2"].map(scheduling_state), ["active"; 2]);
    assert_eq!(world.fleet().pool("a").unwrap().target, 2);
}

#[tokio::test(flavor = "current_thread")]
async fn provider_removed_from_config_is_deleted_a_grace_period_after_its_last_machine_is_gone() {
    let world = world();
    let mut spec = spec(Vec::new());
    spec.providers.retain(|provider| provider.name == "other");
    let spec = Some(spec);
    world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec {
        spec,
        only_if_unset: false,
        force: true,
        ..Default::default()
    }));
    assert!(world.fleet().provider_spec("cloud").unwrap().retiring);
    let mut loops = Loops::new(&world);
    for _ in 0..6 {
        loops.pass(&world);
        world.advance(1).await;
    }
    assert!(world.fleet().pool("a").is_none());
    assert!(world.fleet().provider_spec("cloud").is_some(), "a machine may turn up late");
    // A removed provider is kept for the minimum orphan age plus two orphan search intervals.
    world.advance(300 + 2 * 120).await;
    loops.pass(&world);
    assert!(world.fleet().provider_spec("cloud").is_none());
    assert_eq!(world.events("provider-").split_off(2), ["provider-retiring", "provider-removed"]);
}
