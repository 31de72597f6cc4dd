//! Tests a new leader's behavior before its first commit.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use crate::common::{TestReplica, leader, setups, start_all, within};
use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use navarch_cluster::RelayError;
use navarch_host::{Network, ServerSocket, Stream, SystemNetwork};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use tokio_util::io::InspectWriter;

/// The number of log entries, and the size of each entry's incompressible payload.
const ENTRIES: u64 = 400;
const ENTRY_BYTES: usize = 8 << 10;

/// The number of concurrent proposals.
const BATCH_SIZE: u64 = 20;

/// Wraps the system network and counts the bytes sent on outgoing connections.
#[derive(Debug)]
struct CountingNetwork {
    network: Arc<dyn Network>,
    sent: Arc<AtomicU64>,
}

impl Network for CountingNetwork {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        self.network.listen(address)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let (connected, sent) = (self.network.connect(host, port), Arc::clone(&self.sent));
        Box::pin(async move {
            let count = move |bytes: &[u8]| {
                sent.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            };
            let counted = InspectWriter::new(connected.await?, count);
            Ok(Stream::Other(Box::new(counted)))
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_skips_log_probing_for_voters_whose_logs_match_its_own() {
    let mut setups = setups(&["a", "b", "c"]);
    let sent = Arc::<AtomicU64>::default();
    for setup in &mut setups {
        let network = SystemNetwork::shared();
        setup.network = Arc::new(CountingNetwork { network, sent: Arc::clone(&sent) });
    }
    let replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    let live = &replicas[first];
    let mut rng = SmallRng::seed_from_u64(1);
    // Proposing all entries together would stall a slow machine for longer than the leader's lease.
    for _ in 0..ENTRIES / BATCH_SIZE {
        let proposals = (0..BATCH_SIZE).map(|_| {
            let payload: Vec<u8> = (0..ENTRY_BYTES).map(|_| rng.random()).collect();
            live.replica.propose(Bytes::from(payload), live.default_deadline())
        });
        for answer in futures::future::join_all(proposals).await {
            answer.unwrap();
        }
    }
    all_have(&replicas, ENTRIES).await;
    let mut least = u64::MAX;
    for turn in 1..=3 {
        let leading = leader(&replicas).await;
        let target = (leading + 1) % 3;
        let before = sent.load(Ordering::Relaxed);
        let (live, id) = (&replicas[leading], replicas[target].id());
        assert_eq!(live.replica.transfer_leader(Some(id), live.default_deadline()).await, Ok(id));
        assert_eq!(leader(&replicas).await, target);
        replicas[target].write("after").await;
        all_have(&replicas, ENTRIES + turn).await;
        least = least.min((sent.load(Ordering::Relaxed) - before) / ENTRY_BYTES as u64);
    }
    // A new leader must not resend the whole log. It sends a follower up to eight entries, plus
    // eight if the follower's vote arrived late. The limit also allows for a binary search for the
    // last voter's last matching entry: five steps of eight entries.
    assert!(least <= 40, "at least {least} entries were sent per leadership transfer");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_accepts_forwarded_calls_before_a_quorum_has_acknowledged_its_leadership() {
    let mut setups = setups(&["a", "b", "c"]);
    // The followers learn that this replica leads before its own view of the leadership changes.
    setups[1].starved_task = Some("leadership");
    let replicas = start_all(&setups).await;
    let mut answered = 0;
    for _ in 0..30 {
        let leading = leader(&replicas).await;
        let (old, new) = (&replicas[leading], &replicas[(leading + 1) % 3]);
        let (mut leadership, id) = (old.replica.leadership(), new.id());
        let relayed = old.clock.timeout_at(old.default_deadline(), async {
            let term = leadership.wait_for(|now| now.leader == Some(id)).await.unwrap().term;
            (term, old.replica.relay(Bytes::from("call"), old.default_deadline()).await)
        });
        let transferred = old.replica.transfer_leader(Some(id), old.default_deadline());
        // The transfer can fail if the target has not answered a heartbeat yet, or if an election
        // intervenes.
        let Ok((Ok((term, answer)), _)) = tokio::try_join!(relayed.map(Ok), transferred) else {
            old.clock.sleep(Duration::from_millis(100)).await;
            continue;
        };
        // The new leader's own view may lag behind.
        let mut leadership = new.replica.leadership();
        let seen = leadership.wait_for(|now| now.term > term || now.term == term && now.local);
        let seen = new.clock.timeout_at(new.default_deadline(), seen).await;
        let still_leads = seen.is_ok_and(|now| now.unwrap().term == term);
        assert!(
            !still_leads || answer != Err(RelayError::NotLeader),
            "the leader rejected a relayed call in term {term}"
        );
        answered += u32::from(answer.is_ok());
    }
    assert!(answered > 0, "no relayed call succeeded");
}

async fn all_have(replicas: &[TestReplica], entries: u64) {
    for replica in replicas {
        within(Duration::from_secs(5), "a replica did not catch up", async || {
            let applied = replica.entries.lock().ok()?.len() as u64;
            (applied == entries).then_some(())
        })
        .await;
    }
}
