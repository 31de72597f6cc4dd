use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use navarch_host::Spawner;
use tokio::sync::{mpsc, oneshot};

use super::{
    file::{SnapshotFile, refusal},
    header::{Header, PREFIX_BYTES},
};
use crate::{directory::create_file, error::StoreError};

/// The maximum number of chunks queued for the disk before the sender must wait.
const CHUNKS_WAITING_MAX: usize = 4;
/// The file is synced after this many bytes, so that the final sync is short.
const SYNC_EVERY_BYTES: u64 = 4 * 1024 * 1024;

/// Receives a snapshot into a temporary file on a dedicated thread. Dropping the receiver before
/// [`SnapshotReceiver::finish`] deletes the file.
#[derive(Debug)]
pub(crate) struct SnapshotReceiver {
    chunks: mpsc::Sender<Arrival>,
    outcome: oneshot::Receiver<Result<SnapshotFile, StoreError>>,
}

#[derive(Debug)]
enum Arrival {
    Chunk(Bytes),
    End,
}

impl SnapshotReceiver {
    pub(super) fn start(
        path: PathBuf,
        cluster_id: Option<String>,
        spawner: &dyn Spawner,
    ) -> Result<Self, StoreError> {
        let (chunks, arrivals) = mpsc::channel(CHUNKS_WAITING_MAX);
        let (sender, outcome) = oneshot::channel();
        let receiving = async move {
            let received = receive(&path, cluster_id.as_deref(), arrivals).await;
            if received.is_err() {
                // A failure to delete the partial snapshot is ignored, because the file may not
                // exist and startup deletes leftovers.
                let _ = fs::remove_file(&path);
            }
            // If the caller has stopped waiting, the snapshot is dropped, which deletes the file.
            let _ = sender.send(received);
        };
        spawner
            .thread_of("snapshot-recv", Box::pin(receiving))
            .map_err(StoreError::io("start a background thread to receive", "a snapshot"))?;
        Ok(Self { chunks, outcome })
    }

    /// Writes the next chunk of the file, waiting if the disk queue is full.
    pub(crate) async fn write(&mut self, chunk: Bytes) -> Result<(), StoreError> {
        match self.chunks.send(Arrival::Chunk(chunk)).await {
            Ok(()) => Ok(()),
            Err(_) => Err(self.failure().await),
        }
    }

    /// Completes the transfer and returns the verified snapshot, ready to install.
    pub(crate) async fn finish(mut self) -> Result<SnapshotFile, StoreError> {
        if self.chunks.send(Arrival::End).await.is_err() {
            return Err(self.failure().await);
        }
        self.outcome.await.unwrap_or(Err(StoreError::Closed))
    }

    async fn failure(&mut self) -> StoreError {
        match (&mut self.outcome).await {
            Ok(Err(error)) => error,
            Ok(Ok(_)) | Err(_) => StoreError::Closed,
        }
    }
}

async fn receive(
    path: &Path,
    cluster_id: Option<&str>,
    mut arrivals: mpsc::Receiver<Arrival>,
) -> Result<SnapshotFile, StoreError> {
    let mut incoming = Incoming::create(path)?;
    loop {
        match arrivals.recv().await {
            Some(Arrival::Chunk(chunk)) => incoming.take(&chunk)?,
            Some(Arrival::End) => break,
            None => return Err(refused("the sender aborted the snapshot transfer")),
        }
    }
    incoming.file.sync_all().map_err(StoreError::io("sync", path))?;
    let snapshot = SnapshotFile::verify(path, true).map_err(as_refusal)?;
    match cluster_id {
        Some(cluster_id) if cluster_id != snapshot.cluster_id() => {
            let theirs = snapshot.cluster_id();
            let what = format!(
                "the snapshot belongs to cluster {theirs}, but this is cluster {cluster_id}"
            );
            Err(refused(what))
        }
        Some(_) | None => Ok(snapshot),
    }
}

/// A partly received snapshot file.
struct Incoming<'a> {
    path: &'a Path,
    file: File,
    /// The bytes received so far, buffered until the header is complete.
    head: Vec<u8>,
    /// The total file size, once the header has been received.
    size: Option<u64>,
    bytes: u64,
    unsynced: u64,
}

impl<'a> Incoming<'a> {
    fn create(path: &'a Path) -> Result<Self, StoreError> {
        Ok(Self {
            path,
            file: create_file(path).map_err(StoreError::io("create", path))?,
            head: Vec::new(),
            size: None,
            bytes: 0,
            unsynced: 0,
        })
    }

    /// Writes `chunk`. Bytes beyond the size in the header are rejected, so that a sender cannot
    /// fill the disk.
    fn take(&mut self, chunk: &[u8]) -> Result<(), StoreError> {
        if self.size.is_none() {
            self.head.extend_from_slice(chunk);
            self.size =
                declared_size(&self.head).map_err(|fault| as_refusal(refusal(self.path, fault)))?;
        }
        self.bytes += chunk.len() as u64;
        if self.size.is_some_and(|size| self.bytes > size) {
            return Err(refused("the snapshot exceeds the size declared in its header"));
        }
        let mut file = &self.file;
        file.write_all(chunk).map_err(StoreError::io("write", self.path))?;
        self.unsynced += chunk.len() as u64;
        if self.unsynced >= SYNC_EVERY_BYTES {
            self.unsynced = 0;
            file.sync_data().map_err(StoreError::io("sync", self.path))?;
        }
        Ok(())
    }
}

/// Returns the file size declared in `head`, or `None` if the header is still incomplete.
fn declared_size(head: &[u8]) -> Result<Option<u64>, super::header::HeaderFault> {
    let Some((prefix, rest)) = head.split_first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    let Some(header) = rest.get(..Header::length(prefix)?) else {
        return Ok(None);
    };
    let body_bytes = Header::decode(prefix, header)?.body_bytes;
    let head_bytes = (PREFIX_BYTES + header.len()) as u64;
    Ok(Some(head_bytes.saturating_add(body_bytes)))
}

fn refused(what: impl Into<String>) -> StoreError {
    StoreError::SnapshotRefused { what: what.into() }
}

/// Reports a corrupt received snapshot as a rejected transfer, not as damage to the local data
/// directory.
fn as_refusal(error: StoreError) -> StoreError {
    match error {
        StoreError::Damaged { what, .. } => refused(what),
        other => other,
    }
}
