//! Tests of record retention.

use navarch_fleet::HIGHEST_LEVEL;
use navarch_fleet::limits::RETAIN_REQUESTS_MS;
use navarch_proto::fleet::{
    DeclareLost, DropExpired, FailInstance, FailureKind, RecordTermination, TerminateInstance,
    proposal::Kind,
};

use crate::{
    harness::{Fleet, launch_request, register_plain},
    instance::lifecycle::{fail_for_node, running},
};

const DAY_MS: u64 = 24 * 3600 * 1000;

fn drop_expired() -> Kind {
    Kind::DropExpired(DropExpired {})
}

fn fail(id: &str, kind: FailureKind) -> Kind {
    let instance_id = id.to_owned();
    let kind = kind.into();
    Kind::FailInstance(FailInstance { instance_id, kind, ..FailInstance::default() })
}

#[test]
fn finished_instances_and_their_nodes_are_dropped_after_a_day() {
    let mut fleet = Fleet::configured();
    for (id, machine) in [("i1", "m1"), ("i2", "m2")] {
        running(&mut fleet, id, machine);
    }
    fleet.accept(launch_request("i3", "a"));
    fleet.accept(fail("i3", FailureKind::LaunchTimeout));
    fail_for_node(&mut fleet, "i2", FailureKind::NodeLost);
    let instance_id = "i1".to_owned();
    fleet.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: instance_id.clone(),
        ..TerminateInstance::default()
    }));
    fleet.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
    assert_eq!(fleet.state.next_drop().unwrap().as_ms(), fleet.now_ms + DAY_MS);
    fleet.advance(DAY_MS - 1);
    assert_eq!(fleet.accept(drop_expired()).count, 0);
    fleet.advance(1);
    assert_eq!(fleet.accept(drop_expired()).count, 2);
    assert!(fleet.state.instance("i1").is_none() && fleet.state.instance("i3").is_none());
    assert!(fleet.state.node("m1").is_none());
    assert!(fleet.state.instance("i2").is_some(), "failed with a machine: kept until it is gone");
    assert!(fleet.state.node("m2").is_some());
    assert_eq!(fleet.state.next_drop(), None);
    fleet.check_indexes();
}

#[test]
fn expired_idempotency_records_and_launch_backoffs_are_deleted() {
    let mut fleet = Fleet::configured();
    fleet.apply_request("id-1", 1, register_plain("n"));
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(fail("i1", FailureKind::Capacity));
    fleet.advance(RETAIN_REQUESTS_MS);
    assert_eq!(fleet.accept(drop_expired()).count, 1);
    assert_eq!(fleet.state.remembered_requests(), 0);
    fleet.advance(DAY_MS);
    assert_eq!(fleet.accept(drop_expired()).count, 2);
    assert_eq!(fleet.state.backoffs().count(), 0);
}

#[test]
fn lost_node_without_an_instance_is_deleted_after_a_day_from_feature_level_1() {
    for (level, left) in [(0, 2), (1, 1), (HIGHEST_LEVEL, 1)] {
        let mut fleet = Fleet::at_level(level);
        for id in ["gone", "there"] {
            fleet.accept(register_plain(id));
        }
        let node_revision = fleet.state.node("gone").unwrap().revision.0;
        let node_id = "gone".to_owned();
        fleet.accept(Kind::DeclareLost(DeclareLost {
            node_id,
            node_revision,
            ..Default::default()
        }));
        fleet.advance(DAY_MS);
        assert_eq!(
            fleet.state.next_drop().map(|at| at.as_ms()),
            (level > 0).then_some(fleet.now_ms)
        );
        fleet.accept(drop_expired());
        assert_eq!(fleet.state.node_count(), left, "level {level}");
    }
}
