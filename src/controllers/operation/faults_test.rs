//! Tests of the drains, repairs and replacements that follow a node's health fault.

use navarch_fleet::{InstanceState, OperationState};
use navarch_proto::{
    api::{HealthStatus::*, NodeStatus},
    fleet::{CreateOperation, FailureKind, proposal::Kind},
};

use crate::testing::fixture::{Fixture, HOUR, NODE, check, xid};

const GPU: &str = "m-i1-gpu0";

#[tokio::test(flavor = "current_thread")]
async fn node_returns_to_service_after_a_gpu_reset_only_once_a_new_health_report_passes() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
    assert_eq!(fleet.progress(NODE), "fault drain running");
    assert_eq!((fleet.deadline(NODE), fleet.command(NODE)), (Some(HOUR), None));
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reset-gpu", "").await;
    assert_eq!(
        (fleet.progress(NODE), fleet.status(NODE)),
        ("fault verify running".to_owned(), NodeStatus::Draining)
    );
    let state = fleet.world.fleet();
    let changes = state.events_since(0, usize::MAX).filter(|one| one.kind == "node-health-changed");
    assert_eq!(changes.last().unwrap().reason, "no condition blocks new work on the node");
    fleet.report(NODE, vec![]).await;
    assert_eq!((fleet.progress(NODE), fleet.status(NODE)), ("none".to_owned(), NodeStatus::Active));
    let ends: Vec<_> = fleet.world.fleet().finished_operations().map(|one| one.state).collect();
    assert_eq!(ends, [OperationState::Succeeded]);
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn more_severe_fault_from_the_same_health_rule_escalates_the_repair(
    #[values(false, true)] is_during_reset: bool,
) {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
    if is_during_reset {
        fleet.finish_drain(NODE).await;
    }
    fleet.event(NODE, xid(154, "reboot", GPU)).await;
    if is_during_reset {
        fleet.answer(NODE, "reset-gpu", "").await;
        fleet.report(NODE, vec![]).await;
    } else {
        fleet.finish_drain(NODE).await;
    }
    assert_eq!(fleet.status(NODE), NodeStatus::Draining);
    fleet.answer(NODE, "reboot", "").await;
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active);
}

#[tokio::test(flavor = "current_thread")]
async fn single_health_check_failure_makes_the_node_unschedulable_but_starts_no_repair() {
    let mut fleet = Fixture::new().await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    assert_eq!(
        (fleet.progress(NODE), fleet.status(NODE)),
        ("none".to_owned(), NodeStatus::Unhealthy)
    );
    for _ in 0..3 {
        fleet.report(NODE, vec![check(Unknown)]).await;
        fleet.run(HOUR).await;
    }
    assert_eq!(
        (fleet.progress(NODE), fleet.status(NODE)),
        ("none".to_owned(), NodeStatus::Unhealthy)
    );
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active);
    assert_eq!(fleet.world.events("operation"), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn drain_is_undone_if_the_failing_check_passes_before_the_node_is_drained() {
    let mut fleet = Fixture::new().await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    assert_eq!(fleet.progress(NODE), "fault drain running");
    fleet.report(NODE, vec![]).await;
    assert_eq!((fleet.progress(NODE), fleet.status(NODE)), ("none".to_owned(), NodeStatus::Active));
}

#[tokio::test(flavor = "current_thread")]
async fn machine_is_replaced_if_its_health_check_still_fails_after_a_reboot() {
    let mut fleet = Fixture::new().await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reboot", "").await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    assert_eq!(fleet.progress(NODE), "fault launch-replacement running");
    fleet.boot_requested().await;
    assert_eq!(fleet.world.instance("i1").failure, FailureKind::NodeUnhealthy);
    assert_eq!(fleet.quarantined(), [GPU, "m-i1-gpu1"], "the check names no GPU");
}

#[tokio::test(flavor = "current_thread")]
async fn recurring_fault_escalates_to_the_next_repair_and_quarantines_only_the_faulty_gpu() {
    let mut fleet = Fixture::new().await;
    for repair in ["reset-gpu", "reboot"] {
        fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
        fleet.finish_drain(NODE).await;
        fleet.answer(NODE, repair, "").await;
        fleet.report(NODE, vec![]).await;
    }
    fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
    fleet.boot_requested().await;
    fleet.finish_drain(NODE).await;
    assert_eq!(
        (fleet.instance_state(NODE), fleet.quarantined()),
        (InstanceState::Failed, vec![GPU.to_owned()])
    );
}

#[tokio::test(flavor = "current_thread")]
async fn replacing_a_node_whose_fault_flaps_waits_for_its_jobs_and_quarantines_no_gpu() {
    let mut fleet = Fixture::with(|pool| pool.repair = vec!["replace".to_owned()]).await;
    for is_flapping in [false, true] {
        fleet.report(NODE, vec![check(Unhealthy)]).await;
        fleet.report(NODE, vec![check(Unhealthy)]).await;
        fleet.report(NODE, vec![]).await;
        assert_eq!(fleet.operation(NODE).is_some(), is_flapping);
        if !is_flapping {
            super::lost_nodes_test::fail_launch(&mut fleet, FailureKind::LaunchTimeout).await;
            fleet.run(HOUR).await;
        }
    }
    fleet.boot_requested().await;
    assert_eq!(fleet.deadline(NODE), None);
    fleet.finish_drain(NODE).await;
    assert_eq!(
        (fleet.instance_state(NODE), fleet.quarantined()),
        (InstanceState::Terminating, vec![])
    );
}

#[tokio::test(flavor = "current_thread")]
async fn disruption_budget_allows_one_repair_at_a_time_in_a_pool_of_five_nodes() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", GPU)).await;
    fleet.event("m-i2", xid(119, "reset-gpu", "m-i2-gpu0")).await;
    assert_eq!(fleet.progress("m-i2"), "fault drain waiting");
    assert!(fleet.world.fleet().pool("a").unwrap().replacement_held.contains("disruption budget"));
    fleet.uncordon(NODE);
    fleet.run(1).await;
    assert_eq!(
        (fleet.progress(NODE), fleet.progress("m-i2")),
        ("none".to_owned(), "fault drain running".to_owned())
    );
}

#[tokio::test(flavor = "current_thread")]
async fn standalone_node_is_repaired_but_never_replaced() {
    let mut fleet = Fixture::new().await;
    fleet.register("own", "boot-1");
    fleet.event("own", xid(48, "reset-gpu", "own-gpu0")).await;
    fleet.finish_drain("own").await;
    fleet.answer("own", "reset-gpu", "the GPU does not respond").await;
    fleet.answer("own", "reboot", "1 of 2 GPUs respond").await;
    fleet.run(HOUR).await;
    assert_eq!(
        (fleet.progress("own"), fleet.status("own")),
        ("none".to_owned(), NodeStatus::Unhealthy)
    );
    assert_eq!(fleet.requested(), [""; 0]);
    assert_eq!(
        fleet.world.fleet().finished_operations().last().unwrap().state,
        OperationState::Failed
    );
}

#[tokio::test(flavor = "current_thread")]
async fn replacements_requested_by_an_operator_open_no_circuit_breaker_and_quarantine_no_gpu() {
    let mut fleet = Fixture::new().await;
    let nodes = ["m-i1", "m-i2", "m-i3", "m-i4"];
    for node in nodes {
        let (node_id, cause, action) =
            (node.to_owned(), "operator".to_owned(), "replace".to_owned());
        fleet.world.accept(Kind::CreateOperation(CreateOperation {
            node_id,
            cause,
            action,
            ..Default::default()
        }));
        assert_eq!(fleet.status(node), NodeStatus::Cordoned);
    }
    fleet.run(1).await;
    fleet.boot_requested().await;
    for node in nodes {
        fleet.finish_drain(node).await;
        assert_eq!(fleet.instance_state(node), InstanceState::Terminating);
    }
    assert_eq!((fleet.world.events("breaker"), fleet.quarantined()), (vec![], vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn pool_whose_faults_opened_the_circuit_breaker_can_still_be_scaled_down() {
    let mut fleet = Fixture::with(|pool| pool.min_nodes = 0).await;
    for number in 1..=5 {
        fleet.event(&format!("m-i{number}"), xid(119, "reset-gpu", "")).await;
    }
    assert!(fleet.info("m-i5").message.contains("circuit breaker"), "{:?}", fleet.info("m-i5"));
    fleet.scale(0);
    fleet.run(1).await;
    fleet.finish_drain("m-i5").await;
    assert_eq!(fleet.instance_state("m-i5"), InstanceState::Terminating);
}

#[tokio::test(flavor = "current_thread")]
async fn node_without_a_pool_is_repaired_only_if_the_standalone_repair_setting_allows_it() {
    let mut fleet = Fixture::new().await;
    fleet.register_in("", "own", "boot-1");
    fleet.event("own", xid(48, "reset-gpu", "own-gpu0")).await;
    assert_eq!(fleet.progress("own"), "none");
    fleet.configure(|spec| {
        spec.settings.as_mut().unwrap().standalone_repairs = vec!["reset-gpu".to_owned()];
    });
    fleet.run(1).await;
    fleet.finish_drain("own").await;
    fleet.answer("own", "reset-gpu", "").await;
    fleet.report("own", vec![]).await;
    assert_eq!(fleet.status("own"), NodeStatus::Active);
}

#[tokio::test(flavor = "current_thread")]
async fn pending_reboot_is_canceled_when_the_health_check_that_caused_it_passes() {
    let mut fleet = Fixture::new().await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    fleet.report(NODE, vec![check(Unhealthy)]).await;
    fleet.finish_drain(NODE).await;
    assert_eq!(fleet.progress(NODE), "fault reboot running");
    fleet.report(NODE, vec![]).await;
    assert_eq!((fleet.command(NODE), fleet.status(NODE)), (None, NodeStatus::Active));
}

#[tokio::test(flavor = "current_thread")]
async fn standalone_node_of_a_pool_in_observe_mode_is_not_drained_for_a_repair() {
    let mut fleet = Fixture::new().await;
    fleet.configure(|spec| {
        spec.providers[0].options.insert("mode".to_owned(), "observe".to_owned());
    });
    fleet.register_in("a", "own", "boot-1");
    fleet.event("own", xid(48, "reset-gpu", "own-gpu0")).await;
    assert!(fleet.info("own").message.contains("observe mode"), "{:?}", fleet.info("own"));
    fleet.configure(|spec| drop(spec.providers[0].options.remove("mode")));
    fleet.run(1).await;
    fleet.finish_drain("own").await;
    assert_eq!(fleet.progress("own"), "fault reset-gpu running");
}
