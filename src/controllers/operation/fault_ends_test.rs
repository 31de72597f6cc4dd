//! Tests of what ends a fault, and of what does not.

use navarch_agent_protocol::machine_checks::{Action, CARD, problem};
use navarch_fleet::{REPAIR_LABEL, RepairAction};
use navarch_proto::{
    api::{GpuInfo, HealthEventType, HealthStatus, NodeMetadata, NodeStatus, RegisterNodeRequest},
    fleet::{ForgetNode, Observation, RegisterNode, UncordonNode, proposal::Kind},
};

use super::{hand_overs_test::Owned, serving_test::Cluster};
use crate::testing::fixture::{HOUR, NODE, check, xid};

impl Owned {
    /// Returns a pool whose faults wait for an operator.
    async fn cordoning() -> Self {
        let owned = Self::new("none").await;
        owned.fleet.configure(|spec| spec.pools[1].mode = "cordon".to_owned());
        owned
    }

    /// Registers a node in a new boot, and reports that its checks pass. An empty UUID is an empty slot.
    pub(super) async fn boot_with(&mut self, node: &str, uuids: [&str; 2]) {
        let slots = uuids.into_iter().enumerate().filter(|(_, uuid)| !uuid.is_empty());
        let gpus = (0..).zip(slots).map(|(index, (slot, uuid))| GpuInfo {
            index,
            uuid: uuid.to_owned(),
            pci_bus_id: format!("0000:0{slot}:00.0"),
            ..GpuInfo::default()
        });
        let labels = [("pool", "x"), (REPAIR_LABEL, "reset-gpu,reboot")];
        let metadata = NodeMetadata {
            labels: labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            boot_id: self.fleet.world.now_ms().to_string(),
            ..NodeMetadata::default()
        };
        let request = Some(RegisterNodeRequest {
            node_id: node.to_owned(),
            provider: "cloud".to_owned(),
            gpus: gpus.collect(),
            metadata: Some(metadata),
            ..RegisterNodeRequest::default()
        });
        self.fleet.world.accept(Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
        self.run(10).await;
        self.fleet.report(node, vec![]).await;
        self.run(10).await;
    }

    fn faults(&self, node: &str) -> Vec<String> {
        self.fleet.world.node(node).faults().map(|one| one.rule.to_string()).collect()
    }
}

const SAME: [&str; 2] = ["e1-gpu0", "e1-gpu1"];

#[tokio::test(flavor = "current_thread")]
async fn boot_ends_a_fault_that_it_covers_only_once() {
    let mut owned = Owned::cordoning().await;
    for expected in [NodeStatus::Active, NodeStatus::Unhealthy] {
        owned.fail("e1", "reboot").await;
        owned.boot_with("e1", SAME).await;
        assert_eq!(owned.fleet.status("e1"), expected);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn boot_after_which_a_fault_returns_at_once_has_failed() {
    let mut owned = Owned::cordoning().await;
    owned.fail("e1", "reboot").await;
    owned.fleet.register_in("x", "e1", "boot-2");
    owned.fail("e1", "reboot").await;
    owned.boot_with("e1", SAME).await;
    let tried = owned.fleet.world.node("e1").faults().next().unwrap().tried;
    assert_eq!(tried, Some(RepairAction::Reboot));
}

#[tokio::test(flavor = "current_thread")]
async fn handed_over_machine_returns_with_a_new_gpu_and_its_old_one_is_recognized() {
    for method in ["none", "label"] {
        let mut owned = Owned::new(method).await;
        owned.boot_with("e1", SAME).await;
        owned.fail("e1", "replace").await;
        owned.boot_with("e1", SAME).await;
        assert_eq!(owned.fleet.progress("e1"), "fault await-owner running");
        owned.boot_with("e1", ["", "e1-gpu1"]).await;
        assert_eq!(owned.faults("e1"), ["fatal-xid", "gpu-count"], "a missing GPU is no exchange");
        owned.boot_with("e1", ["new", "e1-gpu1"]).await;
        assert_eq!(owned.fleet.status("e1"), NodeStatus::Active);
        assert_eq!(owned.fleet.world.fleet().gpu_history("new", Default::default()), []);
        owned.boot_with("e2", ["e2-gpu0", "e1-gpu0"]).await;
        assert_eq!(owned.faults("e2"), ["quarantined-gpu"]);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn faulty_gpu_is_recognized_before_its_old_machine_has_returned() {
    let mut owned = Owned::cordoning().await;
    owned.fail("e1", "replace").await;
    owned.boot_with("e2", ["e1-gpu0", "e2-gpu1"]).await;
    assert_eq!(owned.faults("e2"), ["quarantined-gpu"]);
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn faulty_gpu_in_a_new_machine_is_recognized_once_its_old_one_is_without_it(
    #[values("exchanged", "lost", "forgotten")] how: &str,
) {
    let mut owned = Owned::cordoning().await;
    owned.boot_with("e1", SAME).await;
    owned.fail("e1", "replace").await;
    owned.run(10).await;
    owned.boot_with("fresh", ["e1-gpu0", "other"]).await;
    assert_eq!(owned.faults("fresh"), [""; 0], "two running agents list the GPU");
    match how {
        "exchanged" => owned.boot_with("e1", ["new", "e1-gpu1"]).await,
        "lost" => owned.fleet.lose("e1").await,
        _ => {
            _ = owned.fleet.world.accept(Kind::ForgetNode(ForgetNode { node_id: "e1".to_owned() }))
        }
    }
    assert_eq!(owned.faults("fresh"), ["quarantined-gpu"]);
}

#[tokio::test(flavor = "current_thread")]
async fn boot_is_no_passing_reading_of_a_counter() {
    for (rule, stays) in [("memory-uncorrectable", true), ("port-down", false)] {
        let mut owned = Owned::cordoning().await;
        let (rule, repair) = (rule.to_owned(), "replace".to_owned());
        let fault = Observation { rule, repair, ..check(HealthStatus::Unhealthy) };
        owned.fleet.report("e1", vec![fault]).await;
        owned.boot_with("e1", SAME).await;
        assert_eq!(owned.fleet.status("e1") == NodeStatus::Unhealthy, stays);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn gpu_that_is_gone_after_a_boot_is_a_fault_until_an_operator_accepts_that() {
    let mut owned = Owned::cordoning().await;
    owned.boot_with("e1", ["e1-gpu0", ""]).await;
    assert_eq!(owned.faults("e1"), ["gpu-count"]);
    owned.fleet.uncordon("e1");
    owned.boot_with("e1", ["e1-gpu0", ""]).await;
    assert_eq!(owned.fleet.world.node("e1").conditions(), []);
}

#[tokio::test(flavor = "current_thread")]
async fn resume_in_the_scheduler_ends_no_fault() {
    let mut owned = Owned::cordoning().await;
    owned.fail("e1", "reboot").await;
    owned.scheduler.change("e1", |seen| seen.cordoned_by_us = None);
    owned.change_leader();
    owned.run(20).await;
    assert_eq!(owned.faults("e1"), ["fatal-xid"]);
    assert!(owned.seen("e1").cordoned_by_us.unwrap().contains("uncordon e1 --clear-faults"));
}

#[tokio::test(flavor = "current_thread")]
async fn marks_of_a_forgotten_node_are_removed_by_the_next_leader() {
    let mut owned = Owned::cordoning().await;
    owned.fail("e1", "reboot").await;
    let forget = ForgetNode { node_id: "e1".to_owned() };
    owned.fleet.world.accept(Kind::ForgetNode(forget));
    owned.change_leader();
    owned.run(10).await;
    assert!(owned.seen("e1").cordoned_by_us.is_some(), "the agent may register again");
    owned.run(120).await;
    assert_eq!(owned.seen("e1").cordoned_by_us, None);
}

#[tokio::test(flavor = "current_thread")]
async fn fault_from_before_the_agents_first_start_ends_no_job_until_it_happens_again() {
    let mut cluster = Cluster::new(true, |_| {}).await;
    cluster.slurm.run(NODE, &["job 1"]);
    let mut fault = xid(79, "reboot", "m-i1-gpu0");
    fault.event.as_mut().unwrap().set_event_type(HealthEventType::Xid);
    let mut earlier = fault.clone();
    earlier.event.as_mut().unwrap().is_earlier = true;
    cluster.fleet.report(NODE, vec![earlier]).await;
    cluster.run(2 * HOUR).await;
    assert_eq!(cluster.fleet.deadline(NODE), None);
    assert!(cluster.slurm.take_calls().iter().all(|call| !call.starts_with("e")));
    cluster.fleet.report(NODE, vec![fault]).await;
    cluster.run(10).await;
    assert!(cluster.fleet.deadline(NODE).is_some());
}

#[tokio::test(flavor = "current_thread")]
async fn heat_holds_a_node_until_it_has_not_been_reported_for_ten_minutes() {
    let mut cluster = Cluster::new(true, |_| {}).await;
    let heat = Observation { only_holds: true, ..xid(0, "", "m-i1-gpu0") };
    for _ in 0..3 {
        cluster.fleet.report(NODE, vec![heat.clone()]).await;
        cluster.run(300).await;
        cluster.fleet.report(NODE, vec![]).await;
        assert_eq!(cluster.fleet.status(NODE), NodeStatus::Unhealthy);
    }
    cluster.run(320).await;
    assert_eq!(
        (cluster.fleet.status(NODE), cluster.fleet.requested()),
        (NodeStatus::Active, vec![])
    );
}

#[tokio::test(flavor = "current_thread")]
async fn node_whose_agent_has_closed_the_driver_returns_after_its_next_report() {
    let mut owned = Owned::cordoning().await;
    let closed = Observation { rule: "driver-closed".to_owned(), ..check(HealthStatus::Unknown) };
    owned.fleet.cordon("e1", 0);
    owned.fleet.report("e1", vec![closed]).await;
    let plain = UncordonNode { node_id: "e1".to_owned(), keep_verdict: true, ..Default::default() };
    owned.fleet.world.accept(Kind::UncordonNode(plain));
    assert_eq!(owned.fleet.status("e1"), NodeStatus::Cordoned);
    owned.fleet.report("e1", vec![]).await;
    assert_eq!(owned.fleet.status("e1"), NodeStatus::Active);
}

#[tokio::test(flavor = "current_thread")]
async fn fault_of_a_card_ends_only_when_its_slot_holds_another_card() {
    let result = |check, card: &str, action| {
        let mut result = problem((check, "mlx5_0/1"), "text", action, false);
        result.details.insert(CARD.to_owned(), card.to_owned());
        result
    };
    let mut owned = Owned::cordoning().await;
    owned.fleet.report_results("e1", vec![result("port-flaps", "a=1", Action::Replace)]).await;
    owned.boot_with("e1", SAME).await;
    for (cards, stays) in [
        (["a=1", "b=2"], true),
        (["c=3", "b=2"], true),
        (["a=2", "b=1"], true),
        (["a=4", "b=2"], false),
    ] {
        let results = cards.map(|card| result("port-down", card, Action::Off));
        owned.fleet.report_results("e1", results.into()).await;
        assert_eq!(owned.faults("e1") == ["port-flaps"], stays, "{cards:?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn fault_of_a_pci_address_leaves_with_the_gpu_there() {
    let mut owned = Owned::cordoning().await;
    owned.boot_with("e1", SAME).await;
    let fatal = problem(("pcie-fatal", "0000:01:00.0"), "text", Action::Replace, false);
    owned.fleet.report_results("e1", vec![fatal]).await;
    owned.boot_with("e1", ["new", "e1-gpu1"]).await;
    assert_eq!(owned.faults("e1"), ["pcie-fatal"]);
    owned.boot_with("e1", ["new", "newer"]).await;
    assert_eq!(owned.faults("e1"), [""; 0]);
}
