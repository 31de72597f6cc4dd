//! Tests of a group's recovery: snapshots from stopped replicas, restores, and replicas that rejoin.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::{
    collections::BTreeMap,
    fs,
    io::Read as _,
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use navarch_cluster::{
    OfflineExport, OfflineExportError, ReplicaConfig, ReplicaState, SavedSnapshot,
    StateMachine as _, export_directory, restore,
};
use navarch_host::Clock;
use navarch_proto::peer::Lineage;

use crate::{
    common::{PayloadLog, ReplicaSetup, TestReplica, leader, wipe, within},
    health::{LIMIT, Trio, calm},
};

/// Returns the contents of all files in `directory`.
fn contents(directory: &Path) -> BTreeMap<PathBuf, blake3::Hash> {
    let mut files = BTreeMap::new();
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        match path.is_dir() {
            true => files.extend(contents(&path)),
            false => drop(files.insert(path.clone(), blake3::hash(&fs::read(path).unwrap()))),
        }
    }
    files
}

/// Exports a directory, and returns the payloads in the snapshot.
fn export(
    setup: &ReplicaSetup,
    until: Option<u64>,
) -> Result<(OfflineExport, String), OfflineExportError> {
    let folder = tempfile::tempdir().unwrap();
    let (path, mut text) = (folder.path().join("saved"), String::new());
    let export = export_directory(setup.dir.path(), until, &mut PayloadLog::default(), &path)?;
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "the copy of the log is left");
    let saved = SavedSnapshot::open(&path).unwrap();
    assert_eq!((saved.info().last_index, saved.info().replicas.len()), (export.last_index, 1));
    saved.image().unwrap().read_to_string(&mut text).unwrap();
    Ok((export, text))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_before_an_entry_that_panics_is_exported_without_changing_the_directory() {
    let setup = ReplicaSetup::new("solo");
    assert!(matches!(export(&setup, None), Err(OfflineExportError::NoData(_))));
    let mut config = ReplicaConfig { bootstrap: true, ..setup.config() };
    config.limits.snapshot_every = 20;
    let solo = setup.start_with(config).await.unwrap();
    leader(std::slice::from_ref(&solo)).await;
    let mut indexes = Vec::new();
    for number in 0..60 {
        indexes.push(solo.write(&number.to_string()).await);
    }
    within(LIMIT, "no snapshot", async || (solo.replica.status().snapshot > 40).then_some(()))
        .await;
    assert!(matches!(export(&setup, None), Err(OfflineExportError::Running(_))));
    solo.replica.propose(Bytes::from("panic"), solo.default_deadline()).await.unwrap_err();
    solo.replica.clone().shutdown().await;
    drop(solo);
    let failed = within(LIMIT, "the directory stayed locked", async || {
        export(&setup, None).err().filter(|error| !matches!(error, OfflineExportError::Running(_)))
    })
    .await;
    let bad = indexes[59] + 1;
    assert!(matches!(failed, OfflineExportError::Entry { index, .. } if index == bad), "{failed}");

    let before = contents(setup.dir.path());
    // The log reaches back beyond the snapshots.
    for count in [60, 3] {
        let (exported, text) = export(&setup, Some(indexes[count - 1])).unwrap();
        assert_eq!(text, (0..count).map(|number| format!("{number}\n")).collect::<String>());
        assert_eq!((exported.last_index, exported.log_end), (indexes[count - 1], bad));
        assert!((indexes[58]..=bad).contains(&exported.committed), "{exported:?}");
    }
    let beyond = export(&setup, Some(bad + 1)).unwrap_err();
    assert!(matches!(beyond, OfflineExportError::OutOfRange { first: 0, .. }), "{beyond}");
    assert_eq!(contents(setup.dir.path()), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_replicas_learn_that_a_later_restore_of_their_data_runs_at_a_members_address() {
    let (mut trio, _) = Trio::start(|config, _| calm(config)).await;
    let lineage = |data_id: &str, restored_ms| Lineage { data_id: data_id.to_owned(), restored_ms };
    let first = trio.replicas.remove(0);
    first.replica.clone().shutdown().await;
    drop(first);
    let setup = &trio.setups[0];
    wipe(setup.dir.path());
    restore(&setup.config(), 9, PayloadLog::default().image().as_ref()).unwrap();
    let restored = setup.start().await;
    // The other old replica has no lineage, so it learns only from this one.
    trio.replicas[0].replica.set_lineage(lineage("fleet", 0));
    restored.replica.set_lineage(lineage("another fleet", 5));
    Clock::system().sleep(Duration::from_secs(3)).await;
    assert!(trio.replicas.iter().all(|old| old.replica.superseded().is_none()));

    restored.replica.set_lineage(lineage("fleet", 5));
    for (old, setup) in trio.replicas.iter().zip(&trio.setups[1..]) {
        let stored = within(LIMIT, "not superseded", async || {
            fs::read_to_string(setup.dir.path().join("superseded")).ok()
        })
        .await;
        assert!(stored.contains(&trio.setups[0].address), "{stored}");
        assert_eq!(old.replica.problem().unwrap(), stored.trim());
    }
    assert_eq!(restored.replica.problem(), None);
}

fn rejoining(config: &mut ReplicaConfig) {
    calm(config);
    config.auto_rejoin = true;
}

/// Restarts replica `index` with an empty data directory.
async fn lose_disk(trio: &mut Trio, index: usize, adjust: fn(&mut ReplicaConfig)) {
    let old = trio.replicas.remove(index);
    old.replica.clone().shutdown().await;
    drop(old);
    let setup = &trio.setups[index];
    wipe(setup.dir.path());
    let mut config = setup.config();
    adjust(&mut config);
    trio.replicas.insert(index, setup.restart_with(config).await);
}

fn member_ids(replica: &TestReplica) -> Vec<(u64, bool)> {
    replica.replica.status().replicas.iter().map(|one| (one.id.0, one.voter)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_replica_rejoins_as_a_new_voter_after_losing_its_disk_only_if_it_is_enabled() {
    let (mut trio, first) = Trio::start(|config, _| rejoining(config)).await;
    trio.replicas[first].write("one").await;
    // This is the replica that forms a new group, if it finds none.
    lose_disk(&mut trio, 0, calm).await;
    trio.wait_for_state(0, ReplicaState::Unreachable).await;
    Clock::system().sleep(Duration::from_secs(7)).await;
    assert_eq!(member_ids(&trio.replicas[1]), [(1, true), (2, true), (3, true)]);

    lose_disk(&mut trio, 0, rejoining).await;
    within(LIMIT, "the replica did not rejoin", async || {
        (member_ids(&trio.replicas[0]) == [(2, true), (3, true), (10, true)]).then_some(())
    })
    .await;
    trio.wait_for_state(0, ReplicaState::Live).await;
    assert_eq!(trio.replicas[0].read().await, ["one"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_replicas_that_lost_their_disks_neither_rejoin_nor_form_a_group() {
    let (mut trio, _) = Trio::start(|config, _| rejoining(config)).await;
    for index in [0, 1] {
        lose_disk(&mut trio, index, rejoining).await;
    }
    Clock::system().sleep(Duration::from_secs(9)).await;
    assert_eq!(member_ids(&trio.replicas[2]), [(1, true), (2, true), (3, true)]);
    assert!(trio.replicas[..2].iter().all(|empty| empty.replica.status().cluster_id.is_none()));
}
