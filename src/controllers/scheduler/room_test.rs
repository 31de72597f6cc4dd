//! Tests that the evictions which Navarch plans leave no replica without room. The pool has five nodes with two GPUs each.

use std::sync::Arc;

use navarch_proto::fleet::{
    Autoscaling, Demand, NodeShape, PoolSpec, Reactive, autoscaling::Strategy,
};
use navarch_scaling::Autoscalers;
use navarch_scheduler::{Owner, WaitingWork, Work};
use rstest::rstest;

use super::shared_nodes_test::{Cluster, NO_CALLS};
use crate::{
    pool::{autoscaler::Autoscaler, scale_down::ScaleDown},
    rollout::rollouts_test::request,
};

const GPU: &str = "nvidia.com/gpu";

fn replica(id: String, gpus: u32) -> Work {
    let needs = WaitingWork {
        count: 1,
        per_node: [(GPU.to_owned(), gpus.into())].into(),
        ..WaitingWork::default()
    };
    let owner = Some(Owner { kind: "ReplicaSet".to_owned(), ..Owner::default() });
    Work { id, gpus, owner, is_movable: true, successor: Some(Arc::new(needs)), ..Work::default() }
}

fn with(strategy: Strategy) -> impl FnOnce(&mut PoolSpec) {
    |pool| {
        (pool.autoscaling, pool.cooldown_ms) = (Some(Autoscaling { strategy: Some(strategy) }), 0)
    }
}

fn reactive() -> Strategy {
    Strategy::Reactive(Reactive { scale_up_at: 80.0, scale_down_at: 20.0 })
}

impl Cluster {
    /// Gives each node one replica with that many GPUs, or none for 0.
    async fn serving(sizes: [u32; 5], change: impl FnOnce(&mut PoolSpec)) -> Self {
        let mut cluster = Self::new(Vec::new(), &[], change).await;
        for (number, gpus) in (1..).zip(sizes) {
            cluster.place(&format!("n{number}"), gpus);
        }
        let (world, schedulers) = (&cluster.fleet.world, &cluster.fleet.schedulers);
        let scale_down = ScaleDown::new(Arc::clone(&world.liveness), schedulers.clone());
        let autoscaler =
            Autoscaler::new(Arc::clone(&world.metrics), Autoscalers::default(), schedulers.clone());
        cluster.calls_within(10, "").await;
        cluster.fleet.controllers[2] = Box::new(scale_down);
        cluster.fleet.controllers.push(Box::new(autoscaler));
        cluster
    }

    fn place(&self, name: &str, gpus: u32) {
        self.scheduler.change(name, |node| {
            node.shape =
                Some(NodeShape { resources: [(GPU.to_owned(), 2)].into(), ..NodeShape::default() });
            node.work.extend((gpus > 0).then(|| replica(format!("Pod {name}"), gpus)));
            node.used = [(GPU.to_owned(), node.used_gpus().into())].into();
        });
    }

    fn target(&self) -> u32 {
        self.fleet.world.fleet().pool("a").unwrap().target
    }
}

#[tokio::test(flavor = "current_thread")]
async fn strategy_keeps_the_machines_that_the_replicas_need() {
    let mut cluster = Cluster::serving([2, 2, 0, 2, 2], with(reactive())).await;
    cluster.fleet.utilization = 5.0;
    assert_eq!(cluster.calls_within(600, "evict").await, NO_CALLS);
    assert_eq!(cluster.target(), 4);
    let reason = cluster.fleet.world.fleet().pool("a").unwrap().reason.clone();
    assert!(reason.ends_with("because its Pods need 4 machines"), "{reason}");
}

#[tokio::test(flavor = "current_thread")]
async fn only_an_operator_removes_a_machine_whose_replica_has_no_room() {
    let mut cluster = Cluster::serving([2; 5], |_| ()).await;
    cluster.fleet.configure(|spec| spec.pools[0].max_nodes = 4);
    assert_eq!(cluster.calls_within(60, "evict").await, NO_CALLS);
    let held = cluster.fleet.world.fleet().pool("a").unwrap().scale_down_held.clone();
    assert!(held.starts_with("Pod n1 has no known room"), "{held}");
    cluster.fleet.scale(3);
    assert_eq!(cluster.calls_within(60, "evict").await.len(), 2);
}

#[rstest]
#[case::without_the_key(false, 5, 0)]
#[case::with_it(true, 4, 1)]
#[tokio::test(flavor = "current_thread")]
async fn consolidation_empties_one_machine_at_a_time(
    #[case] consolidates: bool,
    #[case] target: u32,
    #[case] evictions: usize,
) {
    let change = |pool: &mut PoolSpec| {
        with(Strategy::Demand(Demand::default()))(pool);
        pool.consolidates = consolidates;
    };
    let mut cluster = Cluster::serving([1, 1, 1, 1, 2], change).await;
    let summary =
        cluster.fleet.world.fleet().pool("a").unwrap().demand.clone().unwrap().summary.clone();
    assert!(summary.ends_with("2 machines, whose replicas fit on the others"), "{summary}");
    assert_eq!(cluster.calls_within(120, "evict").await.len(), evictions);
    assert_eq!(cluster.target(), target);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_waits_for_room_and_names_the_replica() {
    let mut cluster = Cluster::serving([2; 5], |_| ()).await;
    cluster.fleet.start(request("reboot", 1)).await.unwrap();
    assert_eq!(cluster.calls_within(120, "evict").await, NO_CALLS);
    assert!(cluster.waits().contains("Pod n1 has no room on another node"), "{}", cluster.waits());
    cluster.scheduler.change("n5", |node| node.work.clear());
    cluster.place("n5", 0);
    assert_eq!(cluster.calls_within(15, "evict").await, ["evict Pod n1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_in_a_pool_with_a_strategy_launches_one_machine_for_room() {
    let mut cluster = Cluster::serving([2; 5], with(reactive())).await;
    cluster.fleet.start(request("reboot", 1)).await.unwrap();
    assert_eq!(cluster.calls_within(300, "evict").await, NO_CALLS);
    assert_eq!(cluster.target(), 6);
}

#[tokio::test(flavor = "current_thread")]
async fn replica_whose_room_is_unknown_stays_and_gets_no_machine() {
    let mut cluster = Cluster::serving([1; 5], with(reactive())).await;
    cluster.scheduler.change("n1", |node| {
        (node.work[0].successor, node.work[0].doubt) = (None, Some("has a rule".to_owned()));
    });
    cluster.calls_within(10, "").await;
    cluster.fleet.start(request("reboot", 1)).await.unwrap();
    assert_eq!(cluster.calls_within(300, "evict").await, NO_CALLS);
    assert!(cluster.waits().contains("because it has a rule; to evict"), "{}", cluster.waits());
    assert_eq!(cluster.target(), 5);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_whose_replica_has_room_launches_no_machine() {
    let mut cluster = Cluster::serving([1; 5], with(reactive())).await;
    cluster.fleet.start(request("reboot", 1)).await.unwrap();
    assert_eq!(cluster.calls_within(60, "evict").await, ["evict Pod n1"]);
    assert_eq!(cluster.target(), 5);
}
