use navarch_store::LocalFault;

use super::*;
use crate::testing::{TestFleet, pool};

#[tokio::test(flavor = "current_thread")]
async fn heartbeat_batch_records_last_seen_time_and_utilization() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.running("i1", "a");
    world.running("i2", "a");
    let heartbeat_ms = world.now_ms();
    world.heartbeat("m-i1", 70.0);
    world.advance(4).await;
    let mut digest = Digest::new(Arc::clone(&world.liveness));
    assert_eq!(world.reconcile(&mut digest).steps, 1);
    let seen = world.fleet().last_seen(world.number("m-i1")).unwrap();
    assert_eq!((seen.at.as_ms(), seen.utilization), (heartbeat_ms, Some(70)));
    assert_eq!(world.fleet().last_seen(world.number("m-i2")), None);
    assert_eq!(
        world.reconcile(&mut digest),
        Report::default(),
        "no digest is written without new heartbeats"
    );
}

#[tokio::test(flavor = "current_thread")]
async fn failed_heartbeat_batch_write_is_retried_on_next_reconcile() {
    for fault in [LocalFault::Refuse, LocalFault::Lose, LocalFault::DropAnswer] {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        world.running("i1", "a");
        world.heartbeat("m-i1", 70.0);
        world.group.group.fault([fault]);
        let mut digest = Digest::new(Arc::clone(&world.liveness));
        assert_eq!(world.reconcile(&mut digest).failed, 1);
        assert_eq!(world.reconcile(&mut digest).steps, 1, "{fault:?}");
        assert!(world.fleet().last_seen(world.number("m-i1")).is_some());
    }
}

#[test]
fn large_heartbeat_batch_is_split_into_chunks_under_200_kib() {
    use navarch_fleet::NodeNumber;
    use prost::Message as _;

    let liveness = Liveness::default();
    for number in 1..=130_000 {
        liveness.record_heartbeat(NodeNumber(number), 1_000, None, 10_000);
    }
    let chunks = liveness.take_digest();
    let sizes: Vec<usize> =
        chunks.iter().map(|lines| encode(lines, 1_000 + 3_600_000).encoded_len()).collect();
    assert_eq!(chunks.iter().map(Vec::len).sum::<usize>(), 130_000);
    assert!(sizes.iter().all(|&bytes| bytes < 200 * 1_024), "{sizes:?}");
}
