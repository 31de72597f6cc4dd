use std::{
    cmp::Reverse,
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use navarch_host::{Mutex, MutexGuard, Spawner};
use openraft::vote::RaftLeaderId as _;

use super::{build::write_snapshot, file::SnapshotFile, receive::SnapshotReceiver};
use crate::{
    directory::{IdentityFile, create_directory},
    error::StoreError,
    state_machine::StateSnapshot,
    types::{LeaderId, LogId, SnapshotMeta},
};

const PREFIX: &str = "snapshot-";
const TEMPORARY_SUFFIX: &str = ".tmp";
/// The number of most recent snapshots to retain.
const SNAPSHOTS_KEPT: usize = 2;

/// The snapshot directory of one replica.
#[derive(Debug)]
pub(crate) struct SnapshotStore {
    directory: PathBuf,
    identity: Arc<IdentityFile>,
    newest: Mutex<Option<SnapshotFile>>,
    /// Ensures that snapshots are added to the store one at a time. This lock is separate from the
    /// lock on `newest`, so that readers never wait for the disk.
    adopting: Mutex<()>,
    /// A counter that makes temporary file names unique.
    temporaries: AtomicU64,
}

impl SnapshotStore {
    /// Opens or creates the snapshot directory, deletes temporary files, and verifies the newest
    /// snapshot. This call blocks while it reads.
    pub(crate) fn open(
        data_directory: &Path,
        identity: Arc<IdentityFile>,
    ) -> Result<Self, StoreError> {
        let directory = data_directory.join("snapshots");
        create_directory(&directory)?;
        for path in list(&directory)? {
            if path.to_string_lossy().ends_with(TEMPORARY_SUFFIX) {
                fs::remove_file(&path).map_err(StoreError::io("remove", &path))?;
            }
        }
        let newest = match list_snapshots(&directory)?.first() {
            Some((_, path)) => Some(SnapshotFile::verify(path, false)?),
            None => None,
        };
        if let (Some(snapshot), Some(expected)) = (&newest, identity.get().cluster_id)
            && snapshot.cluster_id() != expected
        {
            return Err(StoreError::OtherCluster {
                directory,
                found: snapshot.cluster_id().to_owned(),
                expected,
            });
        }
        Ok(Self {
            directory,
            identity,
            newest: Mutex::new(newest),
            adopting: Mutex::new(()),
            temporaries: AtomicU64::new(0),
        })
    }

    /// Returns the snapshot with the highest last log ID.
    pub(crate) fn newest(&self) -> Option<SnapshotFile> {
        self.lock().clone()
    }

    /// Writes `image` as a snapshot that covers the log up to `meta`, and adds it to the store.
    /// This call blocks.
    pub(crate) fn build(
        &self,
        meta: SnapshotMeta,
        image: &dyn StateSnapshot,
    ) -> Result<SnapshotFile, StoreError> {
        let snapshot = self.write_temporary(meta, image)?;
        self.adopt(&snapshot)?;
        Ok(snapshot)
    }

    /// Writes `image` to a temporary snapshot file, which is deleted when its last handle is
    /// dropped. This call blocks.
    pub(crate) fn write_temporary(
        &self,
        meta: SnapshotMeta,
        image: &dyn StateSnapshot,
    ) -> Result<SnapshotFile, StoreError> {
        let path = self.temporary_path();
        let cluster_id = self.identity.get().cluster_id.unwrap_or_default();
        let written = write_snapshot(&path, meta, cluster_id, image)
            .and_then(|()| SnapshotFile::verify(&path, true));
        if written.is_err() {
            // If the incomplete snapshot file cannot be deleted now, it is deleted at the next
            // startup.
            let _ = fs::remove_file(&path);
        }
        written
    }

    /// Like [`Self::write_temporary`], but also works after the data directory was deleted, when
    /// the only copy of the state may be in memory.
    pub(crate) fn write_export(
        &self,
        meta: SnapshotMeta,
        image: &dyn StateSnapshot,
    ) -> Result<SnapshotFile, StoreError> {
        create_directory(&self.directory)?;
        self.write_temporary(meta, image)
    }

    /// Starts receiving a snapshot from the leader.
    pub(crate) fn receive(&self, spawner: &dyn Spawner) -> Result<SnapshotReceiver, StoreError> {
        let cluster_id = self.identity.get().cluster_id;
        SnapshotReceiver::start(self.temporary_path(), cluster_id, spawner)
    }

    /// Durably adds `snapshot` to the store and deletes older snapshots beyond the retention limit.
    /// This call blocks.
    pub(crate) fn adopt(&self, snapshot: &SnapshotFile) -> Result<(), StoreError> {
        let _adopting = self.adopting.lock();
        if snapshot.is_temporary() {
            snapshot.rename(&self.final_path(snapshot.meta()))?;
        }
        self.record_newest(snapshot);
        for (_, path) in list_snapshots(&self.directory)?.into_iter().skip(SNAPSHOTS_KEPT) {
            fs::remove_file(&path).map_err(StoreError::io("remove", &path))?;
        }
        Ok(())
    }

    /// Records `snapshot` as the newest, unless the store already has a newer one.
    fn record_newest(&self, snapshot: &SnapshotFile) {
        let mut newest = self.lock();
        let covered = newest.as_ref().map(|newest| newest.meta().last_log_id);
        if covered <= Some(snapshot.meta().last_log_id) {
            *newest = Some(snapshot.clone());
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<SnapshotFile>> {
        self.newest.lock()
    }

    fn temporary_path(&self) -> PathBuf {
        let number = self.temporaries.fetch_add(1, Ordering::Relaxed);
        self.directory.join(format!("{number}{TEMPORARY_SUFFIX}"))
    }

    fn final_path(&self, meta: &SnapshotMeta) -> PathBuf {
        let name = match meta.last_log_id {
            Some(LogId { leader_id, index }) => {
                format!("{PREFIX}{index:020}-{}-{}", leader_id.term, leader_id.node_id)
            }
            None => format!("{PREFIX}{:020}-0-0", 0),
        };
        self.directory.join(name)
    }
}

/// Lists all complete snapshots, newest first.
pub(crate) fn list_snapshots(directory: &Path) -> Result<Vec<(LogId, PathBuf)>, StoreError> {
    let paths = list(directory)?.into_iter();
    let mut found: Vec<_> = paths.filter_map(|path| Some((parse_name(&path)?, path))).collect();
    found.sort_by_key(|(log_id, _)| Reverse(*log_id));
    Ok(found)
}

fn parse_name(path: &Path) -> Option<LogId> {
    let name = path.file_name()?.to_str()?.strip_prefix(PREFIX)?;
    let mut numbers = name.split('-').map(str::parse::<u64>);
    let (index, term, leader) =
        (numbers.next()?.ok()?, numbers.next()?.ok()?, numbers.next()?.ok()?);
    let log_id = LogId::new(LeaderId::new(term, leader), index);
    numbers.next().is_none().then_some(log_id)
}

fn list(directory: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let entries = fs::read_dir(directory).map_err(StoreError::io("list", directory))?;
    let paths = entries.map(|entry| entry.map(|entry| entry.path()));
    paths.collect::<io::Result<_>>().map_err(StoreError::io("list", directory))
}
