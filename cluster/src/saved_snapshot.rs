use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
};

use crate::{
    error::StoreError,
    replica_id::ReplicaId,
    snapshot_store::{SnapshotFile, begins_as_snapshot},
};

/// A snapshot backup file whose entire content has been verified.
#[derive(Debug)]
pub struct SavedSnapshot {
    file: SnapshotFile,
}

/// The metadata in a snapshot file's header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// The file's format version.
    pub format_version: u32,
    /// The highest feature level that the snapshot's state may use.
    pub feature_level: u32,
    /// The ID of the group that the snapshot was taken from.
    pub group_id: String,
    /// The index of the last log entry that the snapshot covers.
    pub last_index: u64,
    /// The term of the last log entry that the snapshot covers.
    pub last_term: u64,
    /// The leader that wrote the last log entry that the snapshot covers.
    pub last_leader: ReplicaId,
    /// The group's replicas at the time of the snapshot, ordered by ID.
    pub replicas: Vec<SnapshotReplica>,
    /// The file's size in bytes.
    pub bytes: u64,
    /// The BLAKE3 hash of the compressed body.
    pub body_blake3: [u8; 32],
}

/// A replica as recorded in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotReplica {
    /// The replica's ID in the snapshot's group.
    pub id: ReplicaId,
    /// The replica's name.
    pub name: String,
    /// The replica's peer address.
    pub address: String,
    /// Whether the replica was a voter.
    pub voter: bool,
}

/// An error from opening a snapshot backup file.
#[derive(Debug, thiserror::Error)]
pub enum SavedSnapshotError {
    /// The file is missing or unreadable.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The path of the snapshot file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file is not a Navarch snapshot.
    #[error("{} is not a Navarch snapshot: it has no snapshot header", path.display())]
    Foreign {
        /// The path of the file that is not a snapshot.
        path: PathBuf,
    },
    /// The file is truncated or corrupt.
    #[error("snapshot {} is damaged: {what}; use another copy", path.display())]
    Damaged {
        /// The path of the snapshot file.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },
    /// A newer version of Navarch wrote the file.
    #[error("snapshot {} needs {needed}, but this binary supports up to {supported}: use the version \
         that wrote it", path.display())]
    Newer {
        /// The path of the snapshot file.
        path: PathBuf,
        /// The version that the file requires.
        needed: String,
        /// The newest version that this binary supports.
        supported: u32,
    },
}

impl SavedSnapshot {
    /// Opens `path` and verifies the whole file. This call blocks while it reads.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is not a complete snapshot in a supported format.
    pub fn open(path: &Path) -> Result<Self, SavedSnapshotError> {
        let unreadable = |source| SavedSnapshotError::Read { path: path.to_owned(), source };
        let mut beginning = Vec::new();
        let file = File::open(path).map_err(unreadable)?;
        file.take(8).read_to_end(&mut beginning).map_err(unreadable)?;
        if beginning.is_empty() || !begins_as_snapshot(&beginning) {
            return Err(SavedSnapshotError::Foreign { path: path.to_owned() });
        }
        let file =
            SnapshotFile::verify(path, false).map_err(|error| to_backup_error(path, error))?;
        Ok(Self { file })
    }

    /// Returns the metadata from the snapshot's header.
    pub fn info(&self) -> SnapshotInfo {
        let meta = self.file.meta();
        let last = meta.last_log_id;
        let voters: Vec<u64> = meta.last_membership.voter_ids().collect();
        let replicas = meta.last_membership.nodes().map(|(&id, info)| SnapshotReplica {
            id: ReplicaId(id),
            name: info.name.clone(),
            address: info.address.clone(),
            voter: voters.contains(&id),
        });
        SnapshotInfo {
            format_version: self.file.format_version(),
            feature_level: self.file.feature_level(),
            group_id: self.file.cluster_id().to_owned(),
            last_index: last.map_or(0, |last| last.index),
            last_term: last.map_or(0, |last| last.leader_id.term),
            last_leader: ReplicaId(last.map_or(0, |last| last.leader_id.node_id)),
            replicas: replicas.collect(),
            bytes: self.file.bytes(),
            body_blake3: self.file.body_hash(),
        }
    }

    /// Returns a blocking reader for the state that a [`StateSnapshot`](crate::Image) wrote.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is no longer readable.
    pub fn image(&self) -> io::Result<impl Read + use<>> {
        self.file.read_image()
    }
}

/// Converts a store error, whose advice to rejoin the group does not apply to a backup file.
fn to_backup_error(path: &Path, error: StoreError) -> SavedSnapshotError {
    let path = path.to_owned();
    match error {
        StoreError::Io { source, .. } => SavedSnapshotError::Read { path, source },
        StoreError::Damaged { what, .. } => SavedSnapshotError::Damaged { path, what },
        StoreError::NewerSnapshot { needed, supported, .. } => {
            SavedSnapshotError::Newer { path, needed, supported }
        }
        other => SavedSnapshotError::Damaged { path, what: other.to_string() },
    }
}
