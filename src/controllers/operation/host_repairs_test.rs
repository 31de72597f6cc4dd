//! Tests that a reserved machine is repaired by its provider before it is replaced.

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::{GpuInfo, NodeMetadata, NodeStatus, RegisterNodeRequest},
    fleet::{RegisterNode, proposal::Kind},
};
use navarch_provider::{HostFault, ProviderError, Restart};

use super::lost_nodes_test::record_termination;
use crate::testing::{
    Call,
    fixture::{Fixture, HOUR, NODE, xid},
};

const GPU: &str = "m-i1-gpu0";

async fn reserved() -> Fixture {
    Fixture::with(|pool| pool.providers[0].reservation = "block-1".to_owned()).await
}

/// Returns the host fault reports that the provider has received since the last call.
fn reports(fleet: &Fixture) -> Vec<HostFault> {
    let calls = fleet.world.cloud().take_calls().into_iter();
    calls
        .filter_map(|call| if let Call::RepairHost(fault) = call { Some(fault) } else { None })
        .collect()
}

/// Reports a fault that needs a hardware repair, and finishes the drain that follows.
async fn break_gpu(fleet: &mut Fixture) {
    fleet.event(NODE, xid(79, "replace", GPU)).await;
    assert_eq!((&*fleet.progress(NODE), reports(fleet)), ("fault drain running", vec![]));
    fleet.finish_drain(NODE).await;
}

async fn register_gpus(fleet: &mut Fixture, node: &str, uuids: &[&str]) {
    let gpu = |(index, uuid): (_, &&str)| GpuInfo {
        index,
        uuid: (*uuid).to_owned(),
        ..Default::default()
    };
    let request = Some(RegisterNodeRequest {
        node_id: node.to_owned(),
        provider: "cloud".to_owned(),
        gpus: (0..).zip(uuids).map(gpu).collect(),
        metadata: Some(NodeMetadata { boot_id: "boot-2".to_owned(), ..Default::default() }),
        ..Default::default()
    });
    fleet.world.accept(Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
    fleet.run(0).await;
}

#[tokio::test(flavor = "current_thread")]
async fn reserved_machine_is_replaced_when_the_same_gpu_fails_again_after_two_host_repairs() {
    let mut fleet = reserved().await;
    for (boot_id, is_recurrence) in [("boot-2", false), ("boot-3", true)] {
        break_gpu(&mut fleet).await;
        fleet.run(2 * HOUR).await;
        let [report] = reports(&fleet).try_into().unwrap();
        assert_eq!(report.description.contains(&format!("same GPU {GPU}")), is_recurrence);
        assert_eq!(fleet.world.fleet().commands_for_agent(NODE).count(), 0);
        assert_eq!(
            (&*fleet.progress(NODE), fleet.requested()),
            ("fault repair-host running", vec![])
        );
        fleet.register(NODE, boot_id);
        fleet.report(NODE, vec![]).await;
        assert_eq!((&*fleet.progress(NODE), fleet.status(NODE)), ("none", NodeStatus::Active));
        fleet.run(HOUR).await;
    }
    fleet.event(NODE, xid(79, "replace", GPU)).await;
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.progress(NODE), "fault launch-replacement running");
    assert_eq!((reports(&fleet), fleet.requested().len()), (vec![], 1));
}

#[tokio::test(flavor = "current_thread")]
async fn unanswered_host_repair_request_is_resent_and_a_rejection_replaces_the_machine() {
    let mut fleet = reserved().await;
    fleet.world.cloud().answer_host_repair(Err(ProviderError::Ambiguous("timeout".to_owned())));
    fleet.world.cloud().answer_host_repair(Ok(Restart::NotOffered));
    break_gpu(&mut fleet).await;
    let first = reports(&fleet);
    fleet.run(4).await;
    assert_eq!((first.len(), reports(&fleet), fleet.requested()), (1, vec![], vec![]));
    fleet.run(1).await;
    assert_eq!(reports(&fleet), first);
    assert_eq!(
        (&*fleet.progress(NODE), fleet.requested().len()),
        ("fault launch-replacement running", 1)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn host_repair_is_requested_for_a_lost_machine_that_a_restart_does_not_recover() {
    let mut fleet = reserved().await;
    fleet.world.cloud().offer_restarts();
    fleet.lose(NODE).await;
    fleet.run(899).await;
    assert_eq!(fleet.world.cloud().take_calls(), [Call::Restart(NODE.to_owned())]);
    fleet.run(1).await;
    let [report] = reports(&fleet).try_into().unwrap();
    assert!(report.description.contains("is lost"), "{report:?}");
    assert_eq!(
        (&*fleet.progress(NODE), fleet.requested()),
        ("unreachable repair-host running", vec![])
    );
}

/// Without a host repair, the reservation would keep returning the same broken host.
#[tokio::test(flavor = "current_thread")]
async fn new_reserved_machine_with_a_quarantined_gpu_accepts_no_work_and_gets_a_host_repair() {
    let mut fleet = Fixture::with(|pool| {
        pool.providers[0].reservation = "block-1".to_owned();
        (pool.max_nodes, pool.replace_per_hour_percent) = (5, 100);
    })
    .await;
    fleet.world.cloud().answer_host_repair(Ok(Restart::NotOffered));
    break_gpu(&mut fleet).await;
    record_termination(&mut fleet, "i1").await;
    assert_eq!((fleet.quarantined(), reports(&fleet).len()), (vec![GPU.to_owned()], 1));
    fleet.world.launched("i6", "a");
    register_gpus(&mut fleet, "m-i6", &[GPU, "m-i1-gpu1"]).await;
    assert_eq!(
        (fleet.status("m-i6"), fleet.instance_state("m-i6")),
        (NodeStatus::Draining, InstanceState::Running)
    );
    fleet.finish_drain("m-i6").await;
    let [report] = reports(&fleet).try_into().unwrap();
    assert_eq!(report.gpu_uuid.as_deref(), Some(GPU));
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn host_repair_waits_ten_minutes_for_the_gpus_of_the_rebooted_node(
    #[values(false, true)] driver_starts: bool,
) {
    let mut fleet = reserved().await;
    break_gpu(&mut fleet).await;
    register_gpus(&mut fleet, NODE, &[]).await;
    fleet.run(599).await;
    assert_eq!((&*fleet.progress(NODE), fleet.requested()), ("fault repair-host running", vec![]));
    if driver_starts {
        fleet.register(NODE, "boot-2");
        fleet.report(NODE, vec![]).await;
        assert_eq!((&*fleet.progress(NODE), fleet.status(NODE)), ("none", NodeStatus::Active));
    } else {
        fleet.run(1).await;
        assert_eq!(fleet.progress(NODE), "fault launch-replacement running");
    }
}
