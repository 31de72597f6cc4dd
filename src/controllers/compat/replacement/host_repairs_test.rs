//! Tests that a reserved machine is repaired by its provider before it is terminated.

use navarch_proto::fleet::{
    ApplyFleetSpec, FailInstance, FailureKind, RecordTermination, TerminateInstance,
};
use navarch_provider::{HostFault, ProviderError, Restart};

use super::*;
use crate::operation::host_repairs::HostRepairs;

async fn reserved() -> TestFleet {
    let world = able("").await;
    let mut spec = navarch_proto::fleet::FleetSpec::clone(world.fleet().spec().unwrap());
    spec.pools[0].providers[0].reservation = "block-1".to_owned();
    spec.pools[0].replace_per_hour_percent = 100;
    world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec { spec: Some(spec), ..Default::default() }));
    world
}

/// Runs one pass with a new controller and returns the host fault reports that the provider
/// received.
fn reports(world: &TestFleet) -> Vec<HostFault> {
    world.reconcile(&mut HostRepairs::new(Arc::clone(&world.providers), world.schedulers()));
    let calls = world.cloud().take_calls().into_iter();
    calls
        .filter_map(|call| if let Call::RepairHost(fault) = call { Some(fault) } else { None })
        .collect()
}

fn break_gpu(world: &TestFleet) {
    want(world, NODE, "replace", "");
    drain(world, RepairAction::RepairHost);
    pass(world);
}

#[tokio::test(flavor = "current_thread")]
async fn machine_is_replaced_when_the_same_gpu_fails_again_after_two_host_repairs() {
    let world = reserved().await;
    for (boot_id, again) in [("b2", false), ("b3", true)] {
        break_gpu(&world);
        assert_eq!(world.fleet().commands_for_agent(NODE).count(), 0);
        assert_eq!(reports(&world)[0].description.contains("same GPU GPU-1"), again);
        assert_eq!((reports(&world), pass(&world)), (vec![], 0), "it waits for the boot");
        register_boot(&world, NODE, "", boot_id);
        reports(&world);
        pass(&world);
        assert!(!world.node(NODE).wants_attention());
        world.advance(60).await;
    }
    want(&world, NODE, "replace", "");
    assert_eq!(planned(&world), ["order for a1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn host_fault_report_is_retried_until_provider_responds() {
    let world = reserved().await;
    world.cloud().answer_host_repair(Err(ProviderError::Ambiguous("time-out".to_owned())));
    world.cloud().answer_host_repair(Ok(Restart::NotOffered));
    break_gpu(&world);
    assert_eq!(reports(&world)[0], reports(&world)[0]);
    assert_eq!(planned(&world), ["order for a1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn host_is_reported_to_provider_as_faulty_when_a_restart_does_not_recover_it() {
    let world = reserved().await;
    lose(&world, NODE);
    pass(&world);
    restart(&world);
    world.advance(1).await;
    pass(&world);
    drain(&world, RepairAction::RepairHost);
    pass(&world);
    assert!(reports(&world)[0].description.contains("sends no heartbeats"));
}

/// Without a host repair, the reservation would keep returning the same broken host.
#[tokio::test(flavor = "current_thread")]
async fn provider_is_asked_to_repair_the_host_if_a_new_machine_has_a_quarantined_gpu() {
    let world = reserved().await;
    fault(&world);
    let (id, kind) = (|| "a1".to_owned(), FailureKind::NodeUnhealthy.into());
    world.launched("a4", "a");
    world.accept(Kind::FailInstance(FailInstance {
        instance_id: id(),
        kind,
        ..Default::default()
    }));
    world.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: id(),
        ..Default::default()
    }));
    world.accept(Kind::RecordTermination(RecordTermination { instance_id: id(), ended_ms: 0 }));
    register(&world, "m-a4", "");
    let node = world.node("m-a4");
    assert!(node.health.reason.contains("GPU-1 was given back as faulty"));
    assert_eq!(world.fleet().repair(&node).unwrap().action, RepairAction::RepairHost);
}

#[tokio::test(flavor = "current_thread")]
async fn host_repair_waits_ten_minutes_for_the_rebooted_node_to_report_its_gpus() {
    use navarch_proto::api::{NodeMetadata, RegisterNodeRequest};

    let world = reserved().await;
    break_gpu(&world);
    reports(&world);
    let metadata = Some(NodeMetadata { boot_id: "b2".to_owned(), ..NodeMetadata::default() });
    let request =
        Some(RegisterNodeRequest { node_id: NODE.to_owned(), metadata, ..Default::default() });
    world.accept(Kind::RegisterNode(navarch_proto::fleet::RegisterNode {
        request,
        ..Default::default()
    }));
    for (seconds, open) in [(599, 1), (1, 0)] {
        world.advance(seconds).await;
        reports(&world);
        assert_eq!(world.fleet().open_commands_of(NODE).count(), open);
    }
}
