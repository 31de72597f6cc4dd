//! Tests that a drain deadline kills no jobs during a pool pause, observe mode or an open breaker.

use navarch_analysis::deadline_advice;
use navarch_proto::{
    api::StartRolloutRequest,
    fleet::{
        AdvanceOperation, ApplyFleetSpec, BreakerForce, BreakerScope, CreateOperation, FinishDrain,
        FleetSpec, OverrideBreaker, PausePool, Witness, Workload, advance_operation::Change,
        proposal::Kind,
    },
};

use crate::{
    rollout::rollouts_test::request,
    testing::fixture::{Fixture, NODE, xid},
};

async fn fleet_with_deadline() -> Fixture {
    let workload = Workload { drain_deadline_ms: 60_000, ..Workload::default() };
    Fixture::for_rollouts(|pool| pool.workload = Some(workload)).await
}

fn set_stop(fleet: &Fixture, stop: &str, is_on: bool) {
    let pool = "a".to_owned();
    let proposal = match stop {
        "pause" => Kind::PausePool(PausePool { pool, paused: is_on, ..PausePool::default() }),
        "breaker" => Kind::OverrideBreaker(OverrideBreaker {
            scope: BreakerScope::Pool.into(),
            name: pool,
            force: if is_on { BreakerForce::Open } else { BreakerForce::Closed }.into(),
            duration_ms: 600_000,
            reason: "bad rule".to_owned(),
            ..OverrideBreaker::default()
        }),
        _ => {
            let mode = is_on.then(|| ("mode".to_owned(), "observe".to_owned()));
            return fleet.configure(|spec| spec.providers[0].options = mode.into_iter().collect());
        }
    };
    fleet.world.accept(proposal);
}

/// Returns which of a pool pause, observe mode and an open breaker suspend the node's drain
/// deadline. Asserts that the deadline is restored after each.
async fn suspended_by(fleet: &mut Fixture, node: &str) -> Vec<&'static str> {
    let mut stops = Vec::new();
    for stop in ["pause", "observe", "breaker"] {
        set_stop(fleet, stop, true);
        fleet.run(0).await;
        let is_suspended = fleet.deadline(node).is_none();
        assert_eq!(fleet.info(node).message.contains("deadline is suspended"), is_suspended);
        stops.extend(is_suspended.then_some(stop));
        set_stop(fleet, stop, false);
        fleet.run(0).await;
        assert_eq!(fleet.deadline(node), Some(60), "after {stop}");
    }
    stops
}

#[tokio::test(flavor = "current_thread")]
async fn pause_observe_mode_and_breaker_suspend_the_drain_deadline_of_a_faulty_node() {
    let mut fleet = fleet_with_deadline().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    assert_eq!(suspended_by(&mut fleet, NODE).await, ["pause", "observe", "breaker"]);
}

#[tokio::test(flavor = "current_thread")]
async fn pause_observe_mode_and_breaker_suspend_the_drain_deadline_of_a_rollout() {
    let mut fleet = fleet_with_deadline().await;
    let rollout = StartRolloutRequest { drain_deadline_ms: 60_000, ..request("reboot", 1) };
    fleet.start(rollout).await.unwrap();
    assert_eq!(suspended_by(&mut fleet, NODE).await, ["pause", "observe", "breaker"]);
}

#[tokio::test(flavor = "current_thread")]
async fn pause_and_observe_mode_suspend_the_drain_deadline_of_a_manual_repair() {
    let mut fleet = fleet_with_deadline().await;
    request_reboot(&fleet);
    fleet.run(0).await;
    assert_eq!(suspended_by(&mut fleet, NODE).await, ["pause", "observe"]);
}

fn request_reboot(fleet: &Fixture) {
    let [node_id, cause, action, reason] = [NODE, "operator", "reboot", "fan"].map(str::to_owned);
    fleet.world.accept(Kind::CreateOperation(CreateOperation { node_id, cause, action, reason }));
}

#[tokio::test(flavor = "current_thread")]
async fn drain_deadline_limits_neither_a_scale_down_nor_the_removal_of_a_pool() {
    for (has_webhook, removes_pool) in [(true, false), (false, false), (true, true), (false, true)]
    {
        let mut fleet = fleet_with_deadline().await;
        if has_webhook {
            fleet.use_webhook();
        }
        match removes_pool {
            true => drop(fleet.world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec {
                spec: Some(FleetSpec {
                    pools: Vec::new(),
                    ..(**fleet.world.fleet().spec().unwrap()).clone()
                }),
                force: true,
                ..ApplyFleetSpec::default()
            }))),
            false => fleet.scale(4),
        }
        fleet.run(0).await;
        let node = fleet.world.fleet().inactive_nodes().next().unwrap().id.to_string();
        fleet.run(0).await;
        assert_eq!(
            (fleet.progress(&node).as_str(), fleet.deadline(&node)),
            ("scale-down drain running", None)
        );
    }
}

#[tokio::test(flavor = "current_thread")]
async fn manual_repair_has_a_default_deadline_only_on_a_faulty_node_even_in_maintenance() {
    let mut fleet = Fixture::new().await;
    fleet.use_webhook();
    fleet.cordon(NODE, 0);
    request_reboot(&fleet);
    fleet.run(0).await;
    assert_eq!(fleet.deadline(NODE), None);
    let advice = deadline_advice(&fleet.world.fleet(), &fleet.world.node(NODE));
    assert_eq!(advice.unwrap(), "`scheduler.drain_deadline` sets a deadline");
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    fleet.run(600).await;
    assert!(fleet.deadline(NODE).is_some_and(|seconds| seconds <= 3_600));
}

#[tokio::test(flavor = "current_thread")]
async fn deadline_resumes_with_the_time_that_was_left_and_ignores_a_new_drain_deadline() {
    let mut fleet = fleet_with_deadline().await;
    request_reboot(&fleet);
    fleet.run(0).await;
    fleet.run(20).await;
    set_stop(&fleet, "pause", true);
    fleet.run(300).await;
    fleet.configure(|spec| spec.pools[0].workload.as_mut().unwrap().drain_deadline_ms = 1_000);
    set_stop(&fleet, "pause", false);
    fleet.run(0).await;
    assert_eq!(fleet.deadline(NODE), Some(40));
}

#[tokio::test(flavor = "current_thread")]
async fn nothing_suspends_the_drain_deadline_of_a_cloud_interruption() {
    let mut fleet = fleet_with_deadline().await;
    let notice = fleet.notice(61);
    fleet.report(NODE, vec![notice]).await;
    assert_eq!(suspended_by(&mut fleet, NODE).await, [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn every_replica_rejects_a_reboot_without_a_recent_observation_or_a_passed_deadline() {
    let mut fleet = fleet_with_deadline().await;
    request_reboot(&fleet);
    fleet.run(0).await;
    fleet
        .world
        .accept(Kind::FinishDrain(FinishDrain { node_id: NODE.to_owned(), ..Default::default() }));
    let reboot = |witness: Witness, age_ms: u64| {
        Kind::AdvanceOperation(AdvanceOperation {
            operation_id: fleet.operation(NODE).unwrap().id.0,
            node_id: NODE.to_owned(),
            step: "reboot".to_owned(),
            change: Change::Start.into(),
            witness: witness.into(),
            observed_ms: fleet.world.now_ms() - age_ms,
            node_revision: fleet.world.node(NODE).revision.0,
            ..AdvanceOperation::default()
        })
    };
    for witness in [Witness::Busy, Witness::Dead, Witness::Unspecified] {
        fleet.world.reject(reboot(witness, 0));
    }
    fleet.world.reject(reboot(Witness::Idle, 11_000));
    assert!(fleet.command(NODE).is_none());
    fleet.world.accept(reboot(Witness::Idle, 9_000));
    assert!(fleet.command(NODE).is_some());
}
