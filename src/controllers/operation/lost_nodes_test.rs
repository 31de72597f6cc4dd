//! Tests of when and in which order the machines of lost nodes are replaced.

use navarch_fleet::{InstanceState, OperationState};
use navarch_proto::{
    api::NodeStatus,
    fleet::{
        FailInstance, FailureKind, RecordPurchase, RecordTermination, TerminateInstance,
        proposal::Kind,
    },
};

use crate::testing::fixture::{Fixture, NODE, xid};

/// Terminates the machine of a failed or terminating instance, as the provider would.
pub(super) async fn record_termination(fleet: &mut Fixture, id: &str) {
    if fleet.world.instance(id).state == InstanceState::Failed {
        let terminate = TerminateInstance { instance_id: id.to_owned(), ..Default::default() };
        fleet.world.accept(Kind::TerminateInstance(terminate));
    }
    let gone = RecordTermination { instance_id: id.to_owned(), ..Default::default() };
    fleet.world.accept(Kind::RecordTermination(gone));
    fleet.run(0).await;
}

/// Fails the one requested instance.
pub(super) async fn fail_launch(fleet: &mut Fixture, kind: FailureKind) {
    let [instance_id] = fleet.requested().try_into().unwrap();
    let failure = FailInstance { instance_id, kind: kind.into(), ..Default::default() };
    fleet.world.accept(Kind::FailInstance(failure));
    fleet.run(0).await;
}

#[tokio::test(flavor = "current_thread")]
async fn lost_machine_is_removed_without_a_replacement_if_its_pool_is_above_its_target() {
    let mut fleet = Fixture::new().await;
    fleet.scale(4);
    fleet.lose("m-i3").await;
    fleet.finish_drain("m-i3").await;
    assert_eq!(
        (fleet.instance_state("m-i3"), fleet.requested()),
        (InstanceState::Terminating, vec![])
    );
    record_termination(&mut fleet, "i3").await;
    assert_eq!(fleet.requested(), [""; 0]);
    for node in [NODE, "m-i2", "m-i4", "m-i5"] {
        assert_eq!(fleet.status(node), NodeStatus::Active);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn repair_of_a_node_that_is_lost_before_its_verification_fails() {
    let mut fleet = Fixture::with(|pool| {
        (pool.auto_replace, pool.repair) = (false, vec!["reset-gpu".to_owned()]);
    })
    .await;
    fleet.event(NODE, xid(119, "reset-gpu", "GPU-0")).await;
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reset-gpu", "").await;
    fleet.lose(NODE).await;
    fleet.run(60).await;
    let state = fleet.world.fleet();
    let last = state.finished_operations().next_back().unwrap();
    assert_eq!(
        (last.state, last.message.contains("has recovered")),
        (OperationState::Failed, false)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn lost_machine_is_kept_if_its_heartbeats_resume_before_the_replacement_runs() {
    let mut fleet = Fixture::new().await;
    fleet.lose(NODE).await;
    assert_eq!(fleet.progress(NODE), "unreachable launch-replacement running");
    let [new] = fleet.requested().try_into().unwrap();
    fleet.find(NODE).await;
    assert_eq!((&*fleet.progress(NODE), fleet.status(NODE)), ("none", NodeStatus::Active));
    fleet.boot_requested().await;
    assert_eq!(
        (fleet.instance_state(NODE), fleet.status(NODE)),
        (InstanceState::Running, NodeStatus::Active)
    );
    assert_eq!(fleet.progress(&format!("m-{new}")), "scale-down drain running");
}

/// A full reservation has no spare capacity until the lost machine is terminated.
#[tokio::test(flavor = "current_thread")]
async fn lost_machine_is_removed_first_if_the_provider_has_no_capacity_for_its_replacement() {
    let mut fleet = Fixture::new().await;
    fleet.lose(NODE).await;
    assert_eq!(fleet.instance_state(NODE), InstanceState::Running);
    fail_launch(&mut fleet, FailureKind::Capacity).await;
    assert_eq!(
        (fleet.world.instance("i1").failure, fleet.requested()),
        (FailureKind::NodeLost, vec![])
    );
}

#[tokio::test(flavor = "current_thread")]
async fn pool_of_three_nodes_replaces_its_lost_machines_one_at_a_time() {
    let mut fleet = Fixture::with(|pool| pool.replace_per_hour_percent = 100).await;
    fleet.scale(3);
    fleet.run(1).await;
    for id in ["i1", "i2"] {
        fleet.finish_drain(&format!("m-{id}")).await;
        record_termination(&mut fleet, id).await;
    }
    fleet.configure(|spec| spec.pools[0].max_nodes = 3);
    fleet.lose("m-i3").await;
    fleet.lose("m-i4").await;
    let failures = |fleet: &Fixture| ["i3", "i4"].map(|id| fleet.world.instance(id).failure);
    let only_first = [FailureKind::NodeLost, FailureKind::default()];
    assert_eq!(failures(&fleet), only_first, "the first machine still exists");
    record_termination(&mut fleet, "i3").await;
    assert_eq!(failures(&fleet), only_first, "the pool is below its target");
    fleet.world.launched("i6", "a");
    fleet.run(1).await;
    assert_eq!(failures(&fleet), only_first, "the new machine is booting");
    fleet.register("m-i6", "boot-1");
    fleet.run(1).await;
    assert_eq!(failures(&fleet), [FailureKind::NodeLost; 2]);
}

#[tokio::test(flavor = "current_thread")]
async fn replacement_of_a_lost_machine_does_not_wait_for_the_drain_of_a_faulty_node() {
    let mut fleet = Fixture::with(|pool| pool.replace_per_hour_percent = 100).await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    fleet.lose("m-i3").await;
    assert_eq!(fleet.progress("m-i3"), "unreachable launch-replacement running");
    fleet.boot_requested().await;
    assert_eq!(
        (&*fleet.progress(NODE), fleet.world.instance("i3").failure),
        ("fault drain running", FailureKind::NodeLost)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn rejected_launch_of_a_replacement_is_retried_after_the_backoff() {
    let mut fleet = Fixture::new().await;
    fleet.lose(NODE).await;
    fail_launch(&mut fleet, FailureKind::Invalid).await;
    assert_eq!((fleet.requested(), fleet.instance_state(NODE)), (vec![], InstanceState::Running));
    fleet.run(40).await;
    assert_eq!(fleet.requested().len(), 1, "{:?}", fleet.info(NODE));
    fleet.boot_requested().await;
    assert_eq!(fleet.world.instance("i1").failure, FailureKind::NodeLost);
}

#[rstest::rstest]
#[case::default_budget(0)]
#[case::no_hourly_limit(100)]
#[tokio::test(flavor = "current_thread")]
async fn replacement_that_never_registers_is_retried_at_once_and_then_after_the_backoff(
    #[case] per_hour_percent: u32,
) {
    let mut fleet = Fixture::with(|pool| pool.replace_per_hour_percent = per_hour_percent).await;
    fleet.lose(NODE).await;
    for _ in 0..2 {
        assert_eq!(fleet.requested().len(), 1, "{:?}", fleet.info(NODE));
        let instance_id = fleet.requested().concat();
        fleet.world.accept(Kind::RecordPurchase(RecordPurchase {
            instance_id: instance_id.clone(),
            provider_ref: format!("m-{instance_id}"),
            ..Default::default()
        }));
        fleet.run(600).await;
        fleet.world.accept(Kind::FailInstance(FailInstance {
            instance_id: instance_id.clone(),
            kind: FailureKind::Stale.into(),
            ..Default::default()
        }));
        record_termination(&mut fleet, &instance_id).await;
    }
    fleet.run(119).await;
    assert_eq!((fleet.requested(), fleet.instance_state(NODE)), (vec![], InstanceState::Running));
    fleet.run(1).await;
    assert_eq!(fleet.requested().len(), 1, "{:?}", fleet.info(NODE));
}
