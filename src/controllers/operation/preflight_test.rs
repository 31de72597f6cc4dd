//! Tests of the preflight check that new machines must pass before they accept work.

use navarch_proto::{
    api::{CommandResult, NodeStatus},
    fleet::{AcknowledgeCommand, MarkDelivered, proposal::Kind},
};

use crate::testing::fixture::{Fixture, NODE};

#[tokio::test(flavor = "current_thread")]
async fn node_that_passes_its_preflight_check_keeps_an_operators_cordon() {
    let mut fleet = Fixture::with(|pool| pool.preflight = "check-gpus".to_owned()).await;
    let (node_id, command_id) = (NODE.to_owned(), fleet.command(NODE).unwrap().id.to_string());
    let delivered =
        MarkDelivered { node_id: node_id.clone(), command_ids: vec![command_id.clone()] };
    fleet.world.accept(Kind::MarkDelivered(delivered));
    fleet.cordon(NODE, 0);
    fleet.run(1).await;
    let result = CommandResult::Succeeded.into();
    let passed = AcknowledgeCommand { node_id, command_id, result, ..Default::default() };
    fleet.world.accept(Kind::AcknowledgeCommand(passed));
    fleet.run(1).await;
    assert_eq!((fleet.status(NODE), fleet.command(NODE)), (NodeStatus::Cordoned, None));
    assert!(fleet.world.node(NODE).operator_hold().is_some());
}
