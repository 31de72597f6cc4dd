use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use navarch_host::Spawner;

use crate::{
    directory::{DirectoryLock, Expected, IdentityFile, create_directory, keep_private},
    error::StoreError,
    log_store::{
        LogStorage as _, LogStore, MemoryDisk, SledLog, SledOptions, StoreHost, StoredState,
        start_task, start_writer,
    },
    snapshot_store::SnapshotStore,
};

/// The storage engine for the Raft log.
#[derive(Clone, Debug)]
pub(crate) enum LogEngine {
    Sled(SledOptions),
    /// An in-memory disk for simulation. Synced data survives a replica restart, and unsynced data
    /// is lost.
    Memory(MemoryDisk),
}

/// The opened and verified contents of a replica's data directory.
#[derive(Clone)]
pub(crate) struct Storage {
    pub(crate) identity: Arc<IdentityFile>,
    pub(crate) log: LogStore,
    pub(crate) snapshots: Arc<SnapshotStore>,
    _lock: Arc<DirectoryLock>,
}

impl Storage {
    /// Opens or creates `directory`. On success, all acknowledged data is present and synced.
    /// Otherwise the error gives the reason and the recovery steps.
    pub(crate) async fn open(
        directory: PathBuf,
        engine: LogEngine,
        expected: Expected,
        host: StoreHost,
    ) -> Result<Self, StoreError> {
        let files = open_files(directory.clone(), expected, host.spawner.as_ref()).await?;
        let (lock, identity, snapshots) = files;
        let log = match engine {
            LogEngine::Sled(options) => {
                let covered = Arc::clone(&snapshots);
                let store_id = identity.get().store_id;
                let open = move || {
                    let (log, cache) = SledLog::open(&directory, &store_id, options, None)?;
                    check_coverage(&directory, &log.state(), &covered)?;
                    Ok((Box::new(log) as Box<_>, cache))
                };
                start_writer(host, Arc::clone(&lock), open).await?
            }
            LogEngine::Memory(disk) => start_task(host, disk),
        };
        Ok(Self { identity, log, snapshots, _lock: lock })
    }
}

type Files = (Arc<DirectoryLock>, Arc<IdentityFile>, Arc<SnapshotStore>);

/// Opens the lock, identity and snapshots on a separate thread, because verifying a large snapshot
/// is slow.
async fn open_files(
    directory: PathBuf,
    expected: Expected,
    spawner: &dyn Spawner,
) -> Result<Files, StoreError> {
    let open = move || {
        create_directory(&directory)?;
        let lock = DirectoryLock::acquire(&directory)?;
        keep_private(&directory)?;
        let identity = Arc::new(IdentityFile::open(&directory, &expected)?);
        let snapshots = SnapshotStore::open(&directory, Arc::clone(&identity))?;
        Ok((Arc::new(lock), identity, Arc::new(snapshots)))
    };
    let opened = spawner.on_thread("open", open);
    let opened =
        opened.map_err(StoreError::io("start a background thread to open", "the store"))?;
    opened.await.unwrap_or(Err(StoreError::Closed))
}

/// Checks that there is no gap between the newest snapshot and the start of the log.
fn check_coverage(
    directory: &Path,
    log: &StoredState,
    snapshots: &SnapshotStore,
) -> Result<(), StoreError> {
    let covered = snapshots.newest().and_then(|newest| newest.meta().last_log_id);
    if log.purged <= covered {
        return Ok(());
    }
    let begins = log.first_index();
    let what = match covered {
        Some(covered) => format!(
            "Raft entries are missing: the log begins at entry {begins}, but the newest snapshot \
             ends at {}",
            covered.index
        ),
        None => format!(
            "the log begins at entry {begins}, but there is no snapshot of the earlier entries"
        ),
    };
    Err(StoreError::damaged(directory, what))
}

#[cfg(test)]
#[path = "storage_test.rs"]
mod storage_test;
