//! Tests concurrent writes while leaders are killed.

#![allow(clippy::unwrap_used, reason = "a poisoned lock fails the test anyway")]

mod common;

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use common::{TestReplica, setups, start_all, within};
use navarch_cluster::{ProposeError, ReadError, Replica};
use navarch_host::Clock;

const KILLS: usize = 5;
const WRITERS: usize = 4;

/// The replica handles that writers use. A slot is empty from a kill until the restart.
type Slots = Arc<Mutex<Vec<Option<Replica>>>>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_kills_never_lose_or_duplicate_acknowledged_writes() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let slots: Slots =
        Arc::new(Mutex::new(replicas.iter().map(|live| Some(live.replica.clone())).collect()));
    let done = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..WRITERS)
        .map(|writer| tokio::spawn(write(writer, Arc::clone(&slots), Arc::clone(&done))))
        .collect();
    let clock = Clock::system();
    for _ in 0..KILLS {
        let first = common::leader(&replicas).await;
        clock.sleep(Duration::from_millis(300)).await;
        slots.lock().unwrap()[first] = None;
        replicas.remove(first).kill();
        let back = setups[first].start().await;
        slots.lock().unwrap()[first] = Some(back.replica.clone());
        replicas.insert(first, back);
    }
    common::leader(&replicas).await;
    clock.sleep(Duration::from_millis(500)).await;
    done.store(true, Ordering::Relaxed);
    let mut acknowledged = Vec::new();
    for writer in writers {
        acknowledged.extend(writer.await.unwrap());
    }
    assert!(acknowledged.len() > 50, "only {} writes were acknowledged", acknowledged.len());
    for live in &replicas {
        assert_applied_once(live, &acknowledged).await;
    }
}

/// Writes unique payloads to the current leader until `done`, and returns the acknowledged ones.
async fn write(writer: usize, slots: Slots, done: Arc<AtomicBool>) -> Vec<String> {
    let clock = Clock::system();
    let mut acknowledged = Vec::new();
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
                acknowledged.push(payload);
                number += 1;
            }
            // The payload may have been applied, so it is not retried.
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
    acknowledged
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
