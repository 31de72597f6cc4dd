use std::sync::Arc;

use navarch_fleet::{GPU_PROCESSES_LABEL, HIGHEST_LEVEL};
use navarch_proto::{
    api::{GpuProcesses, NodeMetadata, RegisterNodeRequest},
    fleet::{
        AdvanceOperation, CreateOperation, FinishDrain, RegisterNode, ScalePool,
        advance_operation::Change,
    },
};
use navarch_provider::MachineState;
use navarch_store::{
    Author,
    testing::{TestGroup, propose, raise_level_to},
};

use super::*;
use crate::{
    instance::terminator::Terminator,
    testing::{Call, TestFleet, pool, spec},
};

const NODE: &str = "m-i1";

/// Returns a fleet at `level` with one machine, whose agent reports GPU processes.
fn old_fleet(level: u32) -> TestFleet {
    let world = TestFleet::of(TestGroup::at_level(level), spec(vec![pool("a", 0, 5)]));
    world.launched("i1", "a");
    let labels = [(GPU_PROCESSES_LABEL.to_owned(), "true".to_owned())].into();
    let request = Some(RegisterNodeRequest {
        node_id: NODE.to_owned(),
        provider: "cloud".to_owned(),
        metadata: Some(NodeMetadata { labels, ..NodeMetadata::default() }),
        ..RegisterNodeRequest::default()
    });
    world.accept(Kind::RegisterNode(RegisterNode { request, ..RegisterNode::default() }));
    world
}

fn as_controller(world: &TestFleet, kind: Kind) {
    let author = Author::controller("old", world.fleet().session().id.0);
    propose(&world.store, kind, &author).unwrap();
}

/// Raises the level, and returns the new leader's terminator. The machine is still running.
async fn upgrade(world: &mut TestFleet) -> Terminator {
    assert_eq!(world.instance("i1").state, InstanceState::Terminating);
    world.advance(60).await;
    raise_level_to(&world.store, HIGHEST_LEVEL);
    world.new_session();
    world.cloud().script_lookups([Some(MachineState::Running); 100]);
    Terminator::new(Arc::clone(&world.providers), world.schedulers())
}

/// Runs the terminator for three minutes, and returns whether it has called for the termination.
async fn is_sent(world: &TestFleet, terminator: &mut Terminator, in_use: bool) -> bool {
    for _ in 0..36 {
        world.heartbeat(NODE, 0.0);
        let (processes, now) =
            (GpuProcesses { in_use, ..Default::default() }, world.store.log_time());
        world.liveness.witnesses().record_processes(world.node(NODE).number, processes, now);
        world.reconcile(terminator);
        world.advance(5).await;
    }
    world.cloud().take_calls().iter().any(|call| matches!(call, Call::Terminate(_)))
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn termination_from_level_1_waits_until_the_job_ends_or_an_operator_forces_it(
    #[values(false, true)] is_forced: bool,
) {
    let mut world = old_fleet(1);
    let terminate = TerminateInstance { instance_id: "i1".to_owned(), ..Default::default() };
    as_controller(&world, Kind::TerminateInstance(terminate.clone()));
    let mut terminator = upgrade(&mut world).await;
    assert!(!is_sent(&world, &mut terminator, true).await);
    if is_forced {
        let witness = Witness::Busy.into();
        world.accept(Kind::TerminateInstance(TerminateInstance { witness, ..terminate }));
    }
    assert!(is_sent(&world, &mut terminator, is_forced).await);
}

#[tokio::test(flavor = "current_thread")]
async fn termination_from_level_2_returns_to_its_operation() {
    let mut world = old_fleet(2);
    world.accept(Kind::ScalePool(ScalePool { pool: "a".to_owned(), ..Default::default() }));
    let (node_id, cause) = (|| NODE.to_owned(), Cause::ScaleDown.to_string());
    let create = CreateOperation { node_id: node_id(), cause, ..Default::default() };
    as_controller(&world, Kind::CreateOperation(create));
    let start = |step: &str| {
        Kind::AdvanceOperation(AdvanceOperation {
            operation_id: world.node(NODE).operation().unwrap().id.0,
            node_id: node_id(),
            step: step.to_owned(),
            change: Change::Start.into(),
            witness: Witness::Idle.into(),
            ..Default::default()
        })
    };
    as_controller(&world, start("drain"));
    as_controller(
        &world,
        Kind::FinishDrain(FinishDrain { node_id: node_id(), ..Default::default() }),
    );
    as_controller(&world, start("terminate"));
    let mut terminator = upgrade(&mut world).await;
    assert!(!is_sent(&world, &mut terminator, true).await);
    assert_eq!(world.instance("i1").state, InstanceState::Running);
    assert_eq!(world.node(NODE).operation().unwrap().cause, Cause::ScaleDown);
}
