//! Tests that work in progress continues when the group reaches feature level 2.

use navarch_fleet::{FleetState, InstanceState};
use navarch_proto::{
    api::NodeStatus,
    fleet::{DrainNode, proposal::Kind},
};

use crate::testing::fixture::{Fixture, HOUR, NODE, xid};

/// Raises the feature level to the highest, and checks that the converted state survives a snapshot.
pub(crate) async fn raise(fleet: &mut Fixture) {
    fleet.world.raise_level_to(navarch_fleet::HIGHEST_LEVEL);
    fleet.run(1).await;
    let (state, mut bytes) = (fleet.world.fleet(), Vec::new());
    state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut &*bytes).unwrap();
    assert!(restored.nodes().eq(state.nodes()));
    assert_eq!(restored.hash(), state.hash());
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn upgrade_to_feature_level_2_during_a_repair_does_not_repeat_the_gpu_reset_or_reboot(
    #[values(0, 1, 2, 3, 4, 5, 6)] raised_before: u32,
) {
    let mut fleet = Fixture::at_level(1, |_| {}).await;
    for step in 0..=6 {
        if step == raised_before {
            raise(&mut fleet).await;
        }
        match step {
            0 => fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await,
            1 => fleet.finish_drain(NODE).await,
            2 => fleet.answer(NODE, "reset-gpu", "the GPU does not respond").await,
            3 => fleet.answer(NODE, "reboot", "1 of 2 GPUs respond").await,
            4 => fleet.boot_requested().await,
            _ => fleet.run(1).await,
        }
    }
    let state = fleet.world.fleet();
    assert_eq!((state.commands_of(NODE).len(), state.instance_count()), (2, 6));
    assert_eq!(
        (fleet.instance_state(NODE), fleet.world.events("node-draining").len()),
        (InstanceState::Failed, 1)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn cordons_drains_and_interruption_notices_survive_the_upgrade_to_feature_level_2() {
    let mut fleet = Fixture::at_level(1, |_| {}).await;
    fleet.scale(4);
    fleet.run(1).await;
    fleet.cordon("m-i2", 0);
    let (node_id, deadline_ms) = ("m-i3".to_owned(), fleet.world.now_ms() + HOUR * 1_000);
    fleet.world.accept(Kind::DrainNode(DrainNode { node_id, deadline_ms, ..Default::default() }));
    fleet.event("m-i4", fleet.notice(600)).await;
    fleet.event("m-i5", fleet.notice(14 * 24 * HOUR)).await;
    raise(&mut fleet).await;
    assert_eq!(fleet.progress(NODE), "scale-down drain running");
    assert_eq!(
        (fleet.status("m-i2"), fleet.world.node("m-i2").reason()),
        (NodeStatus::Cordoned, "driver upgrade")
    );
    assert_eq!(
        (fleet.deadline("m-i3"), fleet.progress("m-i3")),
        (Some(HOUR - 3), "none".to_owned())
    );
    assert_eq!(
        (fleet.deadline("m-i4"), fleet.progress("m-i4")),
        (Some(597), "interruption drain running".to_owned())
    );
    assert_eq!(fleet.status("m-i5"), NodeStatus::Active);
}

#[tokio::test(flavor = "current_thread")]
async fn preflight_check_and_machine_restart_in_progress_survive_a_feature_level_upgrade() {
    let mut fleet = Fixture::at_level(1, |pool| pool.preflight = "burn-in".to_owned()).await;
    fleet.world.cloud().offer_restarts();
    fleet.answer("m-i2", "burn-in", "").await;
    fleet.lose("m-i2").await;
    let before = [NODE, "m-i2"].map(|node| fleet.command(node).unwrap().id.clone());
    raise(&mut fleet).await;
    assert_eq!([NODE, "m-i2"].map(|node| fleet.operation(node).unwrap().command.unwrap()), before);
    fleet.answer(NODE, "burn-in", "").await;
    fleet.answer("m-i2", "reboot", "").await;
    fleet.find("m-i2").await;
    fleet.report("m-i2", vec![]).await;
    assert_eq!([NODE, "m-i2"].map(|node| fleet.status(node)), [NodeStatus::Active; 2]);
}
