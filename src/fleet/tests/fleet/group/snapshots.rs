//! Tests of snapshot round trips, corrupted snapshots and snapshot formats.

use navarch_fleet::{FleetState, HIGHEST_LEVEL, SnapshotError};
use navarch_proto::{
    api::{DecidingEvent, HealthStatus},
    fleet::{
        BreakerForce, BreakerScope, ClearLost, DeclareLost, DrainNode, FailureKind, Header,
        OverrideBreaker, RecordBreaker, RecordDigest, RecordObserved, RecordPoolMetrics,
        RecordVerdict, ReportedEvent, RuleRemark, RuleRemarkKind, SnapshotItem, proposal::Kind,
        snapshot_item::Item,
    },
};
use prost::Message as _;

use crate::{
    breaker::apply::record,
    harness::{
        Fleet, launch_request, launch_result, node_request, register, register_plain, verdict,
    },
};

fn bytes(state: &FleetState) -> Vec<u8> {
    let mut bytes = Vec::new();
    state.write_snapshot(&mut bytes).unwrap();
    bytes
}

/// Returns a fleet that uses every kind of record and every node field.
fn full(level: u32) -> Fleet {
    let mut fleet = Fleet::at_level(level);
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(launch_result("i1", "m1"));
    fleet.apply_request("id-1", 1, register(node_request("m1", &[("pool", "b")]), "r1"));
    fleet.accept(register_plain("m2"));
    let notice = |kind: RuleRemarkKind| RuleRemark {
        kind: kind.into(),
        rule: "rule".to_owned(),
        text: "text".to_owned(),
    };
    fleet.accept(Kind::RecordVerdict(RecordVerdict {
        reported_events: (0..200)
            .map(|identity| ReportedEvent { identity, kind: 1, code: 63, gpu_index: 2 })
            .collect(),
        remarks: vec![notice(RuleRemarkKind::Failed), notice(RuleRemarkKind::Shadowed)],
        deciding_event: Some(DecidingEvent {
            code: 63,
            gpu_uuid: "GPU-1".to_owned(),
            message: "row remapped".to_owned(),
            ..DecidingEvent::default()
        }),
        ..verdict("m1", HealthStatus::Healthy, HealthStatus::Unhealthy)
    }));
    fleet.accept(Kind::DrainNode(DrainNode {
        node_id: "m1".to_owned(),
        reason: "r".to_owned(),
        deadline_ms: fleet.now_ms + 5,
        command_id: "c1".to_owned(),
        ..DrainNode::default()
    }));
    fleet.accept(Kind::RecordDigest(RecordDigest {
        at_ms: fleet.now_ms,
        numbers: vec![1, 2],
        ages_ms: vec![5, 7],
        utilization: vec![50, 255].into(),
    }));
    fleet.accept(Kind::DeclareLost(DeclareLost {
        node_id: "m2".to_owned(),
        last_seen_ms: fleet.now_ms - 7,
        node_revision: 1,
        reason: "silent".to_owned(),
    }));
    for (pool, pending_jobs, utilization) in [("a", Some(3), None), ("b", None, Some(0.5))] {
        fleet.accept(Kind::RecordPoolMetrics(RecordPoolMetrics {
            pool: pool.to_owned(),
            pending_jobs,
            queue_depth: pending_jobs,
            utilization,
            ttl_ms: 1000,
        }));
    }
    fleet.accept(launch_request("i2", "b"));
    fleet.accept(Kind::FailInstance(navarch_proto::fleet::FailInstance {
        instance_id: "i2".to_owned(),
        kind: FailureKind::Capacity.into(),
        ..navarch_proto::fleet::FailInstance::default()
    }));
    fleet.accept(Kind::RecordObserved(RecordObserved { event_index: 3 }));
    with_breakers(&mut fleet);
    fleet
}

/// Adds three breakers: one overridden, one closed, and one open but recovering.
fn with_breakers(fleet: &mut Fleet) {
    for (scope, name) in [
        (BreakerScope::Fleet, ""),
        (BreakerScope::Pool, "a"),
        (BreakerScope::Zone, "cloud/eu/eu-1"),
    ] {
        let opened = record(fleet, scope, name, true);
        fleet.accept(Kind::RecordBreaker(opened));
        let calm = record(fleet, scope, name, true);
        let calm_since_ms = fleet.now_ms;
        fleet.accept(Kind::RecordBreaker(RecordBreaker { calm_since_ms, ..calm }));
    }
    fleet.accept(Kind::OverrideBreaker(OverrideBreaker {
        scope: BreakerScope::Fleet.into(),
        force: BreakerForce::Closed.into(),
        duration_ms: 1000,
        reason: "r".to_owned(),
        ..OverrideBreaker::default()
    }));
    let closed = record(fleet, BreakerScope::Pool, "a", false);
    fleet.accept(Kind::RecordBreaker(closed));
}

#[test]
fn restored_snapshot_has_same_hash_and_behavior_as_the_original_state() {
    for level in 0..=HIGHEST_LEVEL {
        let mut fleet = full(level);
        let snapshot = bytes(&fleet.state);
        let restored = FleetState::read_snapshot(&mut snapshot.as_slice()).unwrap();
        assert_eq!(restored.hash(), fleet.state.hash());
        assert_eq!(blake3::hash(&snapshot).as_bytes(), &fleet.state.hash());
        let mut other = Fleet { state: restored, ..fleet.clone() };
        other.check_indexes();
        for fleet in [&mut fleet, &mut other] {
            let seen_ms = fleet.now_ms;
            fleet.accept(Kind::ClearLost(ClearLost { node_id: "m2".to_owned(), seen_ms }));
            fleet.accept(register_plain("m3"));
        }
        assert_eq!(other.state.hash(), fleet.state.hash());
    }
    let empty = FleetState::default();
    let restored = FleetState::read_snapshot(&mut bytes(&empty).as_slice()).unwrap();
    assert_eq!(restored.hash(), empty.hash());
}

#[test]
fn truncated_snapshot_is_rejected_and_corruption_does_not_panic() {
    let snapshot = bytes(&full(HIGHEST_LEVEL).state);
    for end in 0..snapshot.len() {
        let result = FleetState::read_snapshot(&mut &snapshot[..end]);
        assert!(matches!(result, Err(SnapshotError::CutOff { .. })), "{end}: {result:?}");
    }
    for position in (0..snapshot.len()).step_by(7) {
        let mut garbled = snapshot.clone();
        garbled[position] ^= 0x55;
        // The snapshot file's checksum catches corruption that parsing misses, so this test only
        // checks that parsing does not panic.
        drop(FleetState::read_snapshot(&mut garbled.as_slice()));
    }
    let mut long = vec![0xff; 9];
    long.push(0x01);
    let result = FleetState::read_snapshot(&mut long.as_slice());
    assert!(matches!(result, Err(SnapshotError::ItemTooLong { item: 0, .. })), "{result:?}");
}

fn items(items: Vec<Item>) -> Result<FleetState, SnapshotError> {
    let bytes: Vec<u8> = items
        .into_iter()
        .flat_map(|item| SnapshotItem { item: Some(item) }.encode_length_delimited_to_vec())
        .collect();
    FleetState::read_snapshot(&mut bytes.as_slice())
}

#[test]
fn snapshot_with_an_unknown_format_version_or_out_of_order_records_is_rejected() {
    let header = |format| Item::Header(Header { format, ..Header::default() });
    let message = items(vec![header(4)]).unwrap_err().to_string();
    assert_eq!(
        message,
        "the snapshot has format 4, but this build supports format 3; upgrade this replica"
    );
    assert!(matches!(items(vec![header(0)]), Err(SnapshotError::UnknownFormat { .. })));
    let node = Item::Node(navarch_proto::fleet::NodeRecord::default());
    assert!(matches!(items(vec![node.clone()]), Err(SnapshotError::Misplaced { item: 0, .. })));
    let invalid = items(vec![header(1), node]);
    assert!(matches!(invalid, Err(SnapshotError::Invalid { item: 1, .. })), "{invalid:?}");
    let trailer = Item::Trailer(navarch_proto::fleet::Trailer { items: 7 });
    let miscounted = items(vec![header(1), trailer]);
    assert!(matches!(miscounted, Err(SnapshotError::Misplaced { item: 1, .. })));
    let unknown = items(vec![header(1)]);
    assert!(matches!(unknown, Err(SnapshotError::CutOff { items: 1 })));
}
