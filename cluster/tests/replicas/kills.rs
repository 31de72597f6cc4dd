//! Tests concurrent writes while leaders are killed.

#![allow(clippy::unwrap_used, reason = "a poisoned lock fails the test anyway")]

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use crate::common::{TestReplica, setups, start_all, within};
use bytes::Bytes;
use navarch_cluster::{ProposeError, ReadError, Replica};
use navarch_host::Clock;

const KILLS: usize = 5;
const WRITERS: usize = 4;
/// The number of writes that each leader acknowledges before it is killed.
const WRITES_PER_LEADER: usize = 20;

/// The replica handles that writers use. A slot is empty from a kill until the restart.
type Slots = Arc<Mutex<Vec<Option<Replica>>>>;
/// The payloads of the acknowledged writes.
type Acknowledged = Arc<Mutex<Vec<String>>>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_kills_never_lose_or_duplicate_acknowledged_writes() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let slots: Slots =
        Arc::new(Mutex::new(replicas.iter().map(|live| Some(live.replica.clone())).collect()));
    let done = Arc::new(AtomicBool::new(false));
    let acknowledged = Acknowledged::default();
    let start = |writer| write(writer, slots.clone(), done.clone(), acknowledged.clone());
    let writers: Vec<_> = (0..WRITERS).map(|writer| tokio::spawn(start(writer))).collect();
    for _ in 0..KILLS {
        await_writes(&acknowledged).await;
        let first = crate::common::leader(&replicas).await;
        slots.lock().unwrap()[first] = None;
        replicas.remove(first).kill();
        let back = setups[first].start().await;
        slots.lock().unwrap()[first] = Some(back.replica.clone());
        replicas.insert(first, back);
    }
    await_writes(&acknowledged).await;
    done.store(true, Ordering::Relaxed);
    for writer in writers {
        writer.await.unwrap();
    }
    let acknowledged = acknowledged.lock().unwrap().clone();
    for live in &replicas {
        assert_applied_once(live, &acknowledged).await;
    }
}

async fn await_writes(acknowledged: &Acknowledged) {
    let count = || acknowledged.lock().unwrap().len();
    let wanted = count() + WRITES_PER_LEADER;
    let is_reached = async || (count() >= wanted).then_some(());
    within(Duration::from_secs(30), "the group acknowledges no more writes", is_reached).await;
}

/// Writes unique payloads to the current leader until `done`.
async fn write(writer: usize, slots: Slots, done: Arc<AtomicBool>, acknowledged: Acknowledged) {
    let clock = Clock::system();
    let mut number = 0;
    let mut slot = 0;
    while !done.load(Ordering::Relaxed) {
        let Some(replica) = slots.lock().unwrap()[slot].clone() else {
            slot = (slot + 1) % 3;
            clock.sleep(Duration::from_millis(10)).await;
            continue;
        };
        let payload = format!("{writer}-{number}");
        let deadline = clock.now() + Duration::from_millis(500);
        match replica.propose(Bytes::from(payload.clone()), deadline).await {
            Ok(_) => {
                acknowledged.lock().unwrap().push(payload);
                number += 1;
            }
            // The failed write is not retried, because it may have been applied.
            Err(ProposeError::Unknown { .. }) => {
                number += 1;
                slot = (slot + 1) % 3;
            }
            Err(_) => {
                slot = (slot + 1) % 3;
                clock.sleep(Duration::from_millis(10)).await;
            }
        }
    }
}

async fn assert_applied_once(live: &TestReplica, acknowledged: &[String]) {
    within(Duration::from_secs(10), "no linearizable read succeeded", async || {
        let read: Result<u64, ReadError> = live.replica.read_index(live.default_deadline()).await;
        read.ok()
    })
    .await;
    let mut counts: HashMap<String, usize> = HashMap::new();
    for entry in live.entries.lock().unwrap().iter() {
        let text = String::from_utf8_lossy(entry).into_owned();
        *counts.entry(text).or_default() += 1;
    }
    for payload in acknowledged {
        assert_eq!(counts.get(payload), Some(&1), "{payload}");
    }
    assert!(counts.values().all(|&count| count == 1));
}
