//! Tests of the preflight check that new machines must pass before they accept work.

use navarch_fleet::{InstanceState, SchedulingState};
use navarch_proto::{
    api::CommandResult,
    fleet::{AcknowledgeCommand, ApplyFleetSpec, BeginAdoption, CordonNode, EndAdoption},
};

use super::*;

/// Returns a fleet whose pool has a preflight check and one node that has just registered.
async fn joined() -> TestFleet {
    let world = TestFleet::at_level(1, spec(vec![pool("a", 1, 2)]));
    world.advance(1).await;
    let checked = PoolSpec { preflight: "check-gpus".to_owned(), ..pool("a", 1, 2) };
    let spec = Some(spec(vec![checked]));
    world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec { spec, ..ApplyFleetSpec::default() }));
    world.running("a1", "a");
    assert_eq!(world.node("m-a1").administrative, SchedulingState::Cordoned, "no work yet");
    world
}

/// Lets the replacer queue the preflight command, then acknowledges it with `result`.
fn check(world: &TestFleet, result: CommandResult) {
    heartbeat(world);
    world.reconcile(&mut replacer(world));
    let fleet = world.fleet();
    let command = fleet.open_commands_of("m-a1").next().expect("the check");
    assert_eq!(command.parameters["name"], "check-gpus");
    assert_eq!(planned(world), [""; 0], "asked once");
    world.accept(Kind::AcknowledgeCommand(AcknowledgeCommand {
        node_id: "m-a1".to_owned(),
        command_id: command.id.to_string(),
        result: result.into(),
        error: "7 of 8 GPUs answer".to_owned(),
        ..AcknowledgeCommand::default()
    }));
    world.reconcile(&mut replacer(world));
}

#[tokio::test(flavor = "current_thread")]
async fn node_is_uncordoned_after_passing_its_preflight_check() {
    let world = joined().await;
    check(&world, CommandResult::Succeeded);
    assert_eq!(world.node("m-a1").administrative, SchedulingState::Active);
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn failed_preflight_check_fails_instance_and_delays_next_launch() {
    let world = joined().await;
    check(&world, CommandResult::Failed);
    let fleet = world.fleet();
    let instance = fleet.instance("a1").unwrap();
    assert_eq!(instance.state, InstanceState::Failed);
    assert!(instance.status_message.contains("7 of 8 GPUs"), "{}", instance.status_message);
    assert!(!fleet.pool("a").unwrap().launch_failures.is_empty(), "the next order waits");
}

#[tokio::test(flavor = "current_thread")]
async fn passing_the_preflight_check_does_not_remove_an_operators_cordon() {
    let world = joined().await;
    let node_id = "m-a1".to_owned();
    world.accept(Kind::CordonNode(CordonNode { node_id, ..CordonNode::default() }));
    assert_eq!(planned(&world), [""; 0]);
    assert_eq!(world.node("m-a1").administrative, SchedulingState::Cordoned);
}

#[tokio::test(flavor = "current_thread")]
async fn machine_launched_before_a_backup_restore_skips_the_preflight_check() {
    let world = joined().await;
    world.advance(1).await;
    let (machine_tag, restored_ms) = ("cluster-1".to_owned(), world.now_ms());
    world.accept(Kind::BeginAdoption(BeginAdoption {
        machine_tag,
        snapshot_index: 1,
        restored_ms,
    }));
    world.accept(Kind::EndAdoption(EndAdoption {}));
    world.running("a2", "a");
    heartbeat(&world);
    world.reconcile(&mut replacer(&world));
    assert_eq!(world.node("m-a1").administrative, SchedulingState::Active);
    let checks = |node| world.fleet().commands_of(node).len();
    assert_eq!([checks("m-a1"), checks("m-a2")], [0, 1], "only the new machine is checked");
}
