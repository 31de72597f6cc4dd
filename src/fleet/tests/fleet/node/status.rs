//! Tests of the status and reason that are shown for a node.

use std::sync::Arc;

use navarch_fleet::{Drain, Liveness, LogTime, Loss, Node, SchedulingState};
use navarch_proto::api::{HealthStatus, NodeStatus};

use super::lifecycle::fleet_with_node;

fn node(scheduling_state: SchedulingState, latched: bool, lost: bool) -> Node {
    let loss = Loss { at: LogTime::from_ms(1), last_seen: None, reason: Arc::from("silent") };
    let mut node = Node::clone(fleet_with_node().state.nodes().next().unwrap());
    (node.scheduling_state, node.scheduling_reason) = (scheduling_state, Arc::from("decided"));
    (node.health.latched, node.health.reason) = (latched, Arc::from("XID 79"));
    node.liveness = if lost { Liveness::Lost(loss) } else { Liveness::Beating };
    node
}

#[test]
fn node_status_shows_terminated_over_draining_over_unhealthy_over_cordoned() {
    use NodeStatus::{Active, Cordoned, Draining, Terminated, Unhealthy};
    let draining = SchedulingState::Draining(Drain::default());
    // Each row has a scheduling state, then the expected status when the node is healthy, lost,
    // unhealthy, and both lost and unhealthy.
    let table = [
        (SchedulingState::Active, [Active, Unhealthy, Unhealthy, Unhealthy]),
        (SchedulingState::Cordoned, [Cordoned, Unhealthy, Unhealthy, Unhealthy]),
        (draining, [Draining; 4]),
        (SchedulingState::Terminated, [Terminated; 4]),
    ];
    for (scheduling_state, expected) in table {
        let row = [(false, false), (false, true), (true, false), (true, true)]
            .map(|(latched, lost)| node(scheduling_state, latched, lost).status());
        assert_eq!(row, expected, "{scheduling_state:?}");
    }
}

#[test]
fn reason_shown_for_a_node_comes_from_the_condition_that_determines_its_status() {
    assert_eq!(node(SchedulingState::Active, true, true).reason(), "XID 79");
    assert_eq!(node(SchedulingState::Active, false, true).reason(), "silent");
    assert_eq!(node(SchedulingState::Cordoned, false, false).reason(), "decided");
    assert_eq!(node(SchedulingState::Terminated, true, true).reason(), "decided");
}

#[test]
fn lost_node_has_unhealthy_health_status() {
    assert_eq!(node(SchedulingState::Active, false, true).health_status(), HealthStatus::Unhealthy);
    assert_eq!(node(SchedulingState::Active, true, false).health_status(), HealthStatus::Unknown);
}
