//! Tests of health conditions that only block new work on a node (holds), and of the faults that
//! they can turn into.

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::{HealthStatus, NodeStatus},
    fleet::Observation,
};

use crate::testing::fixture::{Fixture, HOUR, NODE, check};

fn port(repair: &str, only_holds: bool) -> Observation {
    let (component, repair) = ("mlx5_3/1".to_owned(), repair.to_owned());
    Observation { component, repair, only_holds, ..check(HealthStatus::Unhealthy) }
}

#[tokio::test(flavor = "current_thread")]
async fn down_network_port_keeps_the_node_unschedulable_but_unreplaced_until_it_recovers() {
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
async fn node_whose_network_port_stays_down_after_a_reboot_is_replaced() {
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
async fn uncordoning_a_node_with_a_down_network_port_prevents_a_later_repair_for_that_port() {
    let mut fleet = Fixture::new().await;
    fleet.report(NODE, vec![port("reboot", true)]).await;
    fleet.uncordon(NODE);
    for _ in 0..3 {
        fleet.report(NODE, vec![port("reboot", false)]).await;
    }
    assert_eq!((fleet.status(NODE), &*fleet.progress(NODE)), (NodeStatus::Active, "none"));
}

#[tokio::test(flavor = "current_thread")]
async fn same_network_port_failing_on_all_nodes_opens_a_circuit_breaker_and_replaces_no_node() {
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
