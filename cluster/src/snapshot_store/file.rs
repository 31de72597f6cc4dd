use std::{
    fmt,
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use navarch_host::{Mutex, MutexGuard, Spawner};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::header::{Header, HeaderFault, MAGIC, PREFIX_BYTES};
use crate::{directory::sync_directory, error::StoreError, types::SnapshotMeta};

/// The chunk size for reading and sending a snapshot.
const CHUNK_BYTES: usize = 512 * 1024;
/// The maximum number of chunks that are read ahead of the network.
const CHUNKS_AHEAD_MAX: usize = 4;

/// A shared handle to a fully verified snapshot file. The file stays readable while a handle
/// exists, even after it is unlinked.
#[derive(Clone)]
pub(crate) struct SnapshotFile(Arc<Inner>);

struct Inner {
    file: File,
    header: Header,
    body_offset: u64,
    name: Mutex<Name>,
}

struct Name {
    path: PathBuf,
    /// Whether the file is temporary, in which case dropping the last handle deletes it.
    temporary: bool,
}

impl SnapshotFile {
    /// Opens `path` and verifies the whole file. This call blocks while it reads.
    pub(crate) fn verify(path: &Path, temporary: bool) -> Result<Self, StoreError> {
        let file = File::open(path).map_err(StoreError::io("open", path))?;
        let header = read_header(path, &file)?;
        let body_offset = header.encode().len() as u64;
        let snapshot = Self(Arc::new(Inner {
            file,
            header,
            body_offset,
            name: Mutex::new(Name { path: path.to_owned(), temporary }),
        }));
        snapshot.verify_body(path)?;
        Ok(snapshot)
    }

    /// Returns the last log ID and the membership that the snapshot covers.
    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.0.header.meta
    }

    /// Returns the ID of the group that the snapshot belongs to.
    pub(crate) fn cluster_id(&self) -> &str {
        &self.0.header.cluster_id
    }

    /// Returns the highest feature level that the snapshot's state may use.
    pub(crate) fn feature_level(&self) -> u32 {
        self.0.header.feature_level
    }

    /// Returns the file's format version.
    pub(crate) fn format_version(&self) -> u32 {
        self.0.header.format_version
    }

    /// Returns the BLAKE3 hash of the compressed body.
    pub(crate) fn body_hash(&self) -> [u8; 32] {
        self.0.header.body_hash
    }

    /// Returns the file's size in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.0.body_offset + self.0.header.body_bytes
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.name().path.clone()
    }

    /// Returns whether the file is still temporary, that is, not yet added to the snapshot store.
    pub(crate) fn is_temporary(&self) -> bool {
        self.name().temporary
    }

    /// Returns a blocking reader for the decompressed state.
    pub(crate) fn read_image(&self) -> io::Result<impl Read + use<>> {
        let body = Section { snapshot: self.clone(), offset: self.0.body_offset };
        zstd::Decoder::new(body)
    }

    /// Streams the whole file in chunks, header first. A dedicated thread reads a few chunks ahead.
    pub(crate) fn chunks(
        &self,
        spawner: &dyn Spawner,
    ) -> io::Result<ReceiverStream<io::Result<Bytes>>> {
        let (sender, receiver) = mpsc::channel(CHUNKS_AHEAD_MAX);
        let mut section = Section { snapshot: self.clone(), offset: 0 };
        let sending = async move {
            loop {
                let mut chunk = vec![0; CHUNK_BYTES];
                let read = section.read(&mut chunk);
                let item = match read {
                    Ok(0) => return,
                    Ok(count) => {
                        chunk.truncate(count);
                        Ok(Bytes::from(chunk))
                    }
                    Err(error) => Err(error),
                };
                let failed = item.is_err();
                if sender.send(item).await.is_err() || failed {
                    return;
                }
            }
        };
        spawner.thread_of("snapshot-send", Box::pin(sending))?;
        Ok(ReceiverStream::new(receiver))
    }

    /// Renames the file to its final name and syncs the directory.
    pub(super) fn rename(&self, path: &Path) -> Result<(), StoreError> {
        let mut name = self.name();
        fs::rename(&name.path, path)
            .map_err(StoreError::io("rename a temporary snapshot file to", path))?;
        name.path = path.to_owned();
        name.temporary = false;
        match path.parent() {
            Some(parent) => sync_directory(parent),
            None => Ok(()),
        }
    }

    fn name(&self) -> MutexGuard<'_, Name> {
        self.0.name.lock()
    }

    fn verify_body(&self, path: &Path) -> Result<(), StoreError> {
        let damaged = |what: &str| StoreError::damaged(path, what);
        let length = self.0.file.metadata().map_err(StoreError::io("read", path))?.len();
        if self.0.body_offset.checked_add(self.0.header.body_bytes) != Some(length) {
            return Err(damaged("the snapshot file's size does not match its header"));
        }
        let mut hasher = blake3::Hasher::new();
        let mut section = Section { snapshot: self.clone(), offset: self.0.body_offset };
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            match section.read(&mut chunk).map_err(StoreError::io("read", path))? {
                0 => break,
                count => hasher.update(&chunk[..count]),
            };
        }
        if *hasher.finalize().as_bytes() == self.0.header.body_hash {
            Ok(())
        } else {
            Err(damaged("the snapshot's body does not match its BLAKE3 hash"))
        }
    }
}

impl fmt::Debug for SnapshotFile {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path();
        write!(formatter, "SnapshotFile({}, {})", path.display(), self.meta())
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        let name = self.name.get_mut();
        if name.temporary
            && let Err(error) = fs::remove_file(&name.path)
        {
            // Leftover temporary files are deleted at the next startup.
            tracing::warn!(path = %name.path.display(), %error, "cannot remove a temporary snapshot file");
        }
    }
}

/// Reads a snapshot file from `offset` with positional reads, so that readers do not share a
/// cursor.
struct Section {
    snapshot: SnapshotFile,
    offset: u64,
}

impl Read for Section {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.snapshot.0.file.read_at(buffer, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

/// Returns whether `bytes` could be the start of a snapshot file.
pub(crate) fn begins_as_snapshot(bytes: &[u8]) -> bool {
    let length = bytes.len().min(MAGIC.len());
    bytes[..length] == MAGIC[..length]
}

fn read_header(path: &Path, file: &File) -> Result<Header, StoreError> {
    let cut = |error: io::Error| match error.kind() {
        io::ErrorKind::UnexpectedEof => StoreError::damaged(path, "the snapshot file is truncated"),
        _ => StoreError::io("read", path)(error),
    };
    let mut prefix = [0; PREFIX_BYTES];
    file.read_exact_at(&mut prefix, 0).map_err(cut)?;
    let refuse = |fault| refusal(path, fault);
    let mut header = vec![0; Header::length(&prefix).map_err(refuse)?];
    file.read_exact_at(&mut header, PREFIX_BYTES as u64).map_err(cut)?;
    Header::decode(&prefix, &header).map_err(refuse)
}

/// Converts a fault in the header of `path` to a store error.
pub(super) fn refusal(path: &Path, fault: HeaderFault) -> StoreError {
    match fault {
        HeaderFault::Damaged(what) => StoreError::damaged(path, what),
        HeaderFault::Newer(version) => StoreError::NewerSnapshot {
            path: path.to_owned(),
            needed: format!("a reader of format version {version}"),
            supported: Header::supported_version(),
        },
    }
}
