//! Tests of the repairs that are tried before an unhealthy node is replaced.

use navarch_fleet::{REPAIR_LABEL, Repair, RepairAction, RepairStep, SchedulingState};
use navarch_proto::{
    api::{CommandResult, DecidingEvent, GpuInfo, NodeMetadata, RegisterNodeRequest},
    fleet::{AcknowledgeCommand, CordonNode, FinishDrain, RecordVerdict, RegisterNode},
    timestamp::from_unix_ms,
};

use super::*;
use crate::{operation::restarter::Restarter, testing::Call};

#[path = "host_repairs_test.rs"]
mod host_repairs;

const NODE: &str = "m-a1";

/// Registers a node whose agent is allowed to perform `repairs`.
fn register(world: &TestFleet, node_id: &str, repairs: &str) {
    register_boot(world, node_id, repairs, "b1");
}

fn register_boot(world: &TestFleet, node_id: &str, repairs: &str, boot_id: &str) {
    let request = RegisterNodeRequest {
        node_id: node_id.to_owned(),
        provider: "cloud".to_owned(),
        zone: "z1".to_owned(),
        gpus: vec![GpuInfo { uuid: "GPU-1".to_owned(), ..GpuInfo::default() }],
        metadata: Some(NodeMetadata {
            labels: [(REPAIR_LABEL.to_owned(), repairs.to_owned())].into(),
            boot_id: boot_id.to_owned(),
            ..NodeMetadata::default()
        }),
        ..RegisterNodeRequest::default()
    };
    let request = Some(request);
    world.accept(Kind::RegisterNode(RegisterNode { request, ..RegisterNode::default() }));
}

/// Returns a fleet with a pool of three nodes, one of whose agents is allowed to perform `repairs`.
async fn able(repairs: &str) -> TestFleet {
    let world = roomy(3);
    world.advance(1).await;
    register(&world, NODE, repairs);
    world
}

/// Records an unhealthy verdict that calls for `action`. `requested_by` names the requester, or is
/// empty for an automatic verdict.
fn want(world: &TestFleet, node_id: &str, action: &str, requested_by: &str) {
    let event = DecidingEvent {
        gpu_uuid: "GPU-1".to_owned(),
        action: action.to_owned(),
        requested_by: requested_by.to_owned(),
        ..DecidingEvent::default()
    };
    let events = if requested_by.is_empty() { UNHEALTHY } else { UNKNOWN };
    world.accept(Kind::RecordVerdict(RecordVerdict {
        node_id: node_id.to_owned(),
        verdict: UNHEALTHY.into(),
        events: events.into(),
        rule: format!("{requested_by}{action}"),
        node_incarnation: world.node(node_id).incarnation,
        deciding_event: Some(event),
        ..RecordVerdict::default()
    }));
}

fn fault(world: &TestFleet) {
    want(world, NODE, "reset-gpu", "");
}

fn repair(world: &TestFleet) -> Option<(RepairAction, RepairStep)> {
    world.fleet().repair(&world.node(NODE)).map(|Repair { action, step }| (action, step))
}

fn pass(world: &TestFleet) -> u32 {
    heartbeat(world);
    world.reconcile(&mut replacer(world)).steps
}

fn finish_drain(world: &TestFleet) {
    let node_id = NODE.to_owned();
    world.accept(Kind::FinishDrain(FinishDrain { node_id, ..FinishDrain::default() }));
}

/// Queues the repair command for the drained node and acknowledges it with `result`.
fn make(world: &TestFleet, action: RepairAction, result: CommandResult) {
    assert_eq!(repair(world), Some((action, RepairStep::Ready)));
    pass(world);
    assert_eq!(repair(world), Some((action, RepairStep::Running)));
    assert_eq!(pass(world), 0, "the command must be queued only once");
    let fleet = world.fleet();
    let command = fleet.open_commands_of(NODE).next().unwrap();
    assert_eq!(command.parameters["boot_id"], "b1");
    world.accept(Kind::AcknowledgeCommand(AcknowledgeCommand {
        node_id: NODE.to_owned(),
        command_id: command.id.to_string(),
        result: result.into(),
        ..AcknowledgeCommand::default()
    }));
}

/// Drains the node in preparation for `action`.
fn drain(world: &TestFleet, action: RepairAction) {
    assert_eq!(repair(world), Some((action, RepairStep::Due)));
    pass(world);
    assert_eq!(repair(world), Some((action, RepairStep::Draining)));
    assert_eq!(pass(world), 0, "it waits for the work on the node");
    finish_drain(world);
}

#[tokio::test(flavor = "current_thread")]
async fn repeated_faults_escalate_from_reset_to_reboot_to_replacement() {
    let world = able("reset-gpu,reboot").await;
    for action in [RepairAction::ResetGpu, RepairAction::Reboot] {
        fault(&world);
        drain(&world, action);
        make(&world, action, CommandResult::Succeeded);
        pass(&world);
        let node = world.node(NODE);
        assert_eq!((node.administrative, node.health.latched), (SchedulingState::Active, false));
        assert_eq!(world.fleet().pool_counts("a").being_replaced, 0);
        // The next fault follows soon enough to show that the repair did not help.
        world.advance(3_600).await;
    }
    fault(&world);
    assert_eq!(repair(&world), Some((RepairAction::Replace, RepairStep::Due)));
    assert_eq!(planned(&world), ["order for a1"], "at once");
    let kinds: Vec<_> = world.fleet().gpu_record("GPU-1").unwrap().incidents().to_vec();
    let texts: Vec<_> = kinds.iter().map(|one| &*one.text).collect();
    assert!(texts.contains(&"reset-gpu") && texts.contains(&"reboot"), "{texts:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn failed_gpu_reset_escalates_to_reboot_and_failed_reboot_to_replacement() {
    let world = able("reset-gpu, reboot").await;
    fault(&world);
    drain(&world, RepairAction::ResetGpu);
    make(&world, RepairAction::ResetGpu, CommandResult::Failed);
    make(&world, RepairAction::Reboot, CommandResult::Failed);
    assert_eq!(repair(&world), Some((RepairAction::Replace, RepairStep::Due)));
    assert_eq!(planned(&world), ["order for a1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn rebooting_node_is_not_replaced_before_reboot_deadline() {
    let world = able("reboot").await;
    fault(&world);
    drain(&world, RepairAction::Reboot);
    pass(&world);
    world.advance(120).await;
    lose(&world, NODE);
    assert_eq!(
        (repair(&world), planned(&world)),
        (Some((RepairAction::Reboot, RepairStep::Running)), vec![])
    );
    world.advance(3_600 + 1_800).await;
    world.accept(Kind::ExpireCommands(navarch_proto::fleet::ExpireCommands {}));
    // The provider does not support restarts.
    pass(&world);
    restart(&world);
    let lost = ["fail a1 FAILURE_KIND_NODE_LOST"];
    assert_eq!(planned(&world), lost, "it does not come back");
}

fn restart(world: &TestFleet) {
    world.reconcile(&mut Restarter::new(Arc::clone(&world.providers), world.schedulers()));
}

#[tokio::test(flavor = "current_thread")]
async fn lost_machine_is_restarted_once_before_replacement() {
    let world = able("").await;
    world.clouds["cloud"].offer_restarts();
    lose(&world, NODE);
    pass(&world);
    restart(&world);
    restart(&world);
    let asked = [Call::Restart(NODE.to_owned())];
    assert_eq!(world.clouds["cloud"].take_calls(), asked);
    assert_eq!(planned(&world), [""; 0], "it has time to come back");
    let fleet = world.fleet();
    let command = fleet.open_commands_of(NODE).next().unwrap();
    world.accept(Kind::AcknowledgeCommand(AcknowledgeCommand {
        node_id: NODE.to_owned(),
        command_id: command.id.to_string(),
        result: CommandResult::Succeeded.into(),
        ..AcknowledgeCommand::default()
    }));
    assert_eq!(planned(&world), [""; 0], "its first heartbeat is on its way");
    find(&world, NODE).await;
    assert_eq!(planned(&world), [""; 0], "it is back");
    lose(&world, NODE);
    assert_eq!(planned(&world), ["order for a1"], "again so soon");
}

#[tokio::test(flavor = "current_thread")]
async fn machine_being_reclaimed_by_provider_is_drained_while_its_replacement_launches() {
    let world = able("").await;
    let event = DecidingEvent {
        gpu_index: -1,
        action: "replace".to_owned(),
        leaves_at: Some(from_unix_ms(world.now_ms() + 120_000)),
        ..DecidingEvent::default()
    };
    world.accept(Kind::RecordVerdict(RecordVerdict {
        node_id: NODE.to_owned(),
        verdict: UNHEALTHY.into(),
        events: UNHEALTHY.into(),
        rule: "cloud-takes-machine".to_owned(),
        node_incarnation: world.node(NODE).incarnation,
        deciding_event: Some(event),
        ..RecordVerdict::default()
    }));
    assert_eq!(planned(&world), ["order for a1"]);
    pass(&world);
    assert_eq!(planned(&world), ["drain m-a1"], "before the other one runs");
    pass(&world);
    finish_drain(&world);
    assert_eq!(planned(&world), ["terminate a1"]);
    pass(&world);
    assert_eq!(world.fleet().given_up_gpus().count(), 0);
}

#[tokio::test(flavor = "current_thread")]
async fn cordoned_node_is_repaired_only_on_request_and_stays_cordoned() {
    let world = able("reset-gpu").await;
    let node_id = NODE.to_owned();
    world.accept(Kind::CordonNode(CordonNode { node_id, ..CordonNode::default() }));
    fault(&world);
    assert_eq!(repair(&world), None);
    want(&world, NODE, "reset-gpu", "operator");
    drain(&world, RepairAction::ResetGpu);
    make(&world, RepairAction::ResetGpu, CommandResult::Succeeded);
    pass(&world);
    let node = world.node(NODE);
    assert_eq!((node.administrative, node.health.latched), (SchedulingState::Cordoned, false));
}

#[tokio::test(flavor = "current_thread")]
async fn repair_is_skipped_if_agent_is_not_allowed_to_perform_it() {
    let world = able("").await;
    fault(&world);
    assert_eq!((repair(&world), planned(&world)), (None, vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn repair_requested_by_an_operator_bypasses_the_disruption_budget_and_does_not_escalate() {
    let world = able("reboot").await;
    lose(&world, "m-a2");
    pass(&world);
    want(&world, NODE, "reboot", "operator");
    pass(&world);
    assert_eq!(
        repair(&world),
        Some((RepairAction::Reboot, RepairStep::Draining)),
        "one is out already"
    );
    finish_drain(&world);
    make(&world, RepairAction::Reboot, CommandResult::Failed);
    assert_eq!(repair(&world), Some((RepairAction::Reboot, RepairStep::Failed)));
    pass(&world);
    let node = world.node(NODE);
    assert_eq!((node.administrative, node.health.latched), (SchedulingState::Active, true));
    world.advance(3_600).await;
    assert_eq!(pass(&world), 0, "nothing more");

    want(&world, NODE, "reboot", "operator");
    assert_eq!(repair(&world), Some((RepairAction::Reboot, RepairStep::Due)), "asked for again");
    want(&world, NODE, "replace", "operator");
    pass(&world);
    assert!(world.fleet().instance("a1").unwrap().is_being_replaced());
}
