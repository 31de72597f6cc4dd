//! Tests of nodes that are healthy according to their agent, but of no use to their scheduler.

use std::sync::Arc;

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::{NodeStatus, StartRolloutRequest},
    fleet::{
        CreateOperation, NotifierSpec, PoolSpec, RecordTermination, SlurmSpec, TerminateInstance,
        Workload, change_rollout::Change, proposal::Kind,
    },
};

use crate::{
    pool::spares::Spares,
    rollout::rollouts_test::request,
    scheduler::scheduler_nodes::SchedulerNodes,
    testing::{
        fixture::{Fixture, HOUR, NODE, xid},
        scheduler::ScriptedScheduler,
    },
};

/// Longer than Navarch waits for a node to join its scheduler by default.
pub(super) const JOIN_TIMEOUT: u64 = HOUR / 3 + 30;

/// A pool of five nodes with two GPUs each, which have joined Slurm under their node IDs.
pub(super) struct Cluster {
    pub(super) fleet: Fixture,
    pub(super) slurm: Arc<ScriptedScheduler>,
}

impl Cluster {
    /// If `must_join` is false, the pool has no `workload` block.
    pub(super) async fn new(must_join: bool, change: impl FnOnce(&mut PoolSpec)) -> Self {
        let fleet = Fixture::with(|pool| {
            (pool.replace_at_once_percent, pool.replace_per_hour_percent) = (100, 100);
            let slurm =
                Some(SlurmSpec { url: "http://slurm.example".into(), ..Default::default() });
            pool.notifier =
                Some(NotifierSpec { r#type: "slurm".into(), slurm, ..Default::default() });
            pool.workload =
                must_join.then(|| Workload { partition: "a".into(), ..Default::default() });
            change(pool);
        })
        .await;
        let mut cluster = Self { fleet, slurm: Arc::default() };
        (1..=5).for_each(|number| cluster.join(&format!("m-i{number}")));
        cluster.add_controllers();
        cluster.run(10).await;
        cluster
    }

    fn add_controllers(&mut self) {
        let Fixture { controllers, schedulers, world, .. } = &mut self.fleet;
        let notifiers = Arc::new(self.slurm.notifiers());
        controllers.push(Box::new(SchedulerNodes::new(notifiers, schedulers.clone())));
        controllers.push(Box::new(Spares::new(Arc::clone(&world.liveness), schedulers.clone())));
    }

    /// Replaces the controller that polls Slurm, which forgets its earlier polls.
    pub(super) fn change_leader(&mut self) {
        self.fleet.controllers.truncate(self.fleet.controllers.len() - 2);
        self.add_controllers();
    }

    pub(super) fn join(&self, node: &str) {
        self.slurm.join(node, node);
        self.offer(node, 2);
    }

    pub(super) fn offer(&self, node: &str, gpus: u32) {
        self.slurm.change(node, |seen| seen.gpus = Some(gpus));
    }

    pub(super) async fn run(&mut self, seconds: u64) {
        for _ in 0..seconds / 10 {
            self.fleet.run(10).await;
        }
    }

    /// Reboots a node that is being drained, after which Slurm offers `gpus` of its GPUs.
    pub(super) async fn reboot(&mut self, node: &str, gpus: u32) {
        self.run(30).await;
        self.offer(node, gpus);
        self.fleet.answer(node, "reboot", "").await;
        self.fleet.report(node, vec![]).await;
    }

    /// Boots the requested machine, whose agent reports no problem. Returns its node ID.
    pub(super) async fn boot(&mut self) -> String {
        let node = format!("m-{}", self.fleet.requested().remove(0));
        self.fleet.boot_requested().await;
        self.fleet.report(&node, vec![]).await;
        node
    }

    fn statuses(&self) -> Vec<NodeStatus> {
        (1..=5).map(|number| self.fleet.status(&format!("m-i{number}"))).collect()
    }

    fn active(&self) -> usize {
        self.statuses().into_iter().filter(|one| *one == NodeStatus::Active).count()
    }
}

#[tokio::test(flavor = "current_thread")]
async fn canary_fails_if_the_scheduler_cannot_use_it_and_passes_after_a_successful_retry() {
    for must_join in [true, false] {
        let mut cluster = Cluster::new(must_join, |_| {}).await;
        cluster.fleet.start(request("reboot", 1)).await.unwrap();
        cluster.change_leader();
        cluster.reboot(NODE, 0).await;
        cluster.run(60).await;
        assert_eq!(cluster.fleet.picture(), "running ipppp");
        let message = cluster.fleet.info(NODE).message;
        assert!(message.ends_with("Slurm offers 0 of the 2 GPUs of node m-i1"), "{message}");
        cluster.run(JOIN_TIMEOUT).await;
        assert_eq!((&*cluster.fleet.picture(), cluster.active()), ("paused fpppp", 4));
        assert!(cluster.fleet.rollout().message.contains("offers 0 of the 2 GPUs"));
        assert_eq!(cluster.fleet.instance_state(NODE), InstanceState::Running);

        cluster.fleet.change(Change::Resume).await;
        cluster.reboot(NODE, 0).await;
        cluster.run(60).await;
        assert_eq!(
            cluster.fleet.picture(),
            "running ipppp",
            "the device plugin gets time to start"
        );
        cluster.offer(NODE, 2);
        cluster.run(10).await;
        assert_eq!(cluster.fleet.picture(), "running sippp");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn repair_after_which_the_scheduler_cannot_use_the_node_does_not_succeed() {
    for (must_join, next) in
        [(true, "fault launch-replacement running"), (false, "fault verify blocked")]
    {
        let mut cluster = Cluster::new(must_join, |_| {}).await;
        cluster.fleet.event(NODE, xid(79, "reboot", "m-i1-gpu0")).await;
        let repair = cluster.fleet.operation(NODE).unwrap().id;
        cluster.reboot(NODE, 0).await;
        cluster.run(60).await;
        assert_eq!(cluster.fleet.progress(NODE), "fault verify running");
        cluster.run(JOIN_TIMEOUT + 240).await;
        assert_eq!(cluster.fleet.progress(NODE), next);
        assert_eq!(cluster.fleet.operation(NODE).unwrap().id, repair);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn verification_is_blocked_instead_of_failed_while_the_scheduler_does_not_answer() {
    let mut cluster = Cluster::new(true, |_| {}).await;
    cluster.fleet.start(request("reboot", 1)).await.unwrap();
    cluster.run(30).await;
    cluster.slurm.silence(true);
    cluster.reboot(NODE, 2).await;
    cluster.run(HOUR / 2).await;
    assert_eq!(cluster.fleet.progress(NODE), "planned verify blocked");
    cluster.slurm.silence(false);
    cluster.run(10).await;
    assert_eq!(cluster.fleet.picture(), "running sippp");
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_the_scheduler_cannot_use_counts_against_max_unavailable() {
    for must_join in [true, false] {
        let mut cluster = Cluster::new(must_join, |_| {}).await;
        cluster.offer("m-i5", 1);
        cluster.run(10).await;
        let node_ids = (1..=4).map(|number| format!("m-i{number}")).collect();
        let reboot = StartRolloutRequest { node_ids, pool: String::new(), ..request("reboot", 1) };
        cluster.fleet.start(reboot).await.unwrap();
        cluster.run(120).await;
        let others = &cluster.statuses()[..4];
        assert_eq!(others, [NodeStatus::Active; 4]);
        cluster.offer("m-i5", 2);
        cluster.run(30).await;
        assert_eq!(cluster.active(), 4);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn working_node_is_kept_if_its_replacement_never_joins_the_scheduler() {
    let mut cluster = Cluster::new(false, |_| {}).await;
    cluster.fleet.start(request("replace", 1)).await.unwrap();
    let new = cluster.boot().await;
    cluster.run(JOIN_TIMEOUT + 60).await;
    assert_eq!(cluster.active(), 5);
    assert_eq!(cluster.fleet.picture(), "paused fpppp");
    assert!(cluster.fleet.rollout().message.contains("no node that matches the machine"));
    assert_eq!(cluster.fleet.instance_state(&new), InstanceState::Failed);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_without_surge_stops_after_one_machine_that_never_joins_the_scheduler() {
    let mut cluster = Cluster::new(false, |_| {}).await;
    let replace = StartRolloutRequest { max_surge: "0".to_owned(), ..request("replace", 1) };
    cluster.fleet.start(replace).await.unwrap();
    cluster.run(30).await;
    let ended = RecordTermination { instance_id: "i1".to_owned(), ..Default::default() };
    cluster.fleet.world.accept(Kind::RecordTermination(ended));
    cluster.run(10).await;
    cluster.change_leader();
    cluster.fleet.world.order("i6", "a");
    let new = cluster.boot().await;
    cluster.run(300).await;
    assert_eq!(cluster.active(), 4);
    cluster.join(&new);
    cluster.run(20).await;
    assert_eq!(cluster.active(), 3);
}

#[tokio::test(flavor = "current_thread")]
async fn manual_replacement_is_blocked_while_it_is_unknown_whether_the_new_machine_has_joined() {
    let mut cluster = Cluster::new(false, |_| {}).await;
    let [node_id, cause, action] = [NODE, "operator", "replace"].map(str::to_owned);
    let replace = CreateOperation { node_id, cause, action, ..Default::default() };
    cluster.fleet.world.accept(Kind::CreateOperation(replace));
    cluster.run(10).await;
    cluster.slurm.silence(true);
    let new = cluster.boot().await;
    cluster.run(HOUR / 2).await;
    assert_eq!(cluster.fleet.progress(NODE), "operator launch-replacement blocked");
    cluster.slurm.silence(false);
    cluster.join(&new);
    cluster.run(30).await;
    assert_eq!(cluster.fleet.instance_state(NODE), InstanceState::Terminating);
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_never_joined_the_scheduler_and_need_not_is_serving() {
    let mut cluster = Cluster::new(false, |_| {}).await;
    cluster.fleet.scale(6);
    cluster.fleet.world.order("i6", "a");
    let outsider = cluster.boot().await;
    cluster.run(60).await;
    let fleet = cluster.fleet.world.fleet();
    assert!(fleet.is_serving(fleet.node(&outsider).unwrap()));
}

#[tokio::test(flavor = "current_thread")]
async fn spare_covers_a_node_for_as_long_as_the_scheduler_cannot_use_it() {
    for must_join in [true, false] {
        let mut cluster = Cluster::new(must_join, |pool| pool.spares = 1).await;
        cluster.fleet.scale(4);
        cluster.run(20).await;
        let is_spare =
            |cluster: &Cluster, node: &str| cluster.fleet.world.node(node).is_ready_spare();
        let broken = if is_spare(&cluster, NODE) { "m-i2" } else { NODE };
        assert_eq!(cluster.active(), 4);
        cluster.offer(broken, 0);
        cluster.run(10).await;
        assert_eq!(cluster.active(), 5);
        cluster.offer(broken, 2);
        cluster.run(10).await;
        assert_eq!(cluster.active(), 4);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn new_machine_becomes_a_spare_before_it_joins_the_scheduler() {
    let mut cluster = Cluster::new(true, |pool| pool.spares = 1).await;
    cluster.fleet.world.order("i6", "a");
    let new = cluster.boot().await;
    assert!(cluster.fleet.world.node(&new).spare_since.is_some());
    assert_eq!(cluster.active(), 5);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_repairs_unusable_nodes_first_even_if_they_exceed_its_limit() {
    let mut cluster = Cluster::new(false, |_| {}).await;
    ["m-i4", "m-i5"].iter().for_each(|node| cluster.offer(node, 0));
    cluster.run(10).await;
    cluster.fleet.start(request("reboot", 1)).await.unwrap();
    assert_eq!(cluster.fleet.picture(), "running ppppp", "the nodes may recover by themselves");
    cluster.run(JOIN_TIMEOUT).await;
    assert_eq!(cluster.fleet.picture(), "running pppip");
    for (node, picture) in [("m-i4", "running pppsi"), ("m-i5", "running ippss")] {
        cluster.reboot(node, 2).await;
        cluster.run(10).await;
        assert_eq!(cluster.fleet.picture(), picture);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn broken_node_still_counts_against_max_unavailable_after_it_has_become_a_spare() {
    let mut cluster = Cluster::new(false, |pool| pool.spares = 2).await;
    cluster.fleet.scale(3);
    cluster.run(20).await;
    cluster.fleet.start(request("reboot", 1)).await.unwrap();
    let nodes: Vec<_> = (1..=5).map(|number| format!("m-i{number}")).collect();
    let mut rebooted = 0;
    for _ in 0..10 {
        cluster.run(30).await;
        if let Some(node) = nodes.iter().find(|node| cluster.fleet.command(node).is_some()) {
            cluster.reboot(node, 0).await;
            rebooted += 1;
        }
    }
    assert_eq!(rebooted, 1);
}

#[tokio::test(flavor = "current_thread")]
async fn resumed_rollout_does_not_accept_the_next_machine_that_never_joins_the_scheduler() {
    let mut cluster = Cluster::new(false, |_| {}).await;
    let replace = StartRolloutRequest { max_surge: "0".to_owned(), ..request("replace", 1) };
    cluster.fleet.start(replace).await.unwrap();
    for (old, new, seconds) in [("i1", "i6", 30), ("i6", "i7", JOIN_TIMEOUT + 60)] {
        cluster.run(seconds).await;
        if cluster.fleet.world.instance(old).state == InstanceState::Failed {
            let end = TerminateInstance { instance_id: old.to_owned(), ..Default::default() };
            cluster.fleet.world.accept(Kind::TerminateInstance(end));
        }
        let ended = RecordTermination { instance_id: old.to_owned(), ..Default::default() };
        cluster.fleet.world.accept(Kind::RecordTermination(ended));
        cluster.run(600).await;
        cluster.fleet.world.order(new, "a");
        cluster.boot().await;
    }
    assert_eq!(cluster.fleet.picture(), "paused fpppp");
    cluster.fleet.change(Change::Resume).await;
    cluster.run(300).await;
    assert_eq!((&*cluster.fleet.picture(), cluster.active()), ("running ipppp", 4));
}
