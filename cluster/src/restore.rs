use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use openraft::vote::RaftLeaderId as _;
use uuid::Uuid;

use crate::{
    config::ReplicaConfig,
    directory::{DirectoryLock, Expected, IdentityFile, LOST_AND_FOUND, create_directory},
    error::StoreError,
    replica_error::StartError,
    snapshot_store::SnapshotStore,
    state_machine::StateSnapshot,
    types::{LeaderId, LogId, Membership, ReplicaInfo, SnapshotMeta, StoredMembership},
};

/// The ID of the single replica in a restored group.
const FIRST_ID: u64 = 1;

/// An error from restoring a snapshot into a new group.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The data directory is not empty and may hold another group's votes.
    #[error(
        "data directory {} is not empty (it contains {found}): use an empty directory, or move \
         its contents away",
        directory.display()
    )]
    NotEmpty {
        /// The data directory.
        directory: PathBuf,
        /// The name of one entry in the directory.
        found: String,
    },
    /// The directory cannot be listed.
    #[error("cannot list data directory {}: {source}", directory.display())]
    List {
        /// The data directory.
        directory: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] StartError),
    /// The directory cannot be written.
    #[error("{0}; empty the data directory before you try again")]
    Store(#[from] StoreError),
}

/// Creates a single-replica group from the snapshot `image`, which covers the log up to
/// `last_index`, and returns the new group's ID. The replica in `config` serves this state from its
/// next start. Terms and replica IDs start over, and messages from the old group are rejected. This
/// call blocks.
///
/// # Errors
///
/// Returns an error if the data directory is not empty or not writable, or the configuration is
/// invalid.
pub fn restore(
    config: &ReplicaConfig,
    last_index: u64,
    image: &dyn StateSnapshot,
) -> Result<String, RestoreError> {
    let config = config.clone().validated()?;
    let directory = &config.data_dir;
    check_empty(directory)?;
    create_directory(directory)?;
    let _lock = DirectoryLock::acquire(directory)?;
    let identity = Arc::new(IdentityFile::open(directory, &Expected::default())?);
    let group_id = Uuid::new_v4().to_string();
    let info = ReplicaInfo {
        name: config.name.clone(),
        address: config.advertised.clone(),
        public_address: config.public_address.clone(),
        store_id: identity.get().store_id,
    };
    // Write the identity file before the snapshot, so that a replica that starts after an
    // interrupted restore cannot bootstrap an empty group.
    identity.claim(&group_id, FIRST_ID)?;
    let snapshots = SnapshotStore::open(directory, identity)?;
    snapshots.build(meta(last_index, info)?, image)?;
    Ok(group_id)
}

fn check_empty(directory: &Path) -> Result<(), RestoreError> {
    let failed = |source| RestoreError::List { directory: directory.to_owned(), source };
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
    };
    for entry in entries {
        let found = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
        if found != LOST_AND_FOUND && found != ReplicaConfig::BACKUPS_FOLDER {
            return Err(RestoreError::NotEmpty { directory: directory.to_owned(), found });
        }
    }
    Ok(())
}

/// Builds snapshot metadata that treats all entries up to `last_index` as committed in term 0.
fn meta(last_index: u64, info: ReplicaInfo) -> Result<SnapshotMeta, StartError> {
    let last_log_id = Some(LogId::new(LeaderId::new(0, 0), last_index));
    let nodes = BTreeMap::from([(FIRST_ID, info)]);
    let membership = Membership::new(vec![BTreeSet::from([FIRST_ID])], nodes)
        .map_err(|error| StartError::Config(error.to_string()))?;
    Ok(SnapshotMeta {
        last_log_id,
        last_membership: StoredMembership::new(last_log_id, membership),
    })
}
