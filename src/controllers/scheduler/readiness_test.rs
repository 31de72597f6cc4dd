//! Tests of nodes that the scheduler cannot use, and of what a pool learns from its scheduler.

use std::{collections::BTreeSet, sync::Arc};

use navarch_proto::api::{GpuInfo, RegisterNodeRequest};
use navarch_proto::fleet::{
    ApplyFleetSpec, Autoscaling, CordonNode, Demand, FailureKind, NodeShape, NotifierSpec,
    PoolSpec, RegisterNode, RetryPool, ScalePool, SlurmSpec, Workload, autoscaling::Strategy,
    proposal::Kind,
};
use navarch_scaling::Autoscalers;
use navarch_store::leader::Controller;

use super::{scheduler_nodes::SchedulerNodes, schedulers::Schedulers};
use crate::{
    breaker::missing_instances::MissingInstances,
    operation::controller::Operations,
    pool::{autoscaler::Autoscaler, spares::Spares},
    testing::{TestFleet, pool, scheduler::ScriptedScheduler, spec},
};

const TIMEOUT: u64 = 600;

struct Fixture {
    fleet: TestFleet,
    slurm: Arc<ScriptedScheduler>,
    controllers: Vec<Box<dyn Controller>>,
}

impl Fixture {
    /// Creates a pool whose machine `i1` has registered, and has not joined Slurm.
    fn new(change: impl FnOnce(&mut PoolSpec)) -> Self {
        let mut pool = PoolSpec { cooldown_ms: 0, auto_replace: false, ..pool("a", 0, 9) };
        pool.autoscaling =
            Some(Autoscaling { strategy: Some(Strategy::Demand(Demand::default())) });
        pool.workload = Some(Workload { partition: "a".to_owned(), ..Workload::default() });
        change(&mut pool);
        let mut whole = spec(vec![pool]);
        let settings = whole.settings.get_or_insert_default();
        let slurm =
            Some(SlurmSpec { url: "http://slurm.example".to_owned(), ..Default::default() });
        settings.notifier =
            Some(NotifierSpec { r#type: "slurm".to_owned(), slurm, ..Default::default() });
        settings.registration_timeout_ms = TIMEOUT * 500;
        let fleet = TestFleet::with_spec(whole);
        fleet.accept(Kind::ScalePool(ScalePool {
            pool: "a".to_owned(),
            target: 1,
            ..Default::default()
        }));
        fleet.launched("i1", "a");
        let request = Some(RegisterNodeRequest {
            node_id: "m-i1".to_owned(),
            provider: "cloud".to_owned(),
            gpus: vec![GpuInfo { uuid: "GPU-1".to_owned(), ..GpuInfo::default() }],
            ..RegisterNodeRequest::default()
        });
        fleet.accept(Kind::RegisterNode(RegisterNode { request, ..RegisterNode::default() }));
        let mut fixture = Self { fleet, slurm: Arc::default(), controllers: Vec::new() };
        fixture.change_leader();
        fixture
    }

    /// Simulates a leader change by replacing the controllers, which discards their in-memory
    /// state.
    fn change_leader(&mut self) {
        let (fleet, schedulers) = (&self.fleet, Schedulers::default());
        let autoscaler =
            Autoscaler::new(Arc::clone(&fleet.metrics), Autoscalers::default(), schedulers.clone());
        self.controllers = vec![
            Box::new(SchedulerNodes::new(Arc::new(self.slurm.notifiers()), schedulers.clone())),
            Box::new(autoscaler),
            Box::new(Operations {
                providers: Arc::clone(&fleet.providers),
                liveness: Arc::clone(&fleet.liveness),
                missing_instances: MissingInstances::default(),
                schedulers,
            }),
        ];
    }

    async fn run(&mut self, seconds: u64) {
        for _ in 0..seconds / 10 {
            self.fleet.advance(10).await;
            self.fleet.heartbeat("m-i1", 0.0);
            self.controllers.iter_mut().for_each(|one| drop(self.fleet.reconcile(&mut **one)));
        }
    }

    fn pool(&self) -> Arc<navarch_fleet::Pool> {
        Arc::clone(self.fleet.fleet().pool("a").unwrap())
    }

    fn failure(&self) -> (FailureKind, String) {
        let instance = self.fleet.instance("i1");
        (instance.failure, instance.status_message.to_string())
    }

    fn reject(&self, reason: Option<&str>) {
        self.slurm.change("n1", |node| {
            node.not_ready = reason.map(str::to_owned);
            node.cordoned_by_others = reason.map(str::to_owned);
            node.is_cordoned_automatically = reason.is_some();
        });
    }
}

#[tokio::test(flavor = "current_thread")]
async fn machine_that_does_not_join_the_workload_scheduler_in_time_counts_as_a_failed_launch() {
    for (gpus, reason) in
        [(None, "Slurm has no node that matches the machine"), (Some(0), "Slurm offers 0 of the")]
    {
        let mut world = Fixture::new(|_| {});
        if gpus.is_some() {
            world.slurm.join("n1", "i1");
            world.slurm.change("n1", |node| node.gpus = gpus);
        }
        world.slurm.wait(1);
        world.run(TIMEOUT - 10).await;
        assert_eq!((world.failure().0, world.pool().target), (FailureKind::Unspecified, 1));
        world.run(100).await;
        let (kind, message) = world.failure();
        assert!(kind == FailureKind::NotJoined && message.starts_with(reason), "{message}");
        assert_eq!(
            (world.pool().failed_launches(), world.fleet.fleet().quarantined_gpus().count()),
            (1, 0)
        );
    }
}

#[tokio::test(flavor = "current_thread")]
async fn only_a_key_that_places_a_pool_in_its_scheduler_turns_the_join_timeout_on() {
    let none = Workload::default;
    for (workload, expected) in [
        (Workload { drain_deadline_ms: 60_000, ..none() }, FailureKind::Unspecified),
        (Workload { ignores_gpu_processes: true, ..none() }, FailureKind::Unspecified),
        (Workload { partition: "a".to_owned(), ..none() }, FailureKind::NotJoined),
        (Workload { join_timeout_ms: TIMEOUT * 1_000, ..none() }, FailureKind::NotJoined),
    ] {
        let own = Some(workload.clone());
        let mut world = Fixture::new(|pool| (pool.autoscaling, pool.workload) = (None, own));
        world.run(2 * TIMEOUT).await;
        assert_eq!(world.failure().0, expected, "{workload:?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn new_node_that_slurm_rejects_fails_at_once_and_does_not_grow_the_pool() {
    let mut world = Fixture::new(|_| {});
    world.slurm.join("n1", "i1");
    world.slurm.wait(1);
    world.reject(Some("Low RealMemory"));
    world.run(50).await;
    assert_eq!(
        world.failure(),
        (FailureKind::NotJoined, "Slurm cannot use node n1: Low RealMemory".to_owned())
    );
    assert_eq!(world.pool().target, 1);
}

#[tokio::test(flavor = "current_thread")]
async fn machine_missing_from_the_scheduler_is_kept_unless_it_certainly_failed_to_join() {
    let mut world = Fixture::new(|_| {});
    world.slurm.join("other", "unknown");
    world.slurm.run("other", &["job 1"]);
    world.run(2 * TIMEOUT).await;
    assert_eq!(world.failure().0, FailureKind::Unspecified, "the busy node may be the machine");
    let reason =
        world.fleet.node("m-i1").scheduler.clone().unwrap().not_ready.clone().unwrap().reason;
    assert!(reason.ends_with("unless it is the busy node other"), "{reason}");
    world.slurm.join("web", "unknown");
    world.slurm.run("web", &["job 2"]);
    world
        .slurm
        .change("web", |node| (node.gpus, node.partitions) = (Some(0), vec!["web".to_owned()]));
    world.slurm.change("other", |node| node.joined_ms = Some(1));
    world.run(100).await;
    assert_eq!(
        world.failure().0,
        FailureKind::NotJoined,
        "one busy node is older, and the other has no GPUs"
    );
    assert_eq!(world.fleet.events("node-ready"), [""; 0]);

    let mut world = Fixture::new(|pool| (pool.autoscaling, pool.workload) = (None, None));
    world.run(2 * TIMEOUT).await;
    assert_eq!(world.failure().0, FailureKind::Unspecified);

    let mut world = Fixture::new(|_| {});
    world.slurm.silence(true);
    world.run(2 * TIMEOUT).await;
    world.slurm.silence(false);
    world.run(200).await;
    assert_eq!(world.failure().0, FailureKind::Unspecified, "Slurm has only just returned");
}

#[tokio::test(flavor = "current_thread")]
async fn cordoned_machine_that_never_joined_the_scheduler_is_kept_and_pool_target_rises() {
    let mut world = Fixture::new(|_| {});
    world.slurm.wait(1);
    world.fleet.accept(Kind::CordonNode(CordonNode {
        node_id: "m-i1".to_owned(),
        ..CordonNode::default()
    }));
    world.run(2 * TIMEOUT).await;
    assert_eq!((world.failure().0, world.pool().target), (FailureKind::Unspecified, 2));
}

#[tokio::test(flavor = "current_thread")]
async fn previously_working_node_that_slurm_drains_is_marked_faulty_once_it_is_idle() {
    let mut world = Fixture::new(|_| {});
    world.slurm.join("n1", "i1");
    world.slurm.run("n1", &["job 1"]);
    world.run(2 * TIMEOUT).await;
    world.reject(Some("Kill task failed"));
    world.run(2 * TIMEOUT).await;
    let faults = |world: &Fixture| world.fleet.node("m-i1").faults().count();
    assert_eq!((faults(&world), world.pool().target), (0, 1));
    world.slurm.run("n1", &[]);
    world.slurm.wait(1);
    world.run(320).await;
    assert_eq!((faults(&world), world.pool().target), (1, 2));
    world.slurm.wait(0);
    world.run(20).await;
    assert_eq!(world.pool().target, 0, "the machine is not held");
    world.reject(None);
    world.run(20).await;
    assert_eq!(
        (faults(&world), world.fleet.node("m-i1").scheduling_state.to_string()),
        (0, "active".to_owned())
    );
}

#[tokio::test(flavor = "current_thread")]
async fn fault_from_a_scheduler_is_cleared_when_the_scheduler_is_no_longer_configured() {
    let mut world = Fixture::new(|pool| (pool.autoscaling, pool.min_nodes) = (None, 1));
    world.slurm.join("n1", "i1");
    world.run(2 * TIMEOUT).await;
    world.reject(Some("Kill task failed"));
    world.run(2 * TIMEOUT).await;
    assert_eq!(world.fleet.node("m-i1").faults().count(), 1);
    let spec = Some(spec(vec![pool("a", 1, 9)]));
    world.fleet.accept(Kind::ApplyFleetSpec(ApplyFleetSpec { spec, ..Default::default() }));
    world.run(TIMEOUT).await;
    let node = world.fleet.node("m-i1");
    assert_eq!((node.faults().count(), node.operation()), (0, None));
    assert!(world.fleet.instance("i1").is_live());
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_does_not_start_on_an_idle_node_causes_no_scale_up_until_an_operator_retries() {
    let mut world = Fixture::new(|_| {});
    world.slurm.join("n1", "i1");
    world.slurm.wait(1);
    world.run(80).await;
    assert_eq!(world.pool().target, 1);
    world.run(40).await;
    let expected = "job 9 is waiting for an unknown requirement (it stayed pending despite idle nodes); the scheduler's reason: Resources";
    assert_eq!(world.pool().target, 0);
    assert_eq!(world.pool().demand.as_ref().unwrap().not_counted, [expected]);
    world.fleet.accept(Kind::RetryPool(RetryPool { pool: "a".to_owned(), ..RetryPool::default() }));
    world.run(10).await;
    assert_eq!(world.pool().target, 1);
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_reuses_node_resources_learned_from_the_scheduler_without_a_raft_write() {
    let mut world = Fixture::new(|_| {});
    world.slurm.join("n1", "i1");
    let shape = NodeShape { resources: [("cpu".to_owned(), 8_000)].into(), ..NodeShape::default() };
    world.slurm.change("n1", |node| node.shape = Some(shape.clone()));
    world.run(TIMEOUT).await;
    world.slurm.change("n1", |node| node.shape = None);
    let before = world.pool();
    world.change_leader();
    world.run(60).await;
    assert!(Arc::ptr_eq(&before, &world.pool()));
    let shapes = Vec::from_iter(before.shapes.as_ref().unwrap().by_location.values().cloned());
    assert_eq!(shapes, [NodeShape { is_complete: true, ..shape }]);
}

#[tokio::test(flavor = "current_thread")]
async fn node_in_a_maintenance_reservation_is_kept_even_if_slurm_rejects_it() {
    let mut world = Fixture::new(|_| {});
    world.slurm.join("n1", "i1");
    world.slurm.change("n1", |node| node.maintenance = Some("a reservation".to_owned()));
    world.reject(Some("Low RealMemory"));
    world.run(2 * TIMEOUT).await;
    assert!(world.fleet.node("m-i1").maintenance_since().is_some());
    assert_eq!(world.failure().0, FailureKind::Unspecified);
    world.slurm.change("n1", |node| node.maintenance = None);
    world.run(20).await;
    assert_eq!(world.fleet.node("m-i1").maintenance_since(), None);
}

#[tokio::test(flavor = "current_thread")]
async fn machine_that_joins_cordoned_becomes_the_spare_without_ever_accepting_jobs() {
    // The passes before which the two machines join.
    for joins in [[0, 0], [0, 1], [1, 0], [0, 3], [3, 0]] {
        let world = Fixture::new(|pool| (pool.autoscaling, pool.spares) = (None, 1));
        let (fleet, slurm, schedulers) = (&world.fleet, &world.slurm, Schedulers::default());
        let mut nodes = SchedulerNodes::new(Arc::new(slurm.notifiers()), schedulers.clone());
        let mut spares = Spares::new(Arc::clone(&fleet.liveness), schedulers);
        fleet.running("i2", "a");
        let mut released = BTreeSet::new();
        for pass in 0..8 {
            fleet.advance(10).await;
            for (id, join) in ["i1", "i2"].into_iter().zip(joins) {
                fleet.heartbeat(&format!("m-{id}"), 0.0);
                if pass == join {
                    slurm.join(id, id);
                    slurm.change(id, |node| node.cordoned_by_us = Some("joining".to_owned()));
                } else if pass > join {
                    slurm.change(id, |node| {
                        released.extend(node.cordoned_by_us.is_none().then_some(id))
                    });
                }
            }
            fleet.reconcile(&mut nodes);
            fleet.reconcile(&mut spares);
        }
        assert_eq!(released.len(), 1, "{joins:?}: {released:?}");
        let other = if released.contains("i1") { "m-i2" } else { "m-i1" };
        assert!(fleet.node(other).is_ready_spare(), "{joins:?}");
    }
}
