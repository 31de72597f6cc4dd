//! Tests of how nodes are drained and replaced after a cloud's interruption or maintenance notice.

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::NodeStatus,
    fleet::{BreakerForce, BreakerScope, Observation, OverrideBreaker, PausePool, proposal::Kind},
};

use crate::{
    alert::sources::ProblemSource as _,
    operation::waits::Waits,
    testing::fixture::{Fixture, HOUR, NODE},
};

const DAY: u64 = 24 * HOUR;

#[tokio::test(flavor = "current_thread")]
async fn spot_interruptions_of_all_nodes_replace_each_node_without_opening_a_circuit_breaker() {
    let mut fleet = Fixture::new().await;
    for number in 1..=5 {
        let node = format!("m-i{number}");
        fleet.event(&node, fleet.notice(120)).await;
        assert_eq!(fleet.deadline(&node), Some(119));
    }
    assert_eq!((fleet.requested().len(), fleet.world.events("breaker")), (5, vec![]));
    fleet.finish_drain(NODE).await;
    assert_eq!(
        (fleet.instance_state(NODE), fleet.quarantined()),
        (InstanceState::Terminating, vec![])
    );
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn spot_interruption_drains_the_node_despite_pauses_circuit_breakers_and_pool_settings(
    #[values("pause", "breaker", "observe", "no auto_replace", "maintenance", "max_nodes")]
    obstacle: &str,
) {
    let mut fleet = Fixture::new().await;
    match obstacle {
        "pause" => drop(fleet.world.accept(Kind::PausePool(PausePool {
            pool: "a".to_owned(),
            paused: true,
            ..Default::default()
        }))),
        "breaker" => drop(fleet.world.accept(Kind::OverrideBreaker(OverrideBreaker {
            scope: BreakerScope::Fleet.into(),
            force: BreakerForce::Open.into(),
            duration_ms: 3_600_000,
            reason: "network maintenance".to_owned(),
            ..OverrideBreaker::default()
        }))),
        "observe" => fleet.configure(|spec| {
            drop(spec.providers[0].options.insert("mode".to_owned(), "observe".to_owned()))
        }),
        "no auto_replace" => fleet.configure(|spec| spec.pools[0].auto_replace = false),
        "maintenance" => fleet.cordon(NODE, 0),
        _ => fleet.configure(|spec| spec.pools[0].max_nodes = 5),
    }
    fleet.event(NODE, fleet.notice(120)).await;
    assert_eq!(fleet.progress(NODE), "interruption drain running");
    assert_eq!(fleet.requested().len(), usize::from(matches!(obstacle, "breaker" | "maintenance")));
    fleet.finish_drain(NODE).await;
    let is_kept = matches!(obstacle, "observe" | "no auto_replace" | "maintenance");
    assert_eq!(fleet.instance_state(NODE) == InstanceState::Running, is_kept);
}

#[tokio::test(flavor = "current_thread")]
async fn cloud_maintenance_notice_cordons_a_day_ahead_and_drains_65_minutes_ahead() {
    let mut fleet = Fixture::new().await;
    fleet.report(NODE, vec![fleet.notice(14 * DAY)]).await;
    fleet.run(13 * DAY - 10).await;
    assert_eq!((fleet.status(NODE), fleet.requested()), (NodeStatus::Active, vec![]));
    fleet.run(10).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Unhealthy);
    fleet.boot_requested().await;
    fleet.run(DAY - 66 * 60).await;
    assert_eq!(fleet.progress(NODE), "interruption drain waiting");
    fleet.run(58).await;
    assert_eq!(fleet.deadline(NODE), Some(65 * 60));
}

#[tokio::test(flavor = "current_thread")]
async fn spot_interruption_notice_drains_a_node_at_once_despite_a_pending_maintenance_notice() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, fleet.notice(10 * HOUR)).await;
    fleet.event(NODE, fleet.notice(120)).await;
    assert_eq!((fleet.deadline(NODE), fleet.requested().len()), (Some(119), 1));
}

#[tokio::test(flavor = "current_thread")]
async fn drain_is_undone_and_machine_is_kept_when_the_cloud_withdraws_its_interruption_notice() {
    let mut fleet = Fixture::new().await;
    fleet.report(NODE, vec![fleet.notice(HOUR)]).await;
    assert_eq!(fleet.progress(NODE), "interruption drain running");
    fleet.report(NODE, vec![]).await;
    assert_eq!((fleet.progress(NODE), fleet.status(NODE)), ("none".to_owned(), NodeStatus::Active));
    assert!(!fleet.world.instance("i1").is_being_replaced());
}

#[tokio::test(flavor = "current_thread")]
async fn announced_cloud_reboot_causes_no_replacement_despite_missed_heartbeats() {
    let mut fleet = Fixture::new().await;
    let window_end_ms = fleet.world.now_ms() + 3 * HOUR * 1_000;
    let notice = Observation { is_reboot: true, window_end_ms, ..fleet.notice(HOUR) };
    fleet.report(NODE, vec![notice.clone()]).await;
    fleet.finish_drain(NODE).await;
    fleet.run(HOUR).await;
    fleet.lose(NODE).await;
    fleet.run(2 * HOUR).await;
    assert_eq!(fleet.progress(NODE), "interruption await-cloud running");
    fleet.find(NODE).await;
    fleet.run(HOUR / 2).await;
    assert_eq!(fleet.progress(NODE), "interruption verify running");
    fleet.report(NODE, vec![notice]).await;
    assert_eq!((fleet.status(NODE), fleet.requested()), (NodeStatus::Active, vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn termination_that_stays_announced_long_after_its_time_is_a_problem() {
    let mut fleet = Fixture::new().await;
    fleet.configure(|spec| spec.pools[0].auto_replace = false);
    let notice = fleet.notice(HOUR);
    fleet.report(NODE, vec![notice.clone()]).await;
    fleet.finish_drain(NODE).await;
    let mut problems = Vec::new();
    for _ in 0..4 {
        fleet.run(25 * 60).await;
        fleet.report(NODE, vec![notice.clone()]).await;
        assert_eq!(fleet.progress(NODE), "interruption await-cloud running");
        let waits = Waits(fleet.schedulers.clone());
        problems.push(waits.problems(&fleet.world.fleet(), fleet.world.now_ms()).len());
    }
    assert_eq!(problems, [0, 0, 0, 1]);
}

#[tokio::test(flavor = "current_thread")]
async fn node_is_drained_before_an_announced_interruption_even_if_an_operator_uncordoned_it() {
    let mut fleet = Fixture::new().await;
    let notice = fleet.notice(10 * HOUR);
    fleet.report(NODE, vec![notice.clone()]).await;
    fleet.uncordon(NODE);
    fleet.report(NODE, vec![notice]).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active);
    fleet.run(9 * HOUR).await;
    assert_eq!(fleet.progress(NODE), "interruption drain running");
}

#[tokio::test(flavor = "current_thread")]
async fn drain_reason_names_the_earliest_of_several_announced_cloud_interruptions() {
    let mut fleet = Fixture::new().await;
    let named = |message: &str, seconds| Observation {
        message: message.to_owned(),
        ..fleet.notice(seconds)
    };
    let (far, near) = (named("retirement", 3 * HOUR), named("spot interruption", 120));
    fleet.report(NODE, vec![far.clone()]).await;
    fleet.report(NODE, vec![far.clone(), near]).await;
    assert_eq!(&*fleet.world.node(NODE).scheduling_reason, "spot interruption");
    fleet.report(NODE, vec![far]).await;
    assert_eq!(
        (&*fleet.world.node(NODE).scheduling_reason, fleet.status(NODE)),
        ("retirement", NodeStatus::Unhealthy),
        "the drain ends with the notice that caused it"
    );
}

#[tokio::test(flavor = "current_thread")]
async fn machine_is_drained_65_minutes_before_it_expires_and_a_later_expiry_cancels_the_drain() {
    let mut fleet = Fixture::new().await;
    let end_in = |fleet: &Fixture, seconds: u64| {
        let (node_id, at_ms) = (NODE.to_owned(), fleet.world.now_ms() + seconds * 1_000);
        let end = navarch_proto::fleet::RecordMachineEnd { node_id, at_ms, reason: "ends".into() };
        fleet.world.accept(Kind::RecordMachineEnd(end));
    };
    end_in(&fleet, 8 * HOUR);
    // The expiry time comes from the provider, so an agent report without interruption notices does
    // not clear it.
    fleet.report(NODE, vec![]).await;
    fleet.run(8 * HOUR - 66 * 60).await;
    assert_eq!((fleet.status(NODE), fleet.requested()), (NodeStatus::Active, vec![]));
    fleet.run(120).await;
    assert_eq!(fleet.progress(NODE), "interruption drain running");
    end_in(&fleet, DAY);
    fleet.run(1).await;
    assert_eq!((fleet.progress(NODE), fleet.status(NODE)), ("none".to_owned(), NodeStatus::Active));
}
