//! Tests how Navarch lives beside the marks of other controllers.

use navarch_analysis::{ProblemKind, list_problems};
use navarch_fleet::LogTime;
use navarch_proto::fleet::Workload;
use navarch_scheduler::Mark;

use super::{
    conflicts::Conflicts,
    shared_nodes_test::{Cluster, fault, job},
};
use crate::{
    alert::sources::ProblemSource as _,
    testing::fixture::{HOUR, NODE, xid},
};

impl Cluster {
    fn mark(&self, node: &str, pattern: &str) {
        let mark = Mark::named(pattern).unwrap();
        self.scheduler.change(node, |node| {
            (node.mark, node.maintenance) = (Some(mark), Some(mark.text.to_owned()))
        });
    }

    fn conflicts(&self) -> Vec<ProblemKind> {
        let world = &self.fleet.world;
        let all = Conflicts(self.fleet.schedulers.clone()).problems(&world.fleet(), world.now_ms());
        all.into_iter().map(|problem| problem.kind).collect()
    }

    async fn run_for_hours(&mut self, hours: u64) {
        for _ in 0..hours * 6 {
            self.fleet.run(HOUR / 6).await;
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn sleeping_nodes_are_never_lost_and_open_no_breaker() {
    let mut cluster = Cluster::running(Vec::new()).await;
    let names = ["s1", "s2", "s3", "s4", "s5", "s6"];
    for name in names {
        cluster.fleet.register_in("", name, "boot-1");
        cluster.scheduler.join(name, "");
        cluster.scheduler.change(name, |node| (node.is_there, node.is_responding) = (false, false));
        cluster.mark(name, "POWERED_DOWN");
    }
    cluster.calls_within(10, "").await;
    cluster.fleet.silent.extend(names.map(str::to_owned));
    cluster.run_for_hours(80).await;
    let (fleet, now) =
        (cluster.fleet.world.fleet(), LogTime::from_ms(cluster.fleet.world.now_ms()));
    assert!(
        names
            .iter()
            .filter_map(|name| fleet.node(name))
            .all(|node| fleet.is_silence_expected(node, now))
    );
    let state = cluster.fleet.world.liveness.node_state(&fleet, fleet.node("s1").unwrap(), now);
    assert!(!state.is_failed(), "{state}");
    assert_eq!(
        list_problems(&fleet, now).into_iter().map(|one| one.text).collect::<Vec<_>>(),
        [""; 0]
    );
    cluster.fleet.event(NODE, xid(79, "reboot", "")).await;
    cluster.calls_within(20, "").await;
    assert_eq!(cluster.fleet.progress(NODE), "fault reboot running");
}

#[tokio::test(flavor = "current_thread")]
async fn faulty_node_in_anothers_maintenance_is_not_repaired_and_becomes_a_problem() {
    let mut cluster = Cluster::running(Vec::new()).await;
    cluster.mark("n1", "cloud.google.com/active-node-maintenance");
    cluster.calls_within(10, "").await;
    cluster.fleet.event(NODE, xid(79, "reboot", "")).await;
    cluster.run_for_hours(5).await;
    assert_eq!(cluster.conflicts(), []);
    cluster.run_for_hours(2).await;
    assert_eq!(cluster.conflicts(), [ProblemKind::LastingMark]);
    assert!(cluster.fleet.command(NODE).is_none());
}

#[tokio::test(flavor = "current_thread")]
async fn unknown_taint_of_a_few_nodes_takes_them_out_of_service_and_starts_no_repair() {
    let workload = Workload { join_timeout_ms: 1_200_000, ..Workload::default() };
    let mut cluster = Cluster::new(Vec::new(), &[], |pool| pool.workload = Some(workload)).await;
    for number in 1..=5 {
        let keys = ["nvidia.com/gpu", "example.com/stuck"].map(str::to_owned);
        let keys = keys.into_iter().take(if number == 1 { 2 } else { 1 }).collect();
        cluster.scheduler.change(&format!("n{number}"), |node| node.untolerated_taints = keys);
    }
    cluster.run_for_hours(2).await;
    let fleet = cluster.fleet.world.fleet();
    let reasons: Vec<_> = fleet.nodes().filter_map(|node| Some(&node.unusable()?.reason)).collect();
    assert!(
        matches!(reasons[..], [reason] if reason.contains("n1 has the taint example.com/stuck")),
        "{reasons:?}"
    );
    assert_eq!(cluster.fleet.operation(NODE), None);
}

#[tokio::test(flavor = "current_thread")]
async fn unknown_taint_does_not_delay_the_end_of_a_repair() {
    let mut cluster = Cluster::running(Vec::new()).await;
    cluster.scheduler.change("n1", |node| node.untolerated_taints = vec!["team".to_owned()]);
    cluster.calls_within(120, "").await;
    cluster.fleet.event(NODE, xid(79, "reboot", "")).await;
    cluster.calls_within(30, "").await;
    cluster.fleet.answer(NODE, "reboot", "").await;
    cluster.fleet.report(NODE, vec![]).await;
    cluster.calls_within(60, "").await;
    assert_eq!(cluster.fleet.operation(NODE), None);
}

#[tokio::test(flavor = "current_thread")]
async fn unknown_taint_uses_no_place_of_a_rollout() {
    let mut cluster = Cluster::running(Vec::new()).await;
    cluster.calls_within(10, "").await;
    cluster.scheduler.change("n1", |node| node.untolerated_taints = vec!["team".to_owned()]);
    cluster.calls_within(120, "").await;
    assert!(cluster.fleet.world.fleet().node(NODE).unwrap().unusable().is_some());
    let mut request = crate::rollout::rollouts_test::request("reboot", 1);
    (request.pool, request.node_ids) = (String::new(), vec!["m-i2".to_owned()]);
    cluster.fleet.start(request).await.unwrap();
    assert!(!cluster.calls_within(60, "hold n2").await.is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn faulty_node_is_cordoned_although_no_work_can_be_read() {
    let mut cluster = Cluster::running(Vec::new()).await;
    cluster.scheduler.hide_work();
    cluster.fleet.event(NODE, xid(79, "reboot", "")).await;
    assert_eq!(cluster.calls_within(120, "hold n1").await.len(), 1);
    assert!(cluster.fleet.command(NODE).is_none());
}

#[tokio::test(flavor = "current_thread")]
async fn uncordon_waits_for_a_reboot_that_was_requested_in_the_scheduler() {
    let mut cluster = Cluster::running(Vec::new()).await;
    cluster.fleet.cordon(NODE, 0);
    cluster.calls_within(10, "").await;
    cluster.scheduler.change("n1", |node| node.has_request = true);
    cluster.fleet.uncordon(NODE);
    assert_eq!(cluster.calls_within(60, "release").await, [""; 0]);
    cluster.scheduler.change("n1", |node| node.has_request = false);
    assert_eq!(cluster.calls_within(10, "release").await, ["release n1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn driver_pods_without_the_toleration_are_one_problem() {
    let mut cluster = Cluster::running(Vec::new()).await;
    for (node, name) in [(NODE, "n1"), ("m-i2", "n2")] {
        cluster.fleet.cordon(node, 0);
        cluster.scheduler.change(name, |node| {
            node.ownership.own_taint = Some("navarch.dev/cordoned");
            node.ownership.intolerant_driver = Some("Pod gpu-operator/driver".to_owned());
        });
    }
    cluster.calls_within(10, "").await;
    assert_eq!(cluster.conflicts(), [ProblemKind::HarmfulTaint]);
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_dies_on_a_node_in_maintenance_is_a_problem_until_it_ends() {
    let job = job("job 17", &[0, 1]);
    let mut cluster = Cluster::running(vec![job]).await;
    cluster.scheduler.change("n1", |node| {
        (node.cordoned_by_others, node.has_request) = (Some("Reboot ASAP".to_owned()), true)
    });
    cluster.calls_within(10, "").await;
    assert_eq!(cluster.conflicts(), []);
    cluster.fleet.event(NODE, fault(79, "reboot", "")).await;
    assert_eq!(cluster.calls_within(60, "evict").await, [""; 0]);
    assert_eq!(cluster.conflicts(), [ProblemKind::Waiting]);
    cluster.scheduler.run("n1", &[]);
    cluster.calls_within(10, "").await;
    assert_eq!(cluster.conflicts(), []);
}
