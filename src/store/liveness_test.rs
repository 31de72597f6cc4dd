use super::*;

fn settings() -> Settings {
    Settings {
        heartbeat_interval_ms: 10_000,
        heartbeat_timeout_ms: 30_000,
        max_heartbeats_per_second: 20_000,
        ..Settings::default()
    }
}

#[test]
fn heartbeat_interval_grows_with_fleet_to_limit_total_rate() {
    for (nodes, hint) in [(0, 10_000), (130_000, 10_000), (200_000, 10_000), (400_000, 20_000)] {
        assert_eq!(interval_hint_ms(&settings(), nodes), hint, "{nodes} nodes");
    }
}

#[test]
fn heartbeat_timeout_scales_with_the_nodes_heartbeat_interval() {
    assert_eq!(timeout_ms(&settings(), 0), 30_000);
    assert_eq!(timeout_ms(&settings(), 20_000), 60_000);
}

#[test]
fn each_heartbeat_is_included_in_exactly_one_replicated_heartbeat_batch() {
    let liveness = Liveness::default();
    liveness.open_session(1_000);
    let metrics = NodeMetrics {
        gpu_metrics: [50.0, 100.0]
            .map(|percent| GpuMetrics { utilization_percent: percent, ..GpuMetrics::default() })
            .to_vec(),
        ..NodeMetrics::default()
    };
    liveness.record_heartbeat(NodeNumber(7), 2_000, Some(&metrics), 10_000);
    liveness.record_heartbeat(NodeNumber(2), 2_500, None, 10_000);
    let expected = vec![
        DigestLine { number: 2, seen_ms: 2_500, utilization: UTILIZATION_UNKNOWN },
        DigestLine { number: 7, seen_ms: 2_000, utilization: 75 },
    ];
    assert_eq!(liveness.take_digest(), [expected]);
    assert!(liveness.take_digest().is_empty());
}

#[test]
fn heartbeats_from_a_batch_that_failed_to_replicate_are_included_in_the_next_batch() {
    let liveness = Liveness::default();
    liveness.record_heartbeat(NodeNumber(1), 1_000, None, 10_000);
    liveness.record_heartbeat(NodeNumber(2), 1_000, None, 10_000);
    let taken = liveness.take_digest();
    liveness.record_heartbeat(NodeNumber(2), 3_000, None, 10_000);
    liveness.put_back(&taken[0]);
    let seen: Vec<(u32, u64)> =
        liveness.take_digest()[0].iter().map(|line| (line.number, line.seen_ms)).collect();
    assert_eq!(seen, [(1, 1_000), (2, 3_000)]);
    assert!(liveness.take_digest().is_empty());
}

#[test]
fn leader_remembers_unregistered_agents_until_a_new_leadership_period_begins() {
    let liveness = Liveness::default();
    for id in ["n-2", "n-1", "n-2"] {
        liveness.record_unregistered(id);
    }
    assert_eq!(liveness.unknown_agents(&FleetState::default()), ["n-1", "n-2"]);
    liveness.open_session(1);
    assert!(liveness.unknown_agents(&FleetState::default()).is_empty());
}

#[test]
fn heartbeats_of_removed_nodes_are_dropped() {
    let liveness = Liveness::default();
    liveness.record_heartbeat(NodeNumber(1), 1_000, None, 10_000);
    liveness.record_heartbeat(NodeNumber(900_000), 70_000, None, 10_000);
    liveness.forget_gone(&FleetState::default(), 70_000);
    let left: Vec<u32> = liveness.by_number().keys().copied().collect();
    assert_eq!(left, [900_000], "a node with a recent heartbeat may have just registered");
}

#[test]
fn in_memory_heartbeats_are_discarded_when_a_new_leadership_period_begins() {
    let liveness = Liveness::default();
    liveness.record_heartbeat(NodeNumber(1), 1_000, None, 10_000);
    liveness.open_session(5_000);
    assert_eq!(liveness.of(NodeNumber(1)), LastHeartbeat::default());
    assert_eq!(liveness.session_opened_ms(), 5_000);
    assert_eq!(liveness.last_seen(&FleetState::default(), NodeNumber(1)), None);
}
