use super::*;
use crate::model::{Drain, Loss};

fn node(administrative: SchedulingState, latched: bool, lost: bool) -> Node {
    let loss = Loss { at: LogTime::from_ms(1), last_seen: None, reason: Arc::from("silent") };
    Node {
        machine_facts: Default::default(),
        id: NodeId::new("node-1").unwrap(),
        number: NodeNumber(1),
        provider: Arc::default(),
        region: Arc::default(),
        zone: Arc::default(),
        instance_type: Arc::default(),
        inventory: Arc::default(),
        gpu_count: 0,
        pool: None,
        pool_since: LogTime::default(),
        keeps_pool: false,
        instance_id: None,
        incarnation: 1,
        revision: Revision(1),
        registered_at: LogTime::default(),
        last_request_id: Arc::default(),
        earlier_requests: RecentRequestIds::default(),
        last_report_id: Arc::default(),
        earlier_reports: RecentRequestIds::default(),
        secret: None,
        next_secret: None,
        administrative,
        administrative_reason: Arc::from("decided"),
        awaits_preflight: false,
        spare_since: None,
        spare_before_drain: false,
        scheduler: None,
        health: Health { latched, reason: Arc::from("XID 79"), ..Health::default() },
        liveness: if lost { Liveness::Lost(loss) } else { Liveness::Beating },
        lifecycle: None,
        location: None,
        track_record: None,
    }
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
    for (administrative, expected) in table {
        let row = [(false, false), (false, true), (true, false), (true, true)]
            .map(|(latched, lost)| node(administrative, latched, lost).status());
        assert_eq!(row, expected, "{administrative:?}");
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
