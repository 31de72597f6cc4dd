//! Tests that drains and repairs leave Navarch's own group its majority. Its replicas are on n1 to n3.

use std::sync::Arc;

use navarch_cluster::{GroupStatus, ReplicaId, ReplicaState, ReplicaStatus, Role};
use navarch_scheduler::Work;
use navarch_store::leader::Controller as _;
use rstest::rstest;

use super::shared_nodes_test::{Cluster, fault, job};
use crate::{
    alert::sources::ProblemSource as _,
    operation::waits::Waits,
    pool::scale_down::ScaleDown,
    testing::fixture::{HOUR, NODE, xid},
};

fn replica(number: u64, is_down: bool) -> ReplicaStatus {
    ReplicaStatus {
        id: ReplicaId(number),
        name: format!("navarch-{number}"),
        address: String::new(),
        public_address: String::new(),
        store_id: String::new(),
        build: None,
        vitals: None,
        role: Role::Follower,
        voter: true,
        matched: None,
        lag: None,
        last_contact: None,
        state: if is_down { ReplicaState::Unreachable } else { ReplicaState::Live },
        problem: String::new(),
    }
}

impl Cluster {
    async fn with_replicas(jobs: Vec<Work>, down: &[u64]) -> Self {
        let cluster = Self::new(jobs, &[], |pool| {
            (pool.replace_at_once_percent, pool.replace_per_hour_percent) = (100, 100);
        })
        .await;
        for number in 1..=3 {
            let pod = (format!("navarch-{number}"), format!("Pod navarch/navarch-{number}"));
            cluster.scheduler.change(&format!("n{number}"), |node| node.named_pods = vec![pod]);
        }
        cluster.stop_replicas(down);
        cluster
    }

    fn stop_replicas(&self, down: &[u64]) {
        let replicas = (1..=3).map(|number| replica(number, down.contains(&number))).collect();
        self.fleet
            .world
            .group
            .group
            .report_status(GroupStatus { replicas, ..GroupStatus::default() });
    }

    pub(super) fn waits(&self) -> String {
        let world = &self.fleet.world;
        let all = Waits(self.fleet.schedulers.clone()).problems(&world.fleet(), world.now_ms());
        all.into_iter().map(|problem| problem.text).collect()
    }
}

#[tokio::test(flavor = "current_thread")]
async fn reboot_waits_past_its_deadline_and_is_a_problem_while_the_group_needs_the_replica() {
    let jobs = vec![job("Pod navarch/navarch-1", &[]), job("training", &[1])];
    let mut cluster = Cluster::with_replicas(jobs, &[2]).await;
    cluster.fleet.event(NODE, fault(64, "reboot", "")).await;
    assert_eq!(cluster.calls_within(HOUR + 300, "evict").await, ["evict training"]);
    assert_eq!(cluster.fleet.progress(NODE), "fault drain running");
    let text = cluster.waits();
    assert!(text.contains("replica navarch-1") && text.contains("(navarch-2)"), "{text}");
    cluster.stop_replicas(&[]);
    cluster.calls_within(20, "").await;
    assert_eq!(cluster.fleet.progress(NODE), "fault reboot running");
}

#[tokio::test(flavor = "current_thread")]
async fn machines_of_two_replicas_are_not_rebooted_together() {
    let mut cluster = Cluster::with_replicas(Vec::new(), &[]).await;
    for node in [NODE, "m-i2"] {
        cluster.fleet.event(node, xid(79, "reboot", "")).await;
    }
    cluster.calls_within(120, "").await;
    let progress = [NODE, "m-i2"].map(|node| cluster.fleet.progress(node));
    assert_eq!(progress, ["fault reboot running", "fault drain running"]);
}

#[rstest]
#[case::reset("reset-gpu", 2)]
#[case::replica_that_is_down("reboot", 1)]
#[tokio::test(flavor = "current_thread")]
async fn repair_that_stops_no_live_replica_does_not_wait(#[case] action: &str, #[case] down: u64) {
    let mut cluster = Cluster::with_replicas(Vec::new(), &[down]).await;
    cluster.fleet.event(NODE, fault(64, action, "")).await;
    cluster.calls_within(30, "").await;
    assert_eq!(cluster.fleet.progress(NODE), format!("fault {action} running"));
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_keeps_the_machines_of_replicas() {
    let mut cluster = Cluster::with_replicas(Vec::new(), &[]).await;
    let scale_down =
        ScaleDown::new(Arc::clone(&cluster.fleet.world.liveness), cluster.fleet.schedulers.clone());
    cluster.fleet.controllers.retain(|one| one.name() != scale_down.name());
    cluster.fleet.controllers.push(Box::new(scale_down));
    cluster.calls_within(10, "").await;
    cluster.fleet.scale(2);
    let holds = cluster.calls_within(120, "hold").await;
    assert!(holds.iter().all(|call| call.contains("n4") || call.contains("n5")), "{holds:?}");
    assert!(!holds.is_empty());
}
