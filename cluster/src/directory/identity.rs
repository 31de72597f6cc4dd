use std::{
    fs, io,
    path::{Path, PathBuf},
};

use navarch_host::Mutex;
use navarch_proto::peer;
use prost::Message as _;
use uuid::Uuid;

use super::files::replace_file;
use crate::error::StoreError;

/// The format version of the data directory. It is raised when an older binary could not read the
/// directory. Version 2 allows compressed log records.
pub(super) const FORMAT_VERSION: u32 = 2;

/// The identity file's magic bytes, which distinguish a foreign file from a damaged one.
pub(super) const MAGIC: &[u8; 8] = b"NAVSTORE";
const CRC_BYTES: usize = 4;

/// Identifies the replica that owns a data directory. The store ID is a random ID of the directory
/// and is generated once. The cluster and replica IDs are set when the replica joins a group and
/// never change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) store_id: String,
    pub(crate) cluster_id: Option<String>,
    pub(crate) replica_id: Option<u64>,
}

/// The cluster and replica IDs that the caller expects the directory to have, if known.
#[derive(Clone, Debug, Default)]
pub(crate) struct Expected {
    pub(crate) cluster_id: Option<String>,
    pub(crate) replica_id: Option<u64>,
}

/// The identity file of an open data directory, with a cached copy.
#[derive(Debug)]
pub(crate) struct IdentityFile {
    directory: PathBuf,
    identity: Mutex<Identity>,
}

impl IdentityFile {
    /// Reads the identity of `directory`, or generates and syncs a new one if the directory is
    /// empty. An older format version is raised to the current one, so that older binaries reject
    /// the directory instead of misreading it.
    pub(crate) fn open(directory: &Path, expected: &Expected) -> Result<Self, StoreError> {
        let path = directory.join("identity");
        let (identity, format_version) = match fs::read(&path) {
            Ok(bytes) => decode(directory, &path, &bytes)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                (generate(directory, &path)?, FORMAT_VERSION)
            }
            Err(error) => return Err(StoreError::io("read", path)(error)),
        };
        check(directory, &identity, expected)?;
        if format_version < FORMAT_VERSION {
            replace_file(&path, &encode(&identity))?;
        }
        Ok(Self { directory: directory.to_owned(), identity: Mutex::new(identity) })
    }

    pub(crate) fn get(&self) -> Identity {
        self.identity.lock().clone()
    }

    /// Durably records this store's cluster and replica IDs. The call is idempotent, and fails if
    /// different IDs are already recorded.
    pub(crate) fn claim(&self, cluster_id: &str, replica_id: u64) -> Result<(), StoreError> {
        let expected =
            Expected { cluster_id: Some(cluster_id.to_owned()), replica_id: Some(replica_id) };
        let mut identity = self.identity.lock();
        check(&self.directory, &identity, &expected)?;
        let claimed = Identity {
            store_id: identity.store_id.clone(),
            cluster_id: expected.cluster_id,
            replica_id: expected.replica_id,
        };
        if *identity != claimed {
            replace_file(&self.directory.join("identity"), &encode(&claimed))?;
            *identity = claimed;
        }
        Ok(())
    }
}

/// Reads the identity of `directory` without changing anything.
pub(crate) fn read_identity(directory: &Path) -> Result<Identity, StoreError> {
    let path = directory.join("identity");
    let bytes = fs::read(&path).map_err(StoreError::io("read", &path))?;
    decode(directory, &path, &bytes).map(|(identity, _)| identity)
}

fn generate(directory: &Path, path: &Path) -> Result<Identity, StoreError> {
    // A directory with a Raft log but no identity file is damaged. Treating it as new would discard
    // the replica's votes.
    for remnant in ["log", "mark"] {
        if directory.join(remnant).exists() {
            return Err(StoreError::damaged(
                path,
                format!(
                    "the identity file is missing although the data directory already contains \
                     '{remnant}'"
                ),
            ));
        }
    }
    let identity =
        Identity { store_id: Uuid::new_v4().to_string(), cluster_id: None, replica_id: None };
    replace_file(path, &encode(&identity))?;
    Ok(identity)
}

fn check(directory: &Path, found: &Identity, expected: &Expected) -> Result<(), StoreError> {
    if let (Some(found), Some(expected)) = (&found.cluster_id, &expected.cluster_id)
        && found != expected
    {
        return Err(StoreError::OtherCluster {
            directory: directory.to_owned(),
            found: found.clone(),
            expected: expected.clone(),
        });
    }
    if let (Some(found), Some(expected)) = (found.replica_id, expected.replica_id)
        && found != expected
    {
        return Err(StoreError::OtherReplica { directory: directory.to_owned(), found, expected });
    }
    Ok(())
}

pub(super) fn encode(identity: &Identity) -> Vec<u8> {
    let message = peer::StoreIdentity {
        format_version: FORMAT_VERSION,
        store_id: identity.store_id.clone(),
        cluster_id: identity.cluster_id.clone().unwrap_or_default(),
        replica_id: identity.replica_id.unwrap_or_default(),
    };
    let mut bytes = MAGIC.to_vec();
    bytes.extend(message.encode_to_vec());
    let crc = crc32fast::hash(&bytes);
    bytes.extend(crc.to_le_bytes());
    bytes
}

/// Decodes an identity file and returns the identity and the directory's format version.
pub(super) fn decode(
    directory: &Path,
    path: &Path,
    bytes: &[u8],
) -> Result<(Identity, u32), StoreError> {
    let damaged = |what: &str| StoreError::damaged(path, what);
    let (content, crc) = bytes
        .split_last_chunk::<CRC_BYTES>()
        .ok_or_else(|| damaged("the identity file is truncated"))?;
    if crc32fast::hash(content) != u32::from_le_bytes(*crc) {
        return Err(damaged("the identity file's checksum does not match its contents"));
    }
    let encoded = content
        .strip_prefix(MAGIC)
        .ok_or_else(|| damaged("the file is not a replica identity file"))?;
    let message = peer::StoreIdentity::decode(encoded)
        .map_err(|error| damaged(&format!("the identity file cannot be decoded: {error}")))?;
    if message.format_version > FORMAT_VERSION {
        return Err(StoreError::NewerFormat {
            directory: directory.to_owned(),
            found: message.format_version,
            supported: FORMAT_VERSION,
        });
    }
    let identity = Identity {
        store_id: message.store_id,
        cluster_id: Some(message.cluster_id).filter(|id| !id.is_empty()),
        replica_id: Some(message.replica_id).filter(|&id| id != 0),
    };
    Ok((identity, message.format_version))
}
