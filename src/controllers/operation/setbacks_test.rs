//! Tests that a repair step that could not run is retried, not escalated to a harsher repair.

use std::time::Duration;

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::NodeStatus,
    fleet::{FailureKind, RefuseDrain, RetryOperation, proposal::Kind},
};
use navarch_provider::ProviderError;

use crate::testing::{
    Call,
    fixture::{Fixture, HOUR, NODE, xid},
};

const FULL_DISK: &str = "not run: no space left on device";

#[tokio::test(flavor = "current_thread")]
async fn gpu_reset_that_cannot_run_raises_an_alert_and_adds_a_machine_instead_of_escalating() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    fleet.finish_drain(NODE).await;
    for pause in [5, 15, 45, 120, 600, 600] {
        fleet.answer(NODE, "reset-gpu", FULL_DISK).await;
        fleet.run(pause - 2).await;
        assert_eq!(fleet.command(NODE), None);
        fleet.run(1).await;
    }
    assert_eq!(
        (fleet.progress(NODE), fleet.alerts()),
        ("fault reset-gpu blocked".to_owned(), vec!["operation-blocked/1".to_owned()])
    );
    assert_eq!((fleet.requested().len(), fleet.quarantined()), (1, vec![]));
    fleet.event("m-i2", xid(119, "reset-gpu", "m-i2-gpu0")).await;
    assert_eq!(fleet.progress("m-i2"), "fault drain running", "a blocked operation uses no budget");
    fleet.answer(NODE, "reset-gpu", "").await;
    fleet.report(NODE, vec![]).await;
    assert_eq!((fleet.status(NODE), fleet.alerts()), (NodeStatus::Active, vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn gpu_reset_that_times_out_is_retried() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    fleet.finish_drain(NODE).await;
    fleet.run(2 * HOUR).await;
    fleet.run(5).await;
    assert_eq!(
        (fleet.progress(NODE), fleet.info(NODE).attempts),
        ("fault reset-gpu running".to_owned(), 1)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn unknown_preflight_check_name_replaces_no_machine_and_a_retry_uses_the_corrected_name() {
    let mut fleet = Fixture::with(|pool| pool.preflight = "burnin".to_owned()).await;
    for _ in 0..6 {
        fleet.answer(NODE, "burnin", "not run: diagnostic \"burnin\" is not allowed").await;
        fleet.run(600).await;
    }
    fleet.answer(NODE, "burnin", "not run: diagnostic \"burnin\" is not allowed").await;
    assert_eq!(
        (fleet.progress(NODE), fleet.requested()),
        ("preflight preflight blocked".to_owned(), vec![])
    );
    fleet.configure(|spec| spec.pools[0].preflight = "burn-in".to_owned());
    let operation_id = fleet.operation(NODE).unwrap().id.0;
    fleet.world.accept(Kind::RetryOperation(RetryOperation { operation_id }));
    fleet.run(1).await;
    fleet.answer(NODE, "burn-in", "").await;
    assert_eq!((fleet.status(NODE), fleet.quarantined()), (NodeStatus::Active, vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn failed_preflight_check_fails_the_instance_without_a_drain() {
    let mut fleet = Fixture::with(|pool| pool.preflight = "burn-in".to_owned()).await;
    fleet.answer(NODE, "burn-in", "GPU 1 computes wrong results").await;
    let instance = fleet.world.instance("i1");
    assert_eq!(
        (instance.failure, &*instance.status_message),
        (FailureKind::Preflight, "preflight check burn-in failed: GPU 1 computes wrong results")
    );
    assert_eq!((fleet.quarantined(), fleet.world.events("node-draining")), (vec![], vec![]));
    fleet.answer("m-i2", "burn-in", "").await;
    fleet.answer("m-i3", "burn-in", "GPU 1 computes wrong results").await;
    assert_eq!(fleet.quarantined(), ["m-i3-gpu0", "m-i3-gpu1"], "the check is now known to work");
}

#[tokio::test(flavor = "current_thread")]
async fn restart_that_the_provider_rate_limits_is_retried_before_the_machine_is_replaced() {
    let mut fleet = Fixture::new().await;
    fleet.world.cloud().offer_restarts();
    let (retry_after, message) = (Duration::from_secs(1), "too many requests".to_owned());
    fleet.world.cloud().fail_restart(ProviderError::RateLimited { retry_after, message });
    fleet.lose(NODE).await;
    assert_eq!(
        (fleet.progress(NODE), fleet.requested()),
        ("unreachable restart waiting".to_owned(), vec![])
    );
    fleet.run(5).await;
    let restart = || Call::Restart(NODE.to_owned());
    assert_eq!(
        (fleet.world.cloud().take_calls(), fleet.requested()),
        (vec![restart(), restart()], vec![])
    );
    fleet.run(900).await;
    fleet.run(1).await;
    fleet.boot_requested().await;
    assert_eq!(
        (fleet.world.instance("i1").failure, fleet.quarantined()),
        (FailureKind::NodeLost, vec![])
    );
}

#[tokio::test(flavor = "current_thread")]
async fn repair_whose_drain_the_workload_scheduler_refuses_is_retried_after_other_repairs() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    fleet.event("m-i2", xid(119, "reset-gpu", "m-i2-gpu0")).await;
    let (node_id, reason) = (NODE.to_owned(), "a checkpoint is running".to_owned());
    fleet.world.accept(Kind::RefuseDrain(RefuseDrain { node_id, reason, node_revision: 0 }));
    fleet.run(1).await;
    assert_eq!(
        (fleet.status(NODE), fleet.status("m-i2")),
        (NodeStatus::Unhealthy, NodeStatus::Draining)
    );
    fleet.uncordon("m-i2");
    fleet.run(60).await;
    assert_eq!(fleet.progress(NODE), "fault drain running");
}

#[tokio::test(flavor = "current_thread")]
async fn lost_machine_is_kept_until_the_webhook_reports_it_as_drained() {
    let webhook = crate::testing::webhook();
    let mut fleet = Fixture::with(|pool| pool.notifier = Some(webhook)).await;
    fleet.lose(NODE).await;
    fleet.world.workloads.answer_statuses([crate::testing::workloads::status(false)]);
    fleet.world.reconcile(&mut fleet.world.drainer());
    fleet.run(600).await;
    assert_eq!(
        (fleet.progress(NODE), fleet.instance_state(NODE)),
        ("unreachable drain running".to_owned(), InstanceState::Running)
    );
    fleet.run(2 * HOUR).await;
    assert_eq!(
        (fleet.progress(NODE), fleet.deadline(NODE), fleet.requested().len()),
        ("unreachable drain blocked".to_owned(), None, 1),
        "only an operator may set a deadline for jobs that may be alive"
    );
    assert!(fleet.alerts().iter().any(|key| key.starts_with("operation-blocked")));
    fleet.find(NODE).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active);
}

#[tokio::test(flavor = "current_thread")]
async fn restarted_machine_becomes_the_spare_node_so_that_no_busy_node_is_drained() {
    let mut fleet = Fixture::new().await;
    fleet.world.cloud().offer_restarts();
    fleet.lose(NODE).await;
    fleet.configure(|spec| spec.pools[0].spares = 1);
    fleet.scale(4);
    fleet.register(NODE, "boot-2");
    fleet.find(NODE).await;
    fleet.answer(NODE, "reboot", "").await;
    fleet.report(NODE, vec![]).await;
    assert!(fleet.world.node(NODE).is_ready_spare(), "{:?}", fleet.world.events(""));
}

#[tokio::test(flavor = "current_thread")]
async fn lost_machines_restart_is_delayed_if_its_agent_just_tried_to_register_without_a_secret() {
    let mut fleet = Fixture::new().await;
    fleet.world.cloud().offer_restarts();
    fleet.world.liveness.refused_agents().record(NODE, fleet.world.now_ms());
    fleet.lose(NODE).await;
    fleet.run(60).await;
    assert_eq!((fleet.command(NODE), fleet.requested()), (None, vec![]));
    fleet.run(30).await;
    assert_eq!(fleet.progress(NODE), "unreachable restart running");
}

#[tokio::test(flavor = "current_thread")]
async fn repair_in_progress_drains_its_node_again_after_a_snapshot_restore() {
    use navarch_proto::fleet::{BeginAdoption, ConfirmNode, EndAdoption};

    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    fleet.finish_drain(NODE).await;
    let (machine_tag, restored_ms) = ("cluster-1".to_owned(), fleet.world.now_ms());
    let restore = BeginAdoption { machine_tag, snapshot_index: 1, restored_ms };
    fleet.world.accept(Kind::BeginAdoption(restore));
    fleet.world.accept(Kind::EndAdoption(EndAdoption {}));
    fleet.world.accept(Kind::ConfirmNode(ConfirmNode { node_id: NODE.to_owned(), memo: None }));
    fleet.run(1).await;
    assert_eq!((fleet.progress(NODE), fleet.command(NODE)), ("fault drain running".into(), None));
}

#[tokio::test(flavor = "current_thread")]
async fn failure_of_a_preflight_check_that_is_no_longer_configured_quarantines_no_gpu() {
    let mut fleet = Fixture::with(|pool| pool.preflight = "check-gpus-long".to_owned()).await;
    fleet.configure(|spec| spec.pools[0].preflight = "check-gpus".to_owned());
    fleet.answer(NODE, "check-gpus-long", "exit status 1").await;
    let instance = fleet.world.instance("i1");
    assert_eq!(&*instance.status_message, "preflight check check-gpus-long failed: exit status 1");
    assert!(fleet.quarantined().is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn growth_that_the_cost_budget_forbids_neither_uses_nor_raises_the_disruption_budget() {
    let mut fleet = Fixture::with(|pool| pool.replace_per_hour_percent = 100).await;
    fleet.scale(10);
    fleet.run(7_200).await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    assert_eq!(fleet.progress(NODE), "fault drain waiting");
    let budget =
        navarch_proto::fleet::Budget { dollars_a_month: 10.0, at_percent: Vec::new(), hold: true };
    fleet.configure(|spec| spec.pools[0].budget = Some(budget));
    fleet.run(600).await;
    assert_eq!(fleet.progress(NODE), "fault drain running");
    fleet.event("m-i2", xid(119, "reset-gpu", "m-i2-gpu0")).await;
    assert!(fleet.info("m-i2").message.contains("too many machines are unavailable"));
}
