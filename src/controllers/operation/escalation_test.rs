//! Tests of when a faulty node gets its first repair, and when it gets the next one.

use navarch_fleet::{GPU_DRIVER_CHECK, InstanceState, REPAIR_LABEL};
use navarch_proto::{
    api::{GpuInfo, HealthStatus, NodeMetadata, NodeStatus, RegisterNodeRequest},
    fleet::{FailureKind, MarkDelivered, Observation, RegisterNode, proposal::Kind},
};

use crate::testing::fixture::{Fixture, HOUR, NODE, check, xid};

const GPU: &str = "m-i1-gpu0";

/// Registers the node again, with an agent that may perform only `repairs`.
fn allow_repairs(fleet: &Fixture, repairs: &str) {
    let gpu = |index| GpuInfo { index, uuid: format!("{NODE}-gpu{index}"), ..Default::default() };
    let request = Some(RegisterNodeRequest {
        node_id: NODE.to_owned(),
        provider: "cloud".to_owned(),
        gpus: vec![gpu(0), gpu(1)],
        metadata: Some(NodeMetadata {
            labels: [(REPAIR_LABEL.to_owned(), repairs.to_owned())].into(),
            boot_id: "boot-1".to_owned(),
            ..Default::default()
        }),
        ..Default::default()
    });
    fleet.world.accept(Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
}

#[tokio::test(flavor = "current_thread")]
async fn failed_gpu_reset_escalates_to_a_reboot_and_a_failed_reboot_to_a_replacement() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reset-gpu", "the GPU does not respond").await;
    assert_eq!((&*fleet.progress(NODE), fleet.requested()), ("fault reboot running", vec![]));
    fleet.answer(NODE, "reboot", "1 of 2 GPUs respond").await;
    assert_eq!(fleet.progress(NODE), "fault launch-replacement running");
    fleet.boot_requested().await;
    assert_eq!(
        (fleet.world.instance("i1").failure, fleet.quarantined()),
        (FailureKind::NodeUnhealthy, vec![GPU.to_owned()])
    );
}

/// Without a workload system, the agent may wait until the drain's deadline before it reboots.
#[tokio::test(flavor = "current_thread")]
async fn node_that_is_lost_during_a_reboot_is_replaced_only_after_the_reboots_time_limit() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(154, "reboot", GPU)).await;
    fleet.finish_drain(NODE).await;
    let limit = fleet.deadline(NODE).unwrap() + HOUR / 2;
    let command_ids = vec![fleet.command(NODE).unwrap().id.to_string()];
    let delivered = MarkDelivered { node_id: NODE.to_owned(), command_ids };
    fleet.world.accept(Kind::MarkDelivered(delivered));
    fleet.lose(NODE).await;
    fleet.run(limit - 2).await;
    assert_eq!((&*fleet.progress(NODE), fleet.requested()), ("fault reboot running", vec![]));
    assert_eq!(fleet.world.cloud().take_calls(), []);
    fleet.run(1).await;
    assert_eq!(fleet.requested().len(), 1, "{:?}", fleet.info(NODE));
    fleet.boot_requested().await;
    assert_eq!(fleet.instance_state(NODE), InstanceState::Failed);
}

#[tokio::test(flavor = "current_thread")]
async fn node_whose_agent_may_not_reset_gpus_is_rebooted_instead() {
    let mut fleet = Fixture::new().await;
    allow_repairs(&fleet, "reboot");
    fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reboot", "").await;
    fleet.report(NODE, vec![]).await;
    assert_eq!((fleet.status(NODE), fleet.requested()), (NodeStatus::Active, vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn node_whose_agent_may_perform_no_repair_is_replaced_once_its_fault_is_confirmed() {
    let mut fleet = Fixture::new().await;
    allow_repairs(&fleet, "");
    fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
    assert_eq!((&*fleet.progress(NODE), fleet.status(NODE)), ("none", NodeStatus::Unhealthy));
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.progress(NODE), "fault launch-replacement running");
    assert_eq!(fleet.world.fleet().commands_of(NODE).len(), 0);
}

/// An agent sends each event only once, and one that crashed with its GPU sends no further reports.
#[tokio::test(flavor = "current_thread")]
async fn single_event_without_later_reports_starts_a_replacement_after_ten_minutes() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(79, "replace", GPU)).await;
    fleet.run(598).await;
    assert_eq!((fleet.status(NODE), fleet.requested()), (NodeStatus::Unhealthy, vec![]));
    fleet.run(1).await;
    assert_eq!(
        (&*fleet.progress(NODE), fleet.requested().len()),
        ("fault launch-replacement running", 1)
    );
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn repair_for_a_missing_gpu_driver_waits_ten_minutes_however_many_reports_arrive(
    #[values(1, 2)] unhealthy_after: u32,
) {
    let mut fleet = Fixture::with(|pool| pool.unhealthy_after = unhealthy_after).await;
    let missing =
        || Observation { rule: GPU_DRIVER_CHECK.to_owned(), ..check(HealthStatus::Unhealthy) };
    for _ in 0..3 {
        fleet.report(NODE, vec![missing()]).await;
    }
    fleet.run(596).await;
    assert_eq!((&*fleet.progress(NODE), fleet.status(NODE)), ("none", NodeStatus::Unhealthy));
    fleet.run(1).await;
    for _ in 1..unhealthy_after {
        fleet.report(NODE, vec![missing()]).await;
    }
    assert_eq!(fleet.progress(NODE), "fault drain running");
}
