//! Tests of what Navarch does in a scheduler so that it can use a repaired node again.

use navarch_fleet::InstanceState;
use navarch_proto::api::NodeStatus;
use navarch_scheduler::{DevicePlugin, LiftableCordon, SchedulerNode};

use super::serving_test::{Cluster, JOIN_TIMEOUT};
use crate::{
    rollout::rollouts_test::request,
    testing::fixture::{HOUR, NODE, xid},
};

const OLD_MS: u64 = 86_400_000;

async fn cluster() -> Cluster {
    Cluster::new(true, |_| {}).await
}

impl Cluster {
    fn seen(&self) -> SchedulerNode {
        let mut seen = SchedulerNode::default();
        self.slurm.change(NODE, |node| seen.clone_from(node));
        seen
    }

    /// Counts the calls of one kind since the last count.
    fn count(&self, kind: &str) -> usize {
        self.slurm.take_calls().iter().filter(|call| call.starts_with(kind)).count()
    }

    fn fail_health_check(&self, node: &str, since_ms: u64) {
        self.slurm.change(node, |node| {
            (node.cordoned_by_us, node.cordoned_by_others) = (None, Some("NHC: GPU".to_owned()));
            (node.not_ready, node.is_cordoned_automatically) = (Some("NHC: GPU".to_owned()), true);
            node.liftable = Some(LiftableCordon {
                is_from_check: true,
                names_cause: true,
                since_ms: Some(since_ms),
            });
        });
    }

    fn run_plugin(&self, age_ms: u64, tolerates_cordon: bool, gpus: u32) {
        let plugin = DevicePlugin { age_ms, tolerates_cordon, ..DevicePlugin::default() };
        self.slurm.change(NODE, |node| node.gpu_clients.plugin = Some(plugin));
        self.offer(NODE, gpus);
    }

    /// Reports a fault on a node of the GPU Operator, and runs until its daemons are paused.
    async fn pause_for_reset(&mut self) {
        self.slurm.change(NODE, |node| {
            (node.gpu_clients.are_enabled, node.gpu_clients.expects_plugin) = (true, true);
            node.gpu_clients.running = vec!["Pod gpu/dcgm".to_owned()];
        });
        self.fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
        self.run(60).await;
        assert!(self.seen().gpu_clients.paused_by.is_some());
        assert!(self.fleet.command(NODE).is_none());
        assert!(self.fleet.info(NODE).message.contains("Pod gpu/dcgm"));
    }

    async fn reset(&mut self) {
        self.slurm.change(NODE, |node| node.gpu_clients.running.clear());
        self.offer(NODE, 0);
        self.run(20).await;
        self.fleet.answer(NODE, "reset-gpu", "").await;
    }
}

#[tokio::test(flavor = "current_thread")]
async fn health_check_drain_ends_once_with_the_verified_repair() {
    for drained_for in [10, 2 * JOIN_TIMEOUT] {
        let mut cluster = Cluster::new(true, |pool| {
            (pool.auto_replace, pool.repair) = (false, vec!["reboot".to_owned()]);
        })
        .await;
        cluster.fail_health_check(NODE, 1);
        cluster.run(drained_for).await;
        cluster.fleet.event(NODE, xid(79, "reboot", "m-i1-gpu0")).await;
        cluster.run(30).await;
        cluster.fleet.answer(NODE, "reboot", "").await;
        cluster.run(30).await;
        assert_eq!(cluster.count("take over"), 0, "the agent has not reported yet");
        cluster.fleet.report(NODE, vec![]).await;
        cluster.run(40).await;
        let seen = cluster.seen();
        assert_eq!((seen.cordoned_by_us, seen.cordoned_by_others), (None, None));
        cluster.fail_health_check(NODE, 1);
        cluster.change_leader();
        cluster.run(60).await;
        assert!(cluster.fleet.alerts().concat().contains("node-not-ready"));
        assert_eq!(cluster.count("take over"), 1);
    }
}

#[rstest::rstest]
#[case::same_gpu("NHC: GPU 0 has ECC errors", true)]
#[case::other_gpu("NHC: GPU 3 returns wrong values", false)]
#[case::other_part("NHC: bad disk", false)]
#[tokio::test(flavor = "current_thread")]
async fn earlier_drain_of_a_health_check_ends_only_with_a_repair_of_its_cause(
    #[case] reason: &str,
    #[case] ends: bool,
) {
    let mut cluster = cluster().await;
    cluster.fail_health_check(NODE, cluster.fleet.world.now_ms());
    cluster.slurm.change(NODE, |node| node.cordoned_by_others = Some(reason.to_owned()));
    cluster.run(30).await;
    let mut fault = xid(79, "reboot", "m-i1-gpu0");
    fault.message += " on GPU 0";
    cluster.fleet.event(NODE, fault).await;
    cluster.reboot(NODE, 1).await;
    cluster.run(60).await;
    assert_eq!(cluster.count("take over"), usize::from(ends));
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_leaves_a_node_alone_that_a_health_check_has_drained() {
    let mut cluster = cluster().await;
    cluster.fail_health_check(NODE, 1);
    cluster.run(30).await;
    cluster.fleet.start(request("reboot", 5)).await.unwrap();
    cluster.run(60).await;
    assert!(cluster.fleet.world.fleet().operations().next().is_some());
    assert_eq!((cluster.fleet.operation(NODE), cluster.count("take over")), (None, 0));
}

#[tokio::test(flavor = "current_thread")]
async fn drain_that_returns_during_the_verification_is_kept_by_the_next_leader() {
    let mut cluster = cluster().await;
    cluster.fail_health_check(NODE, 1);
    cluster.fleet.event(NODE, xid(79, "reboot", "m-i1-gpu0")).await;
    cluster.reboot(NODE, 1).await;
    cluster.run(30).await;
    cluster.fail_health_check(NODE, 1);
    cluster.change_leader();
    cluster.run(60).await;
    assert_eq!(cluster.fleet.progress(NODE), "fault verify running");
    assert_eq!(cluster.count("take over"), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn new_machine_loses_the_drain_of_its_predecessor_but_keeps_its_own() {
    for (since_ms, lifts) in [(1, 1), (u64::MAX, 0)] {
        let mut cluster = cluster().await;
        cluster.fleet.scale(6);
        cluster.fleet.world.order("i6", "a");
        let new = cluster.boot().await;
        cluster.join(&new);
        cluster.fail_health_check(&new, since_ms);
        cluster.run(60).await;
        assert_eq!(cluster.count("release"), lifts);
        assert_eq!(cluster.fleet.instance_state(&new), InstanceState::Running);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn gpu_clients_are_resumed_by_the_next_leader_whatever_stops_the_reset() {
    let stops: [fn(&Cluster); 5] = [
        |cluster| cluster.fleet.uncordon(NODE),
        |cluster| cluster.fleet.cordon(NODE, 0),
        |cluster| cluster.fleet.configure(|spec| spec.pools[0].mode = "cordon".to_owned()),
        |cluster| cluster.fleet.configure(|spec| spec.pools[0].mode = "observe".to_owned()),
        |cluster| cluster.slurm.change(NODE, |node| node.is_there = false),
    ];
    for (number, stop) in stops.into_iter().enumerate() {
        let mut cluster = cluster().await;
        cluster.pause_for_reset().await;
        stop(&cluster);
        cluster.change_leader();
        cluster.run(20).await;
        assert_eq!(cluster.seen().gpu_clients.paused_by, None, "case {number}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_that_keeps_the_device_plugin_out_is_removed_after_a_clear_report() {
    let mut cluster = cluster().await;
    cluster.pause_for_reset().await;
    cluster.reset().await;
    cluster.run(60).await;
    assert!(cluster.seen().cordoned_by_us.is_some() && cluster.seen().gpu_clients.are_enabled);
    assert_eq!(cluster.count("release"), 0);
    cluster.fleet.report(NODE, vec![]).await;
    cluster.run(30).await;
    cluster.change_leader();
    cluster.run_plugin(0, false, 0);
    cluster.run(30).await;
    assert_eq!(cluster.seen().cordoned_by_us, None);
    assert_eq!(cluster.fleet.progress(NODE), "fault verify running");
    cluster.offer(NODE, 2);
    cluster.run(20).await;
    assert_eq!((cluster.fleet.status(NODE), cluster.count("hold")), (NodeStatus::Active, 0));
}

#[tokio::test(flavor = "current_thread")]
async fn verification_does_not_wait_for_a_plugin_that_an_operators_cordon_keeps_out() {
    let mut cluster = cluster().await;
    cluster.pause_for_reset().await;
    cluster.reset().await;
    cluster.fleet.cordon(NODE, 0);
    cluster.fleet.report(NODE, vec![]).await;
    cluster.run(60).await;
    assert_eq!((cluster.fleet.operation(NODE), cluster.count("release")), (None, 0));
}

#[tokio::test(flavor = "current_thread")]
async fn device_plugin_is_restarted_once_before_a_missing_gpu_counts_as_a_fault() {
    let mut cluster = cluster().await;
    cluster.fleet.configure(|spec| spec.pools[0].mode = "cordon".to_owned());
    cluster.run_plugin(OLD_MS, false, 1);
    cluster.run(2 * JOIN_TIMEOUT).await;
    assert_eq!((cluster.fleet.operation(NODE), cluster.count("restart")), (None, 0));
    cluster.fleet.configure(|spec| spec.pools[0].mode = "repair".to_owned());
    cluster.run(10).await;
    cluster.run_plugin(0, false, 1);
    cluster.change_leader();
    cluster.run(400).await;
    assert_eq!(cluster.count("restart"), 1);
    assert_eq!(cluster.fleet.progress(NODE), "fault launch-replacement running");
}

#[tokio::test(flavor = "current_thread")]
async fn device_plugin_of_a_busy_node_is_restarted_at_most_three_times_an_hour() {
    let mut cluster = cluster().await;
    cluster.slurm.run(NODE, &["job 1"]);
    cluster.run_plugin(OLD_MS, true, 1);
    cluster.run(HOUR / 2).await;
    assert_eq!(cluster.slurm.take_calls(), ["restart "; 3]);
}

#[tokio::test(flavor = "current_thread")]
async fn device_plugin_keeps_withholding_a_gpu_until_its_repair_is_verified() {
    let mut cluster = cluster().await;
    cluster.run_plugin(OLD_MS, true, 1);
    cluster.fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    cluster.run(60).await;
    cluster.fleet.answer(NODE, "reset-gpu", "").await;
    cluster.run(60).await;
    assert_eq!(cluster.count("restart"), 0);
    cluster.fleet.report(NODE, vec![]).await;
    cluster.run(10).await;
    assert_eq!(cluster.count("restart"), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn refused_reset_leads_to_a_reboot_only_if_the_gpu_is_in_use_and_reboots_are_allowed() {
    let in_use = "not run: In use by another client";
    for (error, reboots, next) in [
        (in_use, true, "reboot"),
        (in_use, false, "reset-gpu"),
        ("not run: no such program", true, "reset-gpu"),
    ] {
        let mut cluster = Cluster::new(true, |pool| {
            pool.repair = vec!["reset-gpu".to_owned()];
            pool.repair.extend(reboots.then(|| "reboot".to_owned()));
        })
        .await;
        cluster.fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
        for _ in 0..3 {
            cluster.run(40).await;
            cluster.fleet.answer(NODE, "reset-gpu", error).await;
        }
        cluster.run(80).await;
        assert_eq!(cluster.fleet.command(NODE).unwrap().parameters["name"], next, "{error}");
    }
}
