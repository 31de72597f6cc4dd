//! Tests that an operator's cordon and observe mode prevent Navarch from disrupting a machine.

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::{HealthStatus::Unhealthy, NodeStatus},
    fleet::{
        CancelOperation, CordonNode, CreateOperation, RecordSchedulerNodes, RejectionCode,
        SchedulerNodeRecord, SetPoolTarget, TerminateInstance, proposal::Kind,
    },
};

use crate::testing::fixture::{Fixture, HOUR, NODE, check, xid};

fn assert_untouched(fleet: &Fixture) {
    assert_eq!((fleet.command(NODE), fleet.requested()), (None, vec![]));
    assert_eq!(fleet.instance_state(NODE), InstanceState::Running);
    assert_eq!(fleet.world.cloud().take_calls(), []);
}

fn hold_in_scheduler(fleet: &Fixture, is_automatic: bool) {
    let (node_id, cordoned_by_others) = (NODE.to_owned(), "new cables".to_owned());
    let nodes = vec![SchedulerNodeRecord {
        node_id,
        cordoned_by_others,
        is_automatic,
        ..Default::default()
    }];
    fleet
        .world
        .accept(Kind::RecordSchedulerNodes(RecordSchedulerNodes { nodes, joined: Vec::new() }));
}

fn observe(fleet: &Fixture) {
    fleet.configure(|spec| {
        drop(spec.providers[0].options.insert("mode".to_owned(), "observe".to_owned()))
    });
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn machine_in_maintenance_is_kept_despite_missing_driver_and_missed_heartbeats(
    #[values(false, true)] in_scheduler: bool,
) {
    let mut fleet = Fixture::new().await;
    fleet.world.cloud().offer_restarts();
    if in_scheduler {
        hold_in_scheduler(&fleet, false)
    } else {
        fleet.cordon(NODE, 0)
    }
    for _ in 0..3 {
        fleet.report(NODE, vec![check(Unhealthy)]).await;
    }
    fleet.lose(NODE).await;
    fleet.run(48 * HOUR).await;
    assert_untouched(&fleet);
    assert!(fleet.info(NODE).message.contains("is in maintenance"), "{:?}", fleet.info(NODE));
    fleet.find(NODE).await;
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.progress(NODE), "none");
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_the_workload_scheduler_cordoned_automatically_is_still_repaired() {
    let mut fleet = Fixture::new().await;
    hold_in_scheduler(&fleet, true);
    fleet.lose(NODE).await;
    assert_eq!(fleet.requested().len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn faulty_node_left_cordoned_raises_an_alert_and_is_then_replaced_without_gpu_quarantine() {
    let mut fleet = Fixture::new().await;
    fleet.cordon(NODE, 0);
    fleet.run(100 * HOUR).await;
    fleet.event(NODE, xid(64, "replace", "m-i1-gpu0")).await;
    fleet.run(59 * HOUR).await;
    assert_eq!(fleet.alerts(), [""; 0]);
    fleet.run(2 * HOUR).await;
    assert_eq!(fleet.alerts(), ["maintenance-ending/1"]);
    assert_untouched(&fleet);
    fleet.run(11 * HOUR).await;
    fleet.boot_requested().await;
    fleet.finish_drain(NODE).await;
    assert_eq!((fleet.instance_state(NODE), fleet.quarantined()), (InstanceState::Failed, vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn cordoning_a_node_cancels_its_pending_gpu_reset() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    fleet.finish_drain(NODE).await;
    assert!(fleet.command(NODE).is_some());
    let before = fleet.world.fleet().last_event_index();
    fleet.cordon(NODE, 0);
    let state = fleet.world.fleet();
    let cordon = state.events_since(before, usize::MAX).find(|one| one.kind == "node-cordoned");
    assert_eq!(cordon.unwrap().reason, "driver upgrade");
    fleet.run(HOUR).await;
    assert_untouched(&fleet);
}

#[tokio::test(flavor = "current_thread")]
async fn check_failures_during_a_cordon_start_no_repair_when_the_cordon_expires() {
    let mut fleet = Fixture::new().await;
    fleet.cordon(NODE, fleet.world.now_ms() + HOUR * 1_000);
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    fleet.run(HOUR).await;
    assert_eq!(
        (fleet.world.node(NODE).operator_hold(), fleet.progress(NODE)),
        (None, "none".to_owned())
    );
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active);
}

#[tokio::test(flavor = "current_thread")]
async fn uncordoning_a_node_ignores_its_failing_health_check_until_it_passes_and_fails_again() {
    let mut fleet = Fixture::new().await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    fleet.uncordon(NODE);
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active);
    fleet.report(NODE, vec![]).await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Unhealthy);
}

#[tokio::test(flavor = "current_thread")]
async fn node_stays_out_of_service_after_an_operator_cancels_its_repair() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    let operation_id = fleet.operation(NODE).unwrap().id.0;
    fleet.world.accept(Kind::CancelOperation(CancelOperation {
        operation_id,
        by_operator: true,
        ..Default::default()
    }));
    fleet.run(HOUR).await;
    assert_eq!(
        (fleet.status(NODE), fleet.progress(NODE)),
        (NodeStatus::Unhealthy, "fault drain waiting".to_owned())
    );
}

#[tokio::test(flavor = "current_thread")]
async fn reboot_requested_by_an_operator_runs_on_a_cordoned_node_and_keeps_it_cordoned() {
    let mut fleet = Fixture::new().await;
    fleet.cordon(NODE, 0);
    let (node_id, cause, action) = (NODE.to_owned(), "operator".to_owned(), "reboot".to_owned());
    fleet.world.accept(Kind::CreateOperation(CreateOperation {
        node_id,
        cause,
        action,
        ..Default::default()
    }));
    fleet.run(1).await;
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reboot", "").await;
    fleet.report(NODE, vec![]).await;
    assert_eq!(
        (fleet.status(NODE), fleet.world.node(NODE).reason()),
        (NodeStatus::Cordoned, "driver upgrade")
    );
}

#[tokio::test(flavor = "current_thread")]
async fn machine_in_maintenance_is_removed_by_a_manual_scale_down_but_not_an_automatic_one() {
    let mut fleet = Fixture::new().await;
    fleet.cordon(NODE, 0);
    fleet.world.accept(Kind::SetPoolTarget(SetPoolTarget {
        pool: "a".to_owned(),
        target: 4,
        ..Default::default()
    }));
    fleet.run(1).await;
    assert_eq!(
        (fleet.progress(NODE), fleet.progress("m-i2")),
        ("none".to_owned(), "scale-down drain running".to_owned())
    );
    fleet.scale(3);
    fleet.run(1).await;
    assert_eq!(fleet.progress(NODE), "scale-down drain running");
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn observe_mode_disrupts_no_node_and_skipped_actions_do_not_run_after_it_ends(
    #[values(1, navarch_fleet::HIGHEST_LEVEL)] level: u32,
) {
    let mut fleet = Fixture::at_level(level, |_| {}).await;
    fleet.world.cloud().offer_restarts();
    observe(&fleet);
    fleet.lose(NODE).await;
    fleet.event("m-i2", xid(79, "reboot", "m-i2-gpu0")).await;
    fleet.scale(2);
    fleet.run(HOUR).await;
    assert_untouched(&fleet);
    fleet.scale(5);
    fleet.find(NODE).await;
    fleet.uncordon("m-i2");
    fleet.configure(|spec| spec.providers[0].options.clear());
    fleet.run(HOUR).await;
    assert_eq!(fleet.world.fleet().inactive_nodes().count(), 0);
    assert_eq!(
        (fleet.world.events("node-draining"), fleet.world.events("instance-terminating")),
        (vec![], vec![])
    );
}

#[tokio::test(flavor = "current_thread")]
async fn operators_termination_request_is_rejected_in_observe_mode_instead_of_deferred() {
    let fleet = Fixture::new().await;
    observe(&fleet);
    let terminate = TerminateInstance { instance_id: "i1".to_owned(), ..Default::default() };
    assert_eq!(fleet.world.reject(Kind::TerminateInstance(terminate)), RejectionCode::Precondition);
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_with_an_expiry_does_not_replace_a_cordon_without_one() {
    let fleet = Fixture::new().await;
    fleet.cordon(NODE, 0);
    let timed =
        CordonNode { node_id: NODE.to_owned(), until_ms: u64::MAX / 2, ..Default::default() };
    assert_eq!(fleet.world.reject(Kind::CordonNode(timed)), RejectionCode::Precondition);
}
