//! Tests of instances that fail, terminate, or launch after their timeout.

use navarch_fleet::{BackoffKey, InstanceState};
use navarch_proto::{
    api::NodeStatus,
    fleet::{FailureKind, RejectionCode, RequestInstance, TerminateInstance, proposal::Kind},
};

use super::lifecycle::{fail, gone, instance_of, state_of, terminate};
use crate::harness::{
    Fleet, apply_spec, launch_request, launch_result, node_request, pool_spec, register,
    register_plain, spec,
};

#[test]
fn machine_that_appears_after_its_launch_request_timed_out_is_terminated() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(fail("i1", FailureKind::LaunchTimeout));
    assert_eq!(fleet.state.pool_counts("a").occupancy(), 0);
    fleet.accept(launch_result("i1", "m1"));
    assert_eq!(state_of(&fleet, "i1"), InstanceState::Terminating);
    assert_eq!(fleet.state.instance_by_ref("cloud", "m1").unwrap().id.as_str(), "i1");
    assert_eq!(fleet.state.pool_counts("a").occupancy(), 1);
    fleet.accept(gone("i1"));
    fleet.accept(launch_result("i1", "m2"));
    assert_eq!(state_of(&fleet, "i1"), InstanceState::Terminating);
    assert!(fleet.state.instance_by_ref("cloud", "m1").is_none());
    assert_eq!(fleet.state.find_instance("m2").unwrap().id.as_str(), "i1");
    fleet.check_indexes();
}

#[test]
fn repeated_invalid_instance_state_transition_is_logged_once() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    let before = fleet.state.last_event_index();
    for _ in 0..3 {
        assert_eq!(fleet.reject(terminate("i1")), RejectionCode::Precondition);
    }
    assert_eq!(fleet.kinds_since(before), ["instance-transition-refused"]);
    let stale = TerminateInstance {
        instance_id: "i1".to_owned(),
        reason: String::new(),
        instance_revision: 99,
        ..TerminateInstance::default()
    };
    assert_eq!(fleet.reject(Kind::TerminateInstance(stale)), RejectionCode::Stale);
    assert_eq!(fleet.reject(terminate("i9")), RejectionCode::NotFound);
    assert_eq!(fleet.reject(fail("i1", FailureKind::Unspecified)), RejectionCode::Invalid);
    assert_eq!(fleet.kinds_since(before).len(), 1);
}

#[test]
fn launches_are_rejected_when_pool_instance_count_reaches_max_nodes() {
    let mut fleet = Fleet::configured();
    // Ends the pause that follows a failed launch.
    let retry = || {
        Kind::RetryPool(navarch_proto::fleet::RetryPool {
            pool: "a".to_owned(),
            ..Default::default()
        })
    };
    for id in ["i1", "i2", "i3"] {
        fleet.accept(launch_request(id, "a"));
    }
    let refused = fleet.rejection(launch_request("i4", "a"));
    assert_eq!(refused.code(), RejectionCode::Exhausted);
    assert!(refused.message.contains("max_nodes is 3"), "{}", refused.message);
    fleet.accept(launch_result("i1", "m1"));
    fleet.accept(fail("i1", FailureKind::Stale));
    assert_eq!(
        fleet.reject(launch_request("i4", "a")),
        RejectionCode::Exhausted,
        "failed with a machine"
    );
    fleet.accept(terminate("i1"));
    assert_eq!(fleet.reject(launch_request("i4", "a")), RejectionCode::Exhausted, "terminating");
    fleet.accept(gone("i1"));
    fleet.accept(retry());
    fleet.accept(launch_request("i4", "a"));
    fleet.accept(fail("i2", FailureKind::LaunchTimeout));
    fleet.accept(retry());
    fleet.accept(launch_request("i5", "a"));
    fleet.accept(launch_result("i3", "m3"));
    fleet.accept(fail("i3", FailureKind::Vanished));
    assert_eq!(fleet.reject(terminate("i3")), RejectionCode::Precondition, "nothing to terminate");
    fleet.accept(retry());
    fleet.accept(launch_request("i6", "a"));
    // Lowering the pool's `max_nodes` blocks launches immediately.
    let lowered = navarch_proto::fleet::FleetSpec { pools: vec![pool_spec("a", 0, 1)], ..spec() };
    fleet.accept(apply_spec(lowered));
    assert_eq!(fleet.reject(launch_request("i7", "a")), RejectionCode::Exhausted);
    assert_eq!(fleet.state.pool_counts("a").occupancy(), 3);
    fleet.check_indexes();
}

#[test]
fn capacity_failure_starts_backoff_and_successful_launch_clears_it() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(launch_request("i2", "a"));
    fleet.accept(fail("i1", FailureKind::Capacity));
    assert_eq!(fleet.reject(launch_request("i3", "a")), RejectionCode::Precondition);
    let Kind::RequestInstance(elsewhere) = launch_request("i4", "a") else { unreachable!() };
    let elsewhere = RequestInstance { region: "us".to_owned(), ..elsewhere };
    fleet.accept(Kind::RequestInstance(elsewhere));
    fleet.advance(30_000);
    fleet.accept(launch_request("i3", "a"));
    fleet.accept(fail("i3", FailureKind::Capacity));
    let key = BackoffKey {
        provider: navarch_fleet::ProviderName::new("cloud").unwrap(),
        region: "eu".into(),
        instance_type: "h100".into(),
    };
    let backoff = fleet.state.backoff(&key).unwrap();
    assert_eq!((backoff.failures, backoff.until.as_ms()), (2, fleet.now_ms + 60_000));
    fleet.accept(launch_result("i2", "m2"));
    assert_eq!(fleet.state.backoff(&key), None);
    fleet.accept(launch_request("i5", "a"));
}

#[test]
fn launch_failure_blocks_only_the_affected_zone_or_reservation_from_feature_level_2() {
    let offerings = [("a", "", ""), ("b", "", ""), ("a", "flex", ""), ("a", "reserved", "r")];
    let request = |id: &str, (zone, market, reservation): (&str, &str, &str)| {
        let Kind::RequestInstance(request) = launch_request(id, "a") else { unreachable!() };
        let (zone, market, reservation) = (zone.into(), market.into(), reservation.into());
        Kind::RequestInstance(RequestInstance { zone, market, reservation, ..request })
    };
    for (refused, kind, closed) in [
        (0, FailureKind::Capacity, [true, false, false, false]),
        (0, FailureKind::Quota, [true, true, false, false]),
        (3, FailureKind::Capacity, [false, false, false, true]),
    ] {
        for (offering, is_closed) in offerings.into_iter().zip(closed) {
            let mut fleet = Fleet::configured();
            fleet.accept(request("i1", offerings[refused]));
            fleet.accept(fail("i1", kind));
            match is_closed {
                true => {
                    assert_eq!(fleet.reject(request("i2", offering)), RejectionCode::Precondition)
                }
                false => drop(fleet.accept(request("i2", offering))),
            }
        }
    }
}

#[test]
fn invalid_launch_request_blocks_launches_only_in_its_own_pool_from_feature_level_2() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(fail("i1", FailureKind::Invalid));
    fleet.accept(launch_request("i2", "b"));
    assert_eq!(fleet.reject(launch_request("i3", "a")), RejectionCode::Precondition);
    fleet.accept(fail("i2", FailureKind::Capacity));
    assert_eq!(fleet.state.offering_backoffs().filter(|(one, _)| one.pool.is_empty()).count(), 1);
}

/// If each failure in a burst doubled the backoff, one burst would block a location for half an
/// hour.
#[test]
fn rejected_launches_start_backoff_and_a_burst_of_rejections_counts_as_one_failure() {
    for kind in [FailureKind::Capacity, FailureKind::Quota, FailureKind::Invalid] {
        let mut fleet = Fleet::configured();
        for id in ["i1", "i2"] {
            fleet.accept(launch_request(id, "a"));
        }
        fleet.accept(fail("i1", kind));
        fleet.advance(10_000);
        fleet.accept(fail("i2", kind));
        let (_, backoff) = fleet.state.backoffs().next().unwrap();
        assert_eq!((backoff.failures, backoff.until.as_ms()), (1, fleet.now_ms + 20_000));
        assert_eq!(fleet.reject(launch_request("i3", "a")), RejectionCode::Precondition);
    }
}

#[test]
fn node_stays_active_after_launch_timeout_but_is_terminated_if_its_machine_vanishes() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(register(node_request("m1", &[("navarch.instance", "i1")]), ""));
    fleet.accept(fail("i1", FailureKind::LaunchTimeout));
    assert_eq!(instance_of(&fleet, "m1"), None);
    assert_eq!(fleet.status("m1"), NodeStatus::Active);
    fleet.accept(launch_request("i2", "a"));
    fleet.accept(launch_result("i2", "m2"));
    fleet.accept(register_plain("m2"));
    fleet.accept(fail("i2", FailureKind::Vanished));
    assert_eq!(fleet.status("m2"), NodeStatus::Terminated);
    fleet.check_indexes();
}
