//! Tests of recording heartbeats in batches, and of marking nodes as lost or recovered.

use navarch_fleet::{HIGHEST_LEVEL, Liveness};
use navarch_proto::{
    api::{HealthStatus, NodeStatus},
    fleet::{ClearLost, ForgetNode, RecordDigest, RejectionCode, proposal::Kind},
};

use super::lifecycle::{cordon, declare_lost, fleet_with_node};
use crate::harness::{Fleet, START_MS, register_plain};

fn digest(at_ms: u64, numbers: &[u32], ages_ms: &[u32], utilization: &[u8]) -> Kind {
    Kind::RecordDigest(RecordDigest {
        at_ms,
        numbers: numbers.to_vec(),
        ages_ms: ages_ms.to_vec(),
        utilization: utilization.to_vec().into(),
    })
}

#[test]
fn heartbeat_batch_never_moves_last_seen_time_backward_and_ignores_unknown_nodes() {
    let mut fleet = fleet_with_node();
    let seen = |fleet: &Fleet| {
        let seen = fleet.state.last_seen(navarch_fleet::NodeNumber(1))?;
        Some((seen.at.as_ms() - START_MS, seen.utilization))
    };
    fleet.advance(10_000);
    fleet.accept(digest(START_MS + 9000, &[1, 77], &[1000, 0], &[40, 255]));
    assert_eq!(seen(&fleet), Some((8000, Some(40))));
    fleet.accept(digest(START_MS + 9000, &[1], &[2000], &[50]));
    assert_eq!(seen(&fleet), Some((8000, Some(40))));
    fleet.accept(digest(START_MS + 99_000, &[1], &[0], &[255]));
    assert_eq!(seen(&fleet), Some((10_000, None)), "a future heartbeat time must be clamped");
    assert_eq!(fleet.state.last_seen(navarch_fleet::NodeNumber(77)), None);
    for bad in [
        digest(START_MS, &[1, 1], &[0, 0], &[]),
        digest(START_MS, &[2, 1], &[0, 0], &[]),
        digest(START_MS, &[1, 2], &[0], &[]),
        digest(START_MS, &[1], &[0], &[1, 2]),
    ] {
        assert_eq!(fleet.reject(bad), RejectionCode::Invalid);
    }
    fleet.accept(Kind::ForgetNode(ForgetNode { node_id: "n".to_owned() }));
    assert_eq!(seen(&fleet), None);
    fleet.check_indexes();
}

#[test]
fn node_loss_proposal_is_rejected_as_stale_after_a_heartbeat_or_node_change() {
    let mut fleet = fleet_with_node();
    let planned = declare_lost(&fleet);
    fleet.accept(digest(START_MS, &[1], &[0], &[]));
    assert_eq!(fleet.reject(Kind::DeclareLost(planned)), RejectionCode::Stale);
    let planned = declare_lost(&fleet);
    fleet.accept(cordon());
    assert_eq!(fleet.reject(Kind::DeclareLost(planned)), RejectionCode::Stale);
    fleet.accept(Kind::DeclareLost(declare_lost(&fleet)));
    let node = fleet.state.node("n").unwrap();
    assert_eq!(
        (node.status(), node.health_status()),
        (NodeStatus::Unhealthy, HealthStatus::Unhealthy)
    );
    assert_eq!(
        node.health.verdict,
        HealthStatus::Unknown,
        "loss does not change the health verdict"
    );
    assert_eq!(fleet.state.inactive_nodes().count(), 1);
}

#[test]
fn lost_node_recovers_only_on_a_newer_heartbeat() {
    let mut fleet = fleet_with_node();
    fleet.accept(digest(START_MS, &[1], &[0], &[]));
    fleet.advance(90_000);
    fleet.accept(Kind::DeclareLost(declare_lost(&fleet)));
    let clear = |seen_ms| Kind::ClearLost(ClearLost { node_id: "n".to_owned(), seen_ms });
    assert_eq!(fleet.reject(clear(START_MS)), RejectionCode::Stale);
    // This heartbeat was in flight when the node was declared lost.
    fleet.accept(clear(START_MS + 89_999));
    let node = fleet.state.node("n").unwrap();
    assert_eq!((node.status(), &node.liveness), (NodeStatus::Active, &Liveness::Beating));
    let seen = fleet.state.last_seen(node.number).unwrap();
    assert_eq!(seen.at.as_ms(), START_MS + 89_999);
    let applied = fleet.apply(clear(START_MS + 90_000));
    assert!(applied.events.is_empty(), "a second ClearLost emits no event");
}

#[test]
fn unknown_gpu_utilization_overwrites_the_last_known_value_from_feature_level_2() {
    for (level, expected) in [(1, Some(0)), (2, None), (HIGHEST_LEVEL, None)] {
        let mut fleet = Fleet::at_level(level);
        fleet.accept(register_plain("n"));
        fleet.advance(10_000);
        fleet.accept(digest(START_MS + 8000, &[1], &[0], &[0]));
        fleet.accept(digest(START_MS + 9000, &[1], &[0], &[255]));
        let seen = fleet.state.last_seen(navarch_fleet::NodeNumber(1)).unwrap();
        assert_eq!(seen.utilization, expected, "level {level}");
    }
}
