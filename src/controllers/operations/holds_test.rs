//! Tests of conditions that hold a node, and of the faults that follow them.

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::{HealthStatus, NodeStatus},
    fleet::Observation,
};

use super::fixture::{Fixture, HOUR, NODE, check};

fn port(repair: &str, only_holds: bool) -> Observation {
    let (component, repair) = ("mlx5_3/1".to_owned(), repair.to_owned());
    Observation { component, repair, only_holds, ..check(HealthStatus::Unhealthy) }
}

#[tokio::test(flavor = "current_thread")]
async fn hold_stops_new_work_replaces_nothing_and_ends_with_its_cause() {
    let mut fleet = Fixture::new().await;
    for _ in 0..3 {
        fleet.report(NODE, vec![port("", true)]).await;
        fleet.run(HOUR).await;
    }
    let unknown = Observation { status: HealthStatus::Unknown.into(), ..port("", false) };
    fleet.report(NODE, vec![unknown]).await;
    assert_eq!((fleet.status(NODE), &*fleet.progress(NODE)), (NodeStatus::Unhealthy, "none"));
    assert!(fleet.requested().is_empty());
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active);
}

#[tokio::test(flavor = "current_thread")]
async fn reboot_is_not_verified_while_its_port_is_still_held_and_then_escalates() {
    let mut fleet = Fixture::new().await;
    for only_holds in [true, false, false] {
        fleet.report(NODE, vec![port("reboot", only_holds)]).await;
    }
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reboot", "").await;
    fleet.report(NODE, vec![port("reboot", true)]).await;
    assert_eq!(fleet.progress(NODE), "fault verify running");
    for _ in 0..2 {
        fleet.report(NODE, vec![port("reboot", false)]).await;
    }
    assert_eq!(fleet.requested().len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn override_of_a_hold_also_covers_the_fault_that_follows() {
    let mut fleet = Fixture::new().await;
    fleet.report(NODE, vec![port("reboot", true)]).await;
    fleet.uncordon(NODE);
    for _ in 0..3 {
        fleet.report(NODE, vec![port("reboot", false)]).await;
    }
    assert_eq!((fleet.status(NODE), &*fleet.progress(NODE)), (NodeStatus::Active, "none"));
}

#[tokio::test(flavor = "current_thread")]
async fn same_port_failing_on_every_node_opens_a_breaker_and_replaces_nothing() {
    let mut fleet = Fixture::new().await;
    let nodes = ["m-i1", "m-i2", "m-i3", "m-i4", "m-i5"];
    for only_holds in [true, false, false, false] {
        for node in nodes {
            fleet.report(node, vec![port("replace", only_holds)]).await;
        }
        fleet.run(240).await;
    }
    fleet.run(24 * HOUR).await;
    assert!(fleet.requested().is_empty());
    for node in nodes {
        assert!(fleet.info(node).message.contains("circuit breaker"), "{:?}", fleet.info(node));
        assert_eq!(
            (fleet.instance_state(node), &*fleet.info(node).state, fleet.status(node)),
            (InstanceState::Running, "waiting", NodeStatus::Unhealthy)
        );
    }
}
