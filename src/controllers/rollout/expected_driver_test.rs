//! Tests of rollouts that expect a GPU driver version.

use navarch_fleet::{AGENT_LABEL, PROGRAMS_LABEL};
use navarch_proto::{
    api::{NodeStatus, RegisterNodeRequest, StartRolloutRequest},
    fleet::{RecordTermination, RegisterNode, change_rollout::Change, proposal::Kind},
};

use super::rollouts_test::request;
use crate::testing::fixture::{Fixture, NODE};

const OLD: &str = "570.86.15";
const NEW: &str = "580.65.06";

fn expecting(action: &str) -> StartRolloutRequest {
    StartRolloutRequest {
        node_ids: vec![NODE.to_owned()],
        then_reboot: false,
        expected_driver: "580.*".to_owned(),
        ..request(action, 1)
    }
}

pub(crate) async fn register_driver(fleet: &mut Fixture, node: &str, version: &str) {
    let mut inventory = fleet.world.node(node).inventory();
    inventory.gpus.iter_mut().for_each(|gpu| gpu.driver_version = version.to_owned());
    let request = Some(RegisterNodeRequest {
        node_id: node.to_owned(),
        provider: "cloud".to_owned(),
        gpus: inventory.gpus,
        metadata: inventory.metadata,
        ..RegisterNodeRequest::default()
    });
    fleet.world.accept(Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
    fleet.run(2).await;
}

#[rstest::rstest]
#[case(OLD, Some(NEW), "succeeded s", "")]
#[case(NEW, Some(OLD), "failed f", "the GPU driver is 570.86.15, but 580.* is expected")]
#[case(OLD, Some(""), "failed f", "check that the driver is running")]
#[case(NEW, None, "failed f", "only with --then reboot")]
#[tokio::test(flavor = "current_thread")]
async fn only_a_driver_version_from_after_the_program_decides_the_result(
    #[case] before: &str,
    #[case] after: Option<&str>,
    #[case] picture: &str,
    #[case] message: &str,
) {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    let labels = [("pool", "a"), (AGENT_LABEL, "9"), (PROGRAMS_LABEL, "driver")];
    fleet.register_with(&labels, NODE, "boot-1");
    register_driver(&mut fleet, NODE, before).await;
    fleet.start(expecting("run:driver")).await.unwrap();
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "await-idle", "").await;
    fleet.answer(NODE, "driver", "").await;
    fleet.report(NODE, vec![]).await;
    fleet.run(600).await;
    assert_eq!(fleet.picture(), "running i");
    assert!(fleet.info(NODE).message.contains("driver's version"));
    if let Some(version) = after {
        register_driver(&mut fleet, NODE, version).await;
    }
    fleet.run(310).await;
    assert_eq!(fleet.picture(), picture);
    assert!(fleet.rollout().nodes[0].message.ends_with(message), "{:?}", fleet.rollout());
    assert_eq!(fleet.status(NODE) == NodeStatus::Active, message.is_empty());
}

/// Boots the requested instance, whose driver version is unknown at first.
async fn boot_with(fleet: &mut Fixture, version: &str) {
    let new = format!("m-{}", fleet.requested().concat());
    fleet.boot_requested().await;
    fleet.report(&new, vec![]).await;
    assert!(fleet.picture().starts_with("running i"), "{:?}", fleet.rollout());
    register_driver(fleet, &new, version).await;
}

#[tokio::test(flavor = "current_thread")]
async fn machine_stays_in_service_if_its_replacement_has_another_driver() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet
        .start(StartRolloutRequest { node_ids: Vec::new(), ..expecting("replace") })
        .await
        .unwrap();
    let instance_id = fleet.requested().concat();
    let wrong = format!("m-{instance_id}");
    boot_with(&mut fleet, OLD).await;
    assert_eq!((&*fleet.picture(), fleet.status(NODE)), ("paused fpppp", NodeStatus::Active));
    assert!(fleet.rollout().message.contains(OLD), "{:?}", fleet.rollout());
    fleet.change(Change::Resume).await;
    assert_eq!(fleet.progress(&wrong), "scale-down drain running", "{:?}", fleet.rollout());
    fleet.finish_drain(&wrong).await;
    let gone = RecordTermination { instance_id, ..Default::default() };
    fleet.world.accept(Kind::RecordTermination(gone));
    fleet.run(2).await;
    assert_eq!(fleet.requested().len(), 1, "{:?}", fleet.rollout());
    boot_with(&mut fleet, NEW).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Draining, "{:?}", fleet.rollout());
}

#[rstest::rstest]
#[case(NEW, "succeeded s")]
#[case(OLD, "failed f")]
#[tokio::test(flavor = "current_thread")]
async fn replacement_that_follows_the_termination_needs_the_expected_driver(
    #[case] version: &str,
    #[case] picture: &str,
) {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    let request = StartRolloutRequest { max_surge: "0".to_owned(), ..expecting("replace") };
    fleet.start(request).await.unwrap();
    fleet.finish_drain(NODE).await;
    let gone = RecordTermination { instance_id: "i1".to_owned(), ..Default::default() };
    fleet.world.accept(Kind::RecordTermination(gone));
    fleet.run(2).await;
    fleet.world.order("i6", "a");
    boot_with(&mut fleet, version).await;
    assert_eq!(fleet.picture(), picture);
}

#[tokio::test(flavor = "current_thread")]
async fn malformed_driver_version_is_rejected() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    for expected_driver in [">=580", " ", "580,", &"5".repeat(1_000)].map(str::to_owned) {
        let request = StartRolloutRequest { expected_driver, ..expecting("reboot") };
        assert!(fleet.start(request).await.unwrap_err().contains("is not a version"));
    }
}
