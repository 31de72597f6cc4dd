//! Tests exporting a snapshot from a running group and restoring it into a separate new group.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::{fs, path::Path, time::Duration};

use crate::common::{PayloadLog, ReplicaSetup, leader, setups, start_all, wipe, within};
use futures::StreamExt as _;
use navarch_cluster::{
    ExportError, RestoreError, SavedSnapshot, SavedSnapshotError, StateMachine as _, probe_peers,
    restore,
};
use navarch_host::Clock;

async fn export(live: &crate::common::TestReplica, path: &Path) {
    let chunks = live.replica.export_snapshot(live.default_deadline()).await.unwrap();
    let mut chunks = std::pin::pin!(chunks);
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.unwrap();
        assert!(chunk.len() <= 1 << 20);
        bytes.extend(chunk);
    }
    fs::write(path, bytes).unwrap();
}

fn restore_to(setup: &ReplicaSetup, saved: &SavedSnapshot) -> Result<String, RestoreError> {
    let mut machine = PayloadLog::default();
    let last_index = saved.info().last_index;
    machine.install(last_index, &mut saved.image().unwrap()).unwrap();
    restore(&setup.config(), last_index, machine.image().as_ref())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exported_snapshot_restores_into_an_independent_raft_group() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    replicas[first].write("one").await;
    replicas[first].write("two").await;
    let follower = (first + 1) % 3;
    replicas[follower].read().await;
    let kept = tempfile::tempdir().unwrap();
    let path = kept.path().join("saved");
    export(&replicas[follower], &path).await;
    let old_group = replicas[first].replica.status().cluster_id.unwrap();
    let left_over = fs::read_dir(setups[follower].dir.path().join("snapshots")).unwrap().count();
    assert_eq!(left_over, 0, "the export must leave no file on the replica");

    let saved = SavedSnapshot::open(&path).unwrap();
    let info = saved.info();
    assert_eq!(info.group_id, old_group);
    let names: Vec<_> = info.replicas.iter().map(|one| (&*one.name, one.voter)).collect();
    assert_eq!(names, [("a", true), ("b", true), ("c", true)]);
    assert!(info.last_index >= 3 && info.last_term > 0, "{info:?}");

    // The other two replicas keep running, so the old and new groups must stay separate.
    replicas.remove(0).kill();
    let refused = restore_to(&setups[0], &saved).unwrap_err();
    assert!(matches!(refused, RestoreError::NotEmpty { .. }), "{refused}");
    wipe(setups[0].dir.path());
    fs::create_dir_all(setups[0].dir.path().join(navarch_cluster::ReplicaConfig::BACKUPS_FOLDER))
        .unwrap();
    let new_group = restore_to(&setups[0], &saved).unwrap();
    let restored = setups[0].start().await;
    assert_eq!(restored.read().await, ["one", "two"]);
    let index = restored.write("three").await;
    assert!(index > info.last_index, "{index}");
    let status = restored.replica.status();
    assert_eq!(status.cluster_id.as_deref(), Some(&*new_group));
    assert_ne!(new_group, old_group);
    assert_eq!(status.replicas.len(), 1);
    let second = leader(&replicas).await;
    replicas[second].write("elsewhere").await;
    assert_eq!(restored.read().await, ["one", "two", "three"]);

    // A new replica can join the restored group, and the restored replica survives a restart.
    let joins = ReplicaSetup::new("d");
    let joined = joins.start().await;
    let id = restored
        .replica
        .add_learner("d", &joins.address, restored.default_deadline())
        .await
        .unwrap();
    restored.replica.promote(id, restored.default_deadline()).await.unwrap();
    assert_eq!(joined.read().await, ["one", "two", "three"]);
    restored.kill();
    let restored = setups[0].start().await;
    within(Duration::from_secs(10), "no leader", async || {
        restored.replica.leadership().borrow().leader
    })
    .await;
    assert_eq!(restored.read().await, ["one", "two", "three"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_probe_returns_replica_names_and_opening_a_damaged_snapshot_file_fails() {
    let setups = setups(&["a"]);
    let replicas = start_all(&setups).await;
    leader(&replicas).await;
    replicas[0].write("one").await;
    let waiting = ReplicaSetup::new("b");
    let waits = waiting.start().await;
    let unformed = waits.replica.export_snapshot(waits.default_deadline()).await.err().unwrap();
    assert!(matches!(unformed, ExportError::NotFormed), "{unformed}");
    let silent = ReplicaSetup::new("c");
    let addresses = [&setups[0], &waiting, &silent].map(|setup| setup.address.clone());
    let limit = Duration::from_secs(5);
    let probes = probe_peers(&addresses, None, &Clock::system(), limit).await.unwrap();
    let group = replicas[0].replica.status().cluster_id;
    let answers: Vec<_> = probes.into_iter().map(|one| one.answer.ok()).collect();
    let known = |at: usize| answers[at].clone().map(|one| (one.name, one.group_id));
    assert_eq!(known(0), Some(("a".to_owned(), group)));
    assert_eq!(known(1), Some(("b".to_owned(), None)));
    assert_eq!(known(2), None);

    let kept = tempfile::tempdir().unwrap();
    let path = kept.path().join("saved");
    export(&replicas[0], &path).await;
    let whole = fs::read(&path).unwrap();
    for offset in (0..whole.len()).step_by(3) {
        let mut bytes = whole.clone();
        bytes[offset] ^= 0x10;
        fs::write(&path, bytes).unwrap();
        let error = SavedSnapshot::open(&path).unwrap_err();
        let foreign = matches!(error, SavedSnapshotError::Foreign { .. });
        let damaged = matches!(error, SavedSnapshotError::Damaged { .. });
        assert!(if offset < 8 { foreign } else { damaged }, "{offset}: {error}");
    }
    for length in [3, 20, 60, whole.len() - 1] {
        fs::write(&path, &whole[..length]).unwrap();
        let error = SavedSnapshot::open(&path).unwrap_err();
        assert!(matches!(error, SavedSnapshotError::Damaged { .. }), "{length}: {error}");
    }
    fs::write(&path, b"").unwrap();
    assert!(matches!(SavedSnapshot::open(&path), Err(SavedSnapshotError::Foreign { .. })));
    fs::remove_file(&path).unwrap();
    assert!(matches!(SavedSnapshot::open(&path), Err(SavedSnapshotError::Read { .. })));
}
