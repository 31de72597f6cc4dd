//! Tests of what breakers block, and of how the leader and operators open and close them.

use navarch_analysis::{breaker_info, breakers_to_show};
use navarch_fleet::{
    BreakerKey,
    limits::{LONGEST_OVERRIDE_MS, RETAIN_BREAKERS_MS},
};
use navarch_proto::fleet::{
    BreakerCounts, BreakerForce, BreakerScope, DeclareLost, DropExpired, FailInstance, FailureKind,
    OverrideBreaker, RecordBreaker, RecordTermination, RejectionCode, RequestInstance,
    TerminateInstance, proposal::Kind,
};

use crate::{
    harness::{
        Fleet, accepted, launch_request, launch_result, node_request, open_session, register,
        rejection,
    },
    node::lifecycle::{declare_lost, fleet_with_node},
};

const HOUR_MS: u64 = 3_600_000;

pub(crate) fn record(fleet: &Fleet, scope: BreakerScope, name: &str, open: bool) -> RecordBreaker {
    let key = match scope {
        BreakerScope::Pool => BreakerKey::pool(name),
        BreakerScope::Zone => {
            BreakerKey { scope: navarch_fleet::BreakerScope::Zone, name: name.into() }
        }
        BreakerScope::Domain => BreakerKey::domain(navarch_fleet::Domain::named(name)),
        BreakerScope::Fleet | BreakerScope::Unspecified => BreakerKey::fleet(),
    };
    RecordBreaker {
        scope: scope.into(),
        name: name.to_owned(),
        open,
        reason: "6 of 9 are silent".to_owned(),
        counts: Some(BreakerCounts { silent: 6, size: 9, ..BreakerCounts::default() }),
        calm_since_ms: 0,
        unreachable: Vec::new(),
        breaker_revision: fleet.state.breaker(&key).map_or(0, |breaker| breaker.revision.0),
    }
}

fn force(scope: BreakerScope, name: &str, force: BreakerForce, duration_ms: u64) -> Kind {
    Kind::OverrideBreaker(OverrideBreaker {
        scope: scope.into(),
        name: name.to_owned(),
        force: force.into(),
        duration_ms,
        reason: "the switch was replaced".to_owned(),
        breaker_revision: 0,
    })
}

/// Returns a fleet with node `m1` on instance `i1` of pool `a`, in zone `cloud/eu/eu-1`.
fn fleet_with_machine() -> Fleet {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(launch_result("i1", "m1"));
    fleet.accept(register(node_request("m1", &[]), ""));
    fleet
}

fn fail(kind: FailureKind) -> Kind {
    Kind::FailInstance(FailInstance {
        instance_id: "i1".to_owned(),
        kind: kind.into(),
        ..FailInstance::default()
    })
}

fn loss(fleet: &Fleet) -> DeclareLost {
    let node_revision = fleet.state.node("m1").unwrap().revision.0;
    DeclareLost { node_id: "m1".to_owned(), node_revision, ..DeclareLost::default() }
}

/// The state machine must check the circuit breaker itself, because the breaker may have opened
/// after the leader made the proposal.
#[test]
fn node_loss_and_replacement_proposals_are_rejected_while_a_circuit_breaker_is_open() {
    for (scope, name) in [
        (BreakerScope::Fleet, ""),
        (BreakerScope::Pool, "a"),
        (BreakerScope::Zone, "cloud/eu/eu-1"),
    ] {
        let mut fleet = fleet_with_machine();
        // The loss of a new machine would count as a launch failure.
        fleet.advance(HOUR_MS);
        let loss = loss(&fleet);
        let replacement = match launch_request("i2", "a") {
            Kind::RequestInstance(order) => RequestInstance { replaces: "i1".to_owned(), ..order },
            other => panic!("{other:?}"),
        };
        let open = record(&fleet, scope, name, true);
        fleet.accept(Kind::RecordBreaker(open));
        let refused = fleet.rejection(Kind::DeclareLost(loss.clone()));
        assert_eq!(refused.code(), RejectionCode::Precondition, "{name}");
        assert!(refused.message.contains("6 of 9 are silent"), "{refused:?}");
        let replace = Kind::RequestInstance(replacement.clone());
        assert_eq!(fleet.reject(replace), RejectionCode::Precondition, "{name}");
        for kind in [FailureKind::NodeLost, FailureKind::NodeUnhealthy, FailureKind::Vanished] {
            assert_eq!(fleet.reject(fail(kind)), RejectionCode::Precondition, "{name} {kind:?}");
        }
        // A launch that is not a replacement is still accepted.
        fleet.accept(launch_request("i3", "a"));
        let close = record(&fleet, scope, name, false);
        fleet.accept(Kind::RecordBreaker(close));
        fleet.accept(Kind::DeclareLost(loss));
        fleet.accept(Kind::RequestInstance(replacement));
    }
}

/// If all machines have terminated, no heartbeat can close the breaker, so the breaker must not
/// block marking their instances as failed.
#[test]
fn instance_of_terminated_machine_can_be_marked_failed_while_circuit_breaker_is_open() {
    let mut fleet = fleet_with_machine();
    let open = record(&fleet, BreakerScope::Fleet, "", true);
    fleet.accept(Kind::RecordBreaker(open));
    assert_eq!(fleet.reject(fail(FailureKind::Vanished)), RejectionCode::Precondition);
    fleet.accept(fail(FailureKind::Ended));
    let instance = fleet.state.instance("i1").unwrap();
    assert!(!instance.may_have_machine(), "{instance:?}");
}

#[test]
fn open_circuit_breaker_does_not_affect_other_pools_or_zones() {
    let mut fleet = fleet_with_machine();
    for (scope, name) in [(BreakerScope::Pool, "b"), (BreakerScope::Zone, "cloud/eu/eu-2")] {
        let open = record(&fleet, scope, name, true);
        fleet.accept(Kind::RecordBreaker(open));
    }
    let loss = loss(&fleet);
    fleet.accept(Kind::DeclareLost(loss));
}

#[test]
fn circuit_breaker_update_with_an_old_revision_is_rejected_as_stale() {
    let mut fleet = fleet_with_node();
    let events = fleet.state.last_event_index();
    let open = record(&fleet, BreakerScope::Pool, "a", true);
    fleet.accept(Kind::RecordBreaker(open.clone()));
    assert_eq!(fleet.reject(Kind::RecordBreaker(open)), RejectionCode::Stale);
    let calm = record(&fleet, BreakerScope::Pool, "a", true);
    let calm_since_ms = fleet.now_ms;
    fleet.accept(Kind::RecordBreaker(RecordBreaker { calm_since_ms, ..calm.clone() }));
    let breaker = fleet.state.breaker(&BreakerKey::pool("a")).unwrap().clone();
    let opening = breaker.opening.clone().unwrap();
    assert_eq!(opening.calm_since.map(navarch_fleet::LogTime::as_ms), Some(calm_since_ms));
    assert_eq!(opening.counts.silent, 6, "counts from the time the breaker opened");
    fleet.accept(force(BreakerScope::Pool, "a", BreakerForce::Closed, HOUR_MS));
    assert_eq!(fleet.reject(Kind::RecordBreaker(calm)), RejectionCode::Stale);
    let kinds = fleet.kinds_since(events);
    assert_eq!(kinds, ["breaker-opened", "breaker-overridden"]);
}

#[test]
fn circuit_breaker_override_applies_until_it_expires_or_is_reset() {
    let mut fleet = fleet_with_machine();
    let open = record(&fleet, BreakerScope::Zone, "cloud/eu/eu-1", true);
    fleet.accept(Kind::RecordBreaker(open));
    let zone = |force_to, ms| force(BreakerScope::Zone, "cloud/eu/eu-1", force_to, ms);
    fleet.advance(1000);
    fleet.accept(zone(BreakerForce::Closed, HOUR_MS));
    let node = fleet.state.node("m1").unwrap().clone();
    let now = fleet.state.log_time();
    assert!(fleet.state.stopped_by(&node, now).is_none());
    let key = BreakerKey { scope: navarch_fleet::BreakerScope::Zone, name: "cloud/eu/eu-1".into() };
    assert_eq!(fleet.state.breaker(&key).unwrap().resumed(now), Some(now), "timers restart");
    assert!(fleet.state.stopped_by(&node, now.plus_ms(HOUR_MS)).is_some(), "the override expired");
    let info = breaker_info(&fleet.state, &key, now);
    assert_eq!((info.open, info.r#override.as_str(), info.nodes), (false, "closed", 1));
    assert_eq!(breakers_to_show(&fleet.state, now).count(), 1);
    fleet.accept(zone(BreakerForce::None, 0));
    assert!(fleet.state.stopped_by(&node, now).is_some(), "automatic again, and still open");
    assert_eq!(fleet.reject(zone(BreakerForce::None, 0)), RejectionCode::Precondition);
}

#[test]
fn size_of_a_circuit_breaker_omits_terminated_nodes() {
    let mut fleet = fleet_with_machine();
    fleet.accept(register(node_request("standalone", &[]), ""));
    let zone = fleet.state.node("m1").unwrap().zone_key();
    let keys =
        [BreakerKey::fleet(), BreakerKey::pool("a"), BreakerKey::zone(&zone), BreakerKey::pool("")];
    let info = |fleet: &Fleet, key| breaker_info(&fleet.state, key, fleet.state.log_time());
    let sizes = |fleet: &Fleet| keys.each_ref().map(|key| info(fleet, key).live_nodes.unwrap());
    let [_, _, in_zone, _] = sizes(&fleet);
    assert_eq!(sizes(&fleet), [2, 1, in_zone, 1]);
    let instance_id = || "i1".to_owned();
    let terminate = TerminateInstance { instance_id: instance_id(), ..Default::default() };
    fleet.accept(Kind::TerminateInstance(terminate));
    let record = RecordTermination { instance_id: instance_id(), ..Default::default() };
    fleet.accept(Kind::RecordTermination(record));
    assert!(fleet.state.node("m1").unwrap().is_gone());
    assert_eq!(sizes(&fleet), [1, 0, in_zone - 1, 1]);
    assert_eq!(info(&fleet, &keys[0]).nodes, 2, "the released field keeps its meaning");
}

#[test]
fn circuit_breaker_override_requires_valid_target_duration_and_reason() {
    let mut fleet = fleet_with_machine();
    let (pool, zone, whole) = (BreakerScope::Pool, BreakerScope::Zone, BreakerScope::Fleet);
    let open = BreakerForce::Open;
    for (bad, code, expected) in [
        (force(pool, "aa", open, 1), RejectionCode::NotFound, "no pool \"aa\"; pools: a, b"),
        (force(zone, "eu-1", open, 1), RejectionCode::NotFound, "zones with nodes: cloud/eu/eu-1"),
        (force(whole, "a", open, 1), RejectionCode::Invalid, "has no name"),
        (force(pool, "a", open, 0), RejectionCode::Invalid, "more than 0"),
        (force(pool, "a", open, LONGEST_OVERRIDE_MS + 1), RejectionCode::Invalid, "one week"),
    ] {
        let refused = fleet.rejection(bad.clone());
        assert_eq!(refused.code(), code, "{bad:?}");
        assert!(refused.message.contains(expected), "{refused:?}");
    }
    let mut nameless = force(pool, "a", open, 1);
    if let Kind::OverrideBreaker(order) = &mut nameless {
        order.reason.clear();
    }
    assert_eq!(fleet.reject(nameless), RejectionCode::Invalid);
    fleet.accept(force(whole, "", open, LONGEST_OVERRIDE_MS));
    fleet.accept(force(pool, "", open, 1));
}

#[test]
fn proposal_from_an_earlier_leader_to_declare_a_node_lost_is_rejected() {
    let mut fleet = fleet_with_node();
    let session = fleet.state.session().id.0;
    let lost = Kind::DeclareLost(declare_lost(&fleet));
    let mut envelope = fleet.envelope(lost.clone());
    envelope.session = session;
    let mut moved = fleet.clone();
    accepted(&fleet.apply_envelope(&envelope));
    moved.accept(open_session());
    let mut late = moved.envelope(lost);
    late.session = session;
    assert_eq!(rejection(&moved.apply_envelope(&late)).code(), RejectionCode::Fenced);
}

#[test]
fn circuit_breaker_record_is_deleted_a_day_after_the_breaker_closes() {
    let mut fleet = fleet_with_node();
    let open = record(&fleet, BreakerScope::Pool, "a", true);
    fleet.accept(Kind::RecordBreaker(open));
    fleet.advance(10 * RETAIN_BREAKERS_MS);
    assert_eq!(fleet.accept(Kind::DropExpired(DropExpired {})).count, 0);
    let close = record(&fleet, BreakerScope::Pool, "a", false);
    fleet.accept(Kind::RecordBreaker(close));
    let closed_ms = fleet.now_ms;
    assert_eq!(fleet.state.next_drop().unwrap().as_ms(), closed_ms + RETAIN_BREAKERS_MS);
    fleet.advance(RETAIN_BREAKERS_MS);
    assert_eq!(fleet.accept(Kind::DropExpired(DropExpired {})).count, 1);
    assert_eq!(fleet.state.breakers().count(), 0);
}
