//! Tests that an operator's cordon and observe mode prevent Navarch from disrupting a machine.

use std::sync::Arc;

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::{HealthStatus::Unhealthy, NodeStatus},
    fleet::{
        AdvanceOperation, CancelOperation, CordonNode, CreateOperation, PausePool,
        RecordSchedulerNodes, RejectionCode, SchedulerNodeRecord, SetPoolTarget, TerminateInstance,
        UncordonNode, advance_operation::Change, proposal::Kind,
    },
};
use navarch_provider::ProviderError;

use crate::{
    instance::terminator::Terminator,
    testing::{
        cloud::Call,
        fixture::{Fixture, HOUR, NODE, check, xid},
    },
};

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
async fn every_replica_rejects_the_drain_of_a_faulty_node_in_maintenance() {
    let mut fleet = Fixture::new().await;
    fleet.cordon(NODE, 0);
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    let drain = || {
        Kind::AdvanceOperation(AdvanceOperation {
            operation_id: fleet.operation(NODE).unwrap().id.0,
            node_id: NODE.to_owned(),
            step: "drain".to_owned(),
            change: Change::Start.into(),
            node_revision: fleet.world.node(NODE).revision.0,
            ..AdvanceOperation::default()
        })
    };
    fleet.world.reject(drain());
    end_cordon(&fleet, NODE);
    fleet.world.accept(drain());
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_the_workload_scheduler_cordoned_automatically_is_still_repaired() {
    let mut fleet = Fixture::new().await;
    hold_in_scheduler(&fleet, true);
    fleet.lose(NODE).await;
    assert_eq!(fleet.requested().len(), 1);
}

/// Uncordons a node as `navarch uncordon` does without `--clear-faults`.
pub(super) fn end_cordon(fleet: &Fixture, node: &str) {
    let uncordon = UncordonNode { node_id: node.into(), keep_verdict: true, ..Default::default() };
    fleet.world.accept(Kind::UncordonNode(uncordon));
}

#[tokio::test(flavor = "current_thread")]
async fn faulty_node_left_cordoned_is_replaced_only_after_its_uncordon_and_without_gpu_quarantine()
{
    let mut fleet = Fixture::new().await;
    fleet.cordon(NODE, 0);
    fleet.run(100 * HOUR).await;
    fleet.event(NODE, xid(64, "replace", "m-i1-gpu0")).await;
    fleet.run(71 * HOUR).await;
    assert_eq!(fleet.alerts(), [""; 0]);
    assert_untouched(&fleet);
    fleet.run(HOUR).await;
    fleet.boot_requested().await;
    fleet.run(HOUR).await;
    assert_eq!(fleet.progress(NODE), "fault drain blocked");
    end_cordon(&fleet, NODE);
    fleet.run(1).await;
    assert_eq!((fleet.progress(NODE).as_str(), fleet.requested()), ("fault drain running", vec![]));
    fleet.finish_drain(NODE).await;
    assert_eq!((fleet.instance_state(NODE), fleet.quarantined()), (InstanceState::Failed, vec![]));
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn machine_that_is_broken_beyond_the_maintenance_limit_is_kept_and_gets_a_substitute(
    #[values("off", "reboot", "replace")] trouble: &str,
    #[values(false, true)] in_scheduler: bool,
    #[values(5, 10)] max_nodes: u32,
) {
    let mut fleet = Fixture::with(|pool| pool.max_nodes = max_nodes).await;
    fleet.world.cloud().offer_restarts();
    if in_scheduler {
        hold_in_scheduler(&fleet, false)
    } else {
        fleet.cordon(NODE, 0)
    }
    match trouble {
        "off" => fleet.lose(NODE).await,
        action => fleet.event(NODE, xid(79, action, "m-i1-gpu0")).await,
    }
    fleet.run(73 * HOUR).await;
    assert_eq!(fleet.requested().len(), usize::from(max_nodes > 5));
    fleet.boot_requested().await;
    fleet.run(100 * HOUR).await;
    assert_untouched(&fleet);
    assert_eq!(fleet.world.events("node-draining"), [""; 0]);
    assert!(fleet.alerts().contains(&"maintenance-overdue/1".to_owned()), "{:?}", fleet.alerts());
    assert!(!fleet.world.fleet().leaves_unreplaced(&fleet.world.node(NODE)));
    // The machine uses no disruption budget, and an automatic scale-down does not take it.
    fleet.event("m-i2", xid(119, "reset-gpu", "m-i2-gpu0")).await;
    assert_eq!(fleet.progress("m-i2"), "fault drain running");
    let lower = SetPoolTarget { pool: "a".to_owned(), target: 3, ..Default::default() };
    fleet.world.accept(Kind::SetPoolTarget(lower));
    fleet.run(1).await;
    assert!(!fleet.progress(NODE).starts_with("scale-down"));
}

#[tokio::test(flavor = "current_thread")]
async fn machine_that_is_fixed_after_the_maintenance_limit_returns_without_a_repair() {
    let mut fleet = Fixture::new().await;
    fleet.cordon(NODE, 0);
    for _ in 0..2 {
        fleet.report(NODE, vec![check(Unhealthy)]).await;
    }
    fleet.run(73 * HOUR).await;
    fleet.boot_requested().await;
    fleet.report(NODE, vec![]).await;
    end_cordon(&fleet, NODE);
    fleet.run(1).await;
    assert_eq!((fleet.progress(NODE).as_str(), fleet.status(NODE)), ("none", NodeStatus::Active));
}

/// Cordons two nodes and lowers the target by two, at a provider that refuses the first requests.
async fn scale_down_after_cordons(refusals: usize) -> Fixture {
    let mut fleet = Fixture::new().await;
    add_terminator(&mut fleet);
    let refusal = |_| Err(ProviderError::Invalid("termination protection is on".to_owned()));
    fleet.world.cloud().script_terminations((0..refusals).map(refusal));
    for node in ["m-i4", "m-i5"] {
        fleet.cordon(node, 0);
    }
    fleet.run(1).await;
    fleet.scale(3);
    fleet.run(1).await;
    for node in ["m-i4", "m-i5"] {
        fleet.finish_drain(node).await;
    }
    fleet
}

fn add_terminator(fleet: &mut Fixture) {
    let terminator = Terminator::new(Arc::clone(&fleet.world.providers), fleet.schedulers.clone());
    fleet.controllers.push(Box::new(terminator));
}

/// Lets ten minutes pass, and returns the nodes that are being removed or are gone.
async fn removed(fleet: &mut Fixture) -> Vec<String> {
    for _ in 0..60 {
        fleet.run(10).await;
    }
    let is_removed = |node: &String| {
        fleet.instance_state(node) != InstanceState::Running || fleet.operation(node).is_some()
    };
    (1..=5).map(|number| format!("m-i{number}")).filter(is_removed).collect()
}

#[rstest::rstest]
#[case::at_once(0, "")]
#[case::refused(6, "")]
#[case::new_leader(6, "leader")]
#[case::paused(6, "pause")]
#[tokio::test(flavor = "current_thread")]
async fn scale_down_after_cordons_terminates_the_cordoned_machines_and_no_other(
    #[case] refusals: usize,
    #[case] then: &str,
) {
    let mut fleet = scale_down_after_cordons(refusals).await;
    let pause =
        |paused| Kind::PausePool(PausePool { pool: "a".into(), paused, ..Default::default() });
    if then == "leader" {
        fleet.controllers.pop();
        fleet.world.new_session();
        add_terminator(&mut fleet);
    } else if then == "pause" {
        fleet.world.accept(pause(true));
        fleet.world.cloud().take_calls();
        removed(&mut fleet).await;
        let calls = fleet.world.cloud().take_calls();
        assert!(!calls.iter().any(|call| matches!(call, Call::Terminate(_))), "{calls:?}");
        fleet.world.accept(pause(false));
    }
    assert_eq!(removed(&mut fleet).await, ["m-i4", "m-i5"]);
    assert_eq!(["m-i4", "m-i5"].map(|id| fleet.instance_state(id)), [InstanceState::Terminated; 2]);
}

#[tokio::test(flavor = "current_thread")]
async fn refused_termination_of_a_cordoned_machine_is_withdrawn_if_it_is_cordoned_again() {
    let mut fleet = scale_down_after_cordons(6).await;
    let (node_id, command_id) = ("m-i5".to_owned(), "again".to_owned());
    fleet.world.accept(Kind::CordonNode(CordonNode { node_id, command_id, ..Default::default() }));
    assert_eq!(removed(&mut fleet).await, ["m-i1", "m-i4"]);
}

#[tokio::test(flavor = "current_thread")]
async fn higher_target_takes_back_only_as_many_cordoned_machines_as_it_needs() {
    let mut fleet = scale_down_after_cordons(6).await;
    fleet.scale(4);
    assert_eq!(removed(&mut fleet).await, ["m-i5"]);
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

#[tokio::test(flavor = "current_thread")]
async fn observe_mode_disrupts_no_node_and_skipped_actions_do_not_run_after_it_ends() {
    let mut fleet = Fixture::new().await;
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
