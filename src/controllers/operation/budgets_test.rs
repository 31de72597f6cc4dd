//! Tests of what delays repairs and replacements: the disruption budget and mass failures.

use navarch_proto::{
    api::NodeStatus,
    fleet::{
        BreakerForce, BreakerScope, CreateOperation, DeclareLost, FailureKind, OverrideBreaker,
        proposal::Kind,
    },
};

use super::lost_nodes_test::{fail_launch, record_termination};
use crate::testing::fixture::{Fixture, HOUR, NODE, xid};

const HOURLY_LIMIT: &str = "too many replacements in the last hour";

#[track_caller]
fn assert_waits_for(fleet: &Fixture, node: &str, reason: &str) {
    let info = fleet.info(node);
    assert!(info.state == "waiting" && info.message.contains(reason), "{info:?}");
}

async fn report_reset_fault(fleet: &mut Fixture, node: &str) {
    fleet.event(node, xid(119, "reset-gpu", &format!("{node}-gpu0"))).await;
}

fn force_closed(fleet: &Fixture, scope: BreakerScope, name: &str) {
    fleet.world.accept(Kind::OverrideBreaker(OverrideBreaker {
        scope: scope.into(),
        name: name.to_owned(),
        force: BreakerForce::Closed.into(),
        duration_ms: HOUR * 1_000,
        reason: "the faults are real".to_owned(),
        ..Default::default()
    }));
}

/// Returns a pool of 20 nodes, which may have four out of service and replace two per hour.
async fn twenty_nodes() -> Fixture {
    let mut fleet = Fixture::with(|pool| pool.max_nodes = 40).await;
    fleet.scale(20);
    for number in 6..=20 {
        fleet.world.launched(&format!("i{number}"), "a");
        fleet.register(&format!("m-i{number}"), "boot-1");
    }
    fleet.run(600).await;
    fleet
}

#[tokio::test(flavor = "current_thread")]
async fn hourly_limit_delays_replacements_and_repairs_until_an_hour_has_passed() {
    let mut fleet = twenty_nodes().await;
    for id in ["i1", "i2"] {
        fleet.lose(&format!("m-{id}")).await;
        fleet.boot_requested().await;
        record_termination(&mut fleet, id).await;
    }
    fleet.lose("m-i3").await;
    report_reset_fault(&mut fleet, "m-i4").await;
    fleet.run(HOUR - 10).await;
    assert_waits_for(&fleet, "m-i3", HOURLY_LIMIT);
    assert_waits_for(&fleet, "m-i4", HOURLY_LIMIT);
    assert_eq!(fleet.requested(), [""; 0]);
    fleet.run(10).await;
    assert_eq!((fleet.requested().len(), &*fleet.progress("m-i4")), (1, "fault drain running"));
}

#[tokio::test(flavor = "current_thread")]
async fn replacement_in_progress_counts_once_toward_the_hourly_limit() {
    let mut fleet = twenty_nodes().await;
    fleet.lose(NODE).await;
    fleet.lose("m-i2").await;
    assert_eq!(fleet.requested().len(), 2, "{:?}", fleet.info("m-i2"));
    fleet.lose("m-i3").await;
    assert_waits_for(&fleet, "m-i3", HOURLY_LIMIT);
}

#[tokio::test(flavor = "current_thread")]
async fn hourly_limit_says_that_it_counts_repairs_in_progress() {
    let mut fleet = twenty_nodes().await;
    for node in [NODE, "m-i2", "m-i3"] {
        report_reset_fault(&mut fleet, node).await;
    }
    assert_waits_for(&fleet, "m-i3", "counting each repair in progress");
}

/// If canceled replacements did not count, a flapping node would cause hundreds of launches a day.
#[tokio::test(flavor = "current_thread")]
async fn canceled_replacement_counts_toward_the_hourly_limit() {
    let mut fleet = Fixture::new().await;
    fleet.lose(NODE).await;
    fleet.find(NODE).await;
    fail_launch(&mut fleet, FailureKind::LaunchTimeout).await;
    let node = fleet.world.node(NODE);
    fleet.silent.insert(NODE.to_owned());
    fleet.world.accept(Kind::DeclareLost(DeclareLost {
        node_id: NODE.to_owned(),
        node_revision: node.revision.0,
        last_seen_ms: fleet.world.fleet().last_seen(node.number).unwrap().at.as_ms(),
        ..Default::default()
    }));
    fleet.run(HOUR - 10).await;
    assert_waits_for(&fleet, NODE, HOURLY_LIMIT);
    assert_eq!(fleet.requested(), [""; 0]);
    fleet.run(10).await;
    assert_eq!(fleet.requested().len(), 1, "{:?}", fleet.info(NODE));
}

#[tokio::test(flavor = "current_thread")]
async fn mostly_unhealthy_pool_replaces_no_machine_until_an_operator_overrides_the_breakers() {
    let mut fleet = Fixture::new().await;
    for node in [NODE, "m-i2", "m-i3"] {
        fleet.event(node, xid(79, "replace", "")).await;
    }
    for _ in 0..3 {
        fleet.run(HOUR).await;
        assert_waits_for(&fleet, NODE, "circuit breaker");
        assert_eq!(fleet.requested(), [""; 0]);
    }
    force_closed(&fleet, BreakerScope::Fleet, "");
    force_closed(&fleet, BreakerScope::Pool, "a");
    for (zone, _) in fleet.world.fleet().zones() {
        force_closed(&fleet, BreakerScope::Zone, &zone.to_string());
    }
    fleet.run(1).await;
    assert_eq!(fleet.requested().len(), 1, "{:?}", fleet.info(NODE));
    assert_waits_for(&fleet, "m-i2", "disruption budget");
}

#[tokio::test(flavor = "current_thread")]
async fn slowly_accumulating_faults_block_new_repairs_until_the_pools_breaker_is_overridden() {
    let mut fleet = Fixture::with(|pool| {
        (pool.replace_at_once_percent, pool.replace_per_hour_percent) = (100, 100);
    })
    .await;
    for node in [NODE, "m-i2", "m-i3"] {
        report_reset_fault(&mut fleet, node).await;
        fleet.run(700).await;
    }
    assert_eq!(fleet.world.events("breaker"), [""; 0]);
    assert_eq!(fleet.progress("m-i3"), "fault drain waiting");
    fleet.finish_drain(NODE).await;
    assert_eq!(fleet.progress(NODE), "fault reset-gpu running", "a repair that has begun goes on");
    force_closed(&fleet, BreakerScope::Pool, "a");
    fleet.run(1).await;
    assert_eq!(fleet.progress("m-i3"), "fault drain running");
}

#[tokio::test(flavor = "current_thread")]
async fn manual_repair_bypasses_the_disruption_budget_and_does_not_escalate_when_it_fails() {
    let mut fleet = Fixture::new().await;
    report_reset_fault(&mut fleet, "m-i2").await;
    report_reset_fault(&mut fleet, "m-i3").await;
    assert_waits_for(&fleet, "m-i3", "disruption budget");
    fleet.world.accept(Kind::CreateOperation(CreateOperation {
        node_id: NODE.to_owned(),
        cause: "operator".to_owned(),
        action: "reset-gpu".to_owned(),
        ..Default::default()
    }));
    fleet.run(1).await;
    assert_eq!(fleet.progress(NODE), "operator drain running");
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reset-gpu", "the GPU is in use").await;
    fleet.uncordon("m-i2");
    fleet.uncordon("m-i3");
    fleet.run(HOUR).await;
    assert_eq!((&*fleet.progress(NODE), fleet.command(NODE)), ("none", None));
    assert_eq!((fleet.requested(), fleet.quarantined()), (vec![], vec![]));
    assert_eq!(fleet.status(NODE), NodeStatus::Cordoned);
}
