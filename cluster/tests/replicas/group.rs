//! Tests writes, reads, failover and leadership transfer in a group of three replicas.

use std::{sync::Arc, time::Duration};

use crate::common::{ReplicaSetup, leader, setups, start_all, within};
use bytes::Bytes;
use navarch_cluster::{ProposeError, RelayError, ReplicaId};
use navarch_host::{Clock, FakeClock};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_replicas_form_a_group_and_all_read_the_leaders_writes() {
    let setups = setups(&["a", "b", "c"]);
    let replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    for number in 0..20 {
        replicas[first].write(&format!("entry {number}")).await;
    }
    let cluster_id = replicas[first].replica.status().cluster_id;
    for (position, live) in replicas.iter().enumerate() {
        let read = live.read().await;
        assert_eq!(read.len(), 20, "replica {position} is not up to date after a read index");
        assert_eq!(live.replica.status().cluster_id, cluster_id);
        assert_eq!(live.id(), ReplicaId(position as u64 + 1));
        if position != first {
            let refused = live.replica.propose(Bytes::from("x"), live.default_deadline()).await;
            let leader = Some(replicas[first].id());
            assert_eq!(refused, Err(ProposeError::NotLeader { leader }));
        }
    }
    // The reported lag may take a moment to reach 0, because a follower can apply a committed entry
    // before it has synced the entry and acknowledged it to the leader.
    let status = within(Duration::from_secs(5), "the followers did not catch up", async || {
        let status = replicas[first].replica.status();
        status.replicas.iter().all(|replica| replica.lag == Some(0)).then_some(status)
    })
    .await;
    assert_eq!(status.replicas.len(), 3);
    assert!(status.replicas.iter().all(|replica| replica.voter), "{status:?}");
    assert_eq!(status.replicas[1].public_address, "b-public:1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_leader_is_replaced_without_losing_writes() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    for number in 0..50 {
        replicas[first].write(&format!("before {number}")).await;
    }
    let clock = replicas[first].clock.clone();
    replicas.remove(first).kill();
    let killed_at = clock.now();
    let second = leader(&replicas).await;
    replicas[second].write("after").await;
    let gap = clock.now().since(killed_at);
    for live in &replicas {
        let read = live.read().await;
        assert_eq!(read.len(), 51);
        assert_eq!(read[50], "after");
    }
    assert!(gap < Duration::from_secs(2), "the first write after failover took {gap:?}");

    // The killed replica restarts with its log and catches up.
    let back = setups[first].start().await;
    assert_eq!(back.read().await.len(), 51);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_transfer_is_fast_and_loses_no_responses() {
    let setups = setups(&["a", "b", "c"]);
    let replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    let live = &replicas[first];
    live.write("warm").await;
    let target = (first + 1) % 3;
    // The leader accepts a transfer target only after it has answered a heartbeat.
    let clock = live.clock.clone();
    clock.sleep(Duration::from_millis(300)).await;
    let writes = (0..64).map(|number| {
        let payload = Bytes::from(format!("during {number}"));
        live.replica.propose(payload, live.default_deadline())
    });
    let id = replicas[target].id();
    let handed = live.replica.transfer_leader(Some(id), live.default_deadline());
    let started_at = clock.now();
    let (written, handed) = futures::join!(futures::future::join_all(writes), handed);
    assert_eq!(handed, Ok(id));
    let second = leader(&replicas).await;
    replicas[second].write("after").await;
    let gap = clock.now().since(started_at);
    assert_eq!(second, target);
    assert!(
        written.iter().all(|result| !matches!(result, Err(ProposeError::Unknown { .. }))),
        "{written:?}"
    );
    assert!(gap < Duration::from_millis(500), "the leadership transfer took {gap:?}");
    let accepted = written.iter().filter(|result| result.is_ok()).count();
    assert_eq!(replicas[first].read().await.len(), accepted + 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_forwarded_by_a_follower_reach_the_leader_or_return_a_delivery_error() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    within(Duration::from_secs(10), "500 calls did not reach the same leader", async || {
        let follower = &replicas[(leader(&replicas).await + 1) % 3];
        let calls = (0..500).map(|number| {
            follower
                .replica
                .relay(Bytes::from(format!("call {number}")), follower.default_deadline())
        });
        for (number, answer) in futures::future::join_all(calls).await.into_iter().enumerate() {
            match answer {
                Ok(answer) => assert_eq!(answer, format!("{}:call {number}", follower.id())),
                // A delivery error is tolerated, because on a busy machine the leader may change
                // during the calls.
                Err(why) => {
                    assert!(is_delivery_error(&why), "{why:?}");
                    return None;
                }
            }
        }
        Some(())
    })
    .await;
    let first = leader(&replicas).await;
    let from = (first + 1) % 3;
    let own =
        replicas[first].replica.relay(Bytes::from("x"), replicas[first].default_deadline()).await;
    assert!(matches!(own, Err(RelayError::NotSent { .. })), "{own:?}");

    replicas.remove(first).kill();
    let follower = &replicas[if from > first { from - 1 } else { from }];
    let deadline = follower.clock.now() + Duration::from_millis(200);
    let lost = follower.replica.relay(Bytes::from("x"), deadline).await;
    assert!(lost.as_ref().is_err_and(is_delivery_error), "{lost:?}");
}

fn is_delivery_error(error: &RelayError) -> bool {
    matches!(error, RelayError::NotSent { .. } | RelayError::Unknown { .. } | RelayError::NoLeader)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_quorum_stops_serving_as_leader() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    let alone = replicas.remove(first);
    assert!(alone.replica.quorum_acknowledged_within(Duration::from_secs(1)));
    for follower in replicas {
        follower.kill();
    }
    let mut leadership = alone.replica.leadership();
    let limit = Duration::from_secs(2);
    let lost = leadership.wait_for(|leadership| !leadership.local);
    // The guard from `wait_for` blocks leadership updates, so it must be dropped here.
    let lost = alone.clock.timeout(limit, lost).await.is_ok();
    assert!(lost, "the replica is still the leader {limit:?} after its last follower was killed");
    assert!(!alone.replica.quorum_acknowledged_within(Duration::from_millis(300)));
    let deadline = alone.clock.now() + Duration::from_millis(300);
    assert!(alone.replica.read_index(deadline).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_transfers_leadership_on_shutdown() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    replicas[first].write("one").await;
    let stopping = replicas.remove(first);
    stopping.clock.sleep(Duration::from_millis(300)).await;
    let clock = stopping.clock.clone();
    let started_at = clock.now();
    let (replica, machine) = (stopping.replica.clone(), stopping.machine.clone());
    let stopped = tokio::spawn(async move { replica.shutdown().await });
    let second = leader(&replicas).await;
    replicas[second].write("two").await;
    let gap = clock.now().since(started_at);
    stopped.await.unwrap();
    machine.kill();
    assert!(gap < Duration::from_millis(500), "writes were unavailable for {gap:?}");

    // The shutdown released the data directory and left the log intact.
    drop(stopping);
    let back = setups[first].start().await;
    assert_eq!(back.read().await, ["one", "two"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wall_clock_time_reported_by_a_majority_of_replicas_is_close_to_system_time() {
    let setups = setups(&["a", "b", "c"]);
    let replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    let live = &replicas[first];
    let majority_ms = live.replica.majority_wall_clock(live.default_deadline()).await.unwrap();
    assert!(majority_ms.abs_diff(live.clock.wall_ms()) < 5_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_follower_reports_no_leader() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    let alone = replicas.remove((first + 1) % 3);
    let mut leadership = alone.replica.leadership();
    let known = leadership.wait_for(|leadership| leadership.leader.is_some());
    assert!(alone.clock.timeout(Duration::from_secs(5), known).await.is_ok());
    for other in replicas {
        other.kill();
    }
    let limit = Duration::from_secs(2);
    let unknown = leadership.wait_for(|leadership| leadership.leader.is_none());
    assert!(alone.clock.timeout(limit, unknown).await.is_ok());
    let deadline = alone.clock.now() + Duration::from_millis(100);
    let waited = alone.replica.relay(Bytes::from("x"), deadline).await;
    assert_eq!(waited, Err(RelayError::NoLeader));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_leader_is_unchanged_when_the_application_clock_stops_or_jumps() {
    let time = FakeClock::new(1_000_000_000);
    let setup = ReplicaSetup::new("a");
    let mut config = setup.config();
    config.bootstrap = true;
    let live = setup.start_with_clock(config, Clock::fake(Arc::clone(&time))).await.unwrap();
    let live = [live];
    leader(&live).await;
    let [live] = live;
    live.write("clock stopped").await;
    let majority_ms = live.replica.majority_wall_clock(live.default_deadline()).await.unwrap();
    assert_eq!(
        majority_ms, 1_000_000_000,
        "the group's wall time must come from the callers' clock"
    );
    let term = live.replica.status().term;
    time.advance(Duration::from_secs(86_400)).await;
    live.write("after a day").await;
    assert_eq!(live.read().await, ["clock stopped", "after a day"]);
    assert_eq!(live.replica.status().term, term, "the clock jump must not cause an election");
}
