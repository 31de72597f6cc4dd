use std::{
    fs::{File, OpenOptions},
    os::unix::fs::FileExt as _,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use navarch_proto::peer;
use prost::Message as _;

use super::storage::StoredState;
use crate::{
    codec::{decode_log_id, decode_vote, encode_log_id, encode_vote},
    directory::{FILE_MODE, sync_directory},
    error::StoreError,
    types::LogId,
};

/// The size of a checkpoint file slot, which holds a length, a CRC-32 and a message of at most
/// about 150 bytes.
const SLOT_BYTES: usize = 512;
const SLOT_HEADER_BYTES: usize = 4 + 4;

/// A checkpoint of the log's metadata, used to detect data loss in sled, which silently truncates
/// its log at the first bad byte. Each sled batch ends with a checkpoint, and the `mark` file holds
/// a copy of the last synced checkpoint. If the checkpoint in sled is older than that copy, sled
/// has lost acknowledged data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SyncCheckpoint {
    /// The checkpoint's sequence number, which increases with each write.
    pub(super) sequence: u64,
    pub(super) state: StoredState,
    /// The last entry that was already synced when this checkpoint was written.
    pub(super) durable: Option<LogId>,
    /// Whether the store was closed cleanly.
    pub(super) closed: bool,
}

impl SyncCheckpoint {
    /// Encodes the checkpoint as a CRC-32 followed by a protobuf message.
    pub(super) fn encode(&self) -> Vec<u8> {
        let message = peer::LogMark {
            sequence: self.sequence,
            last_log_id: self.state.last.as_ref().map(encode_log_id),
            purged_log_id: self.state.purged.as_ref().map(encode_log_id),
            durable_log_id: self.durable.as_ref().map(encode_log_id),
            vote: self.state.vote.as_ref().map(encode_vote),
            committed_log_id: self.state.committed.as_ref().map(encode_log_id),
            closed: self.closed,
        };
        let mut bytes = vec![0; 4];
        bytes.extend(message.encode_to_vec());
        let crc = crc32fast::hash(&bytes[4..]);
        bytes[..4].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (crc, encoded) = bytes.split_first_chunk::<4>()?;
        if crc32fast::hash(encoded) != u32::from_le_bytes(*crc) {
            return None;
        }
        let message = peer::LogMark::decode(encoded).ok()?;
        Some(Self {
            sequence: message.sequence,
            state: StoredState {
                last: message.last_log_id.as_ref().map(decode_log_id),
                purged: message.purged_log_id.as_ref().map(decode_log_id),
                vote: message.vote.as_ref().map(decode_vote),
                committed: message.committed_log_id.as_ref().map(decode_log_id),
            },
            durable: message.durable_log_id.as_ref().map(decode_log_id),
            closed: message.closed,
        })
    }
}

/// The file that holds the last synced [`SyncCheckpoint`], outside of sled. It is written after
/// each sync without being synced itself, so it adds no disk latency. A power loss can make it
/// stale, but never wrong. Writes alternate between two slots, so that a torn write leaves one
/// intact.
#[derive(Debug)]
pub(super) struct CheckpointFile {
    path: PathBuf,
    file: File,
    /// The slot to write next, which is never the slot with the newest checkpoint.
    next_slot: u64,
}

impl CheckpointFile {
    /// Opens or creates the checkpoint file and returns its newest checkpoint, if any.
    pub(super) fn open(directory: &Path) -> Result<(Self, Option<SyncCheckpoint>), StoreError> {
        let path = directory.join("mark");
        let is_new = !path.exists();
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .mode(FILE_MODE)
            .open(&path)
            .map_err(StoreError::io("open", &path))?;
        if is_new {
            file.sync_all().map_err(StoreError::io("sync", &path))?;
            sync_directory(directory)?;
        }
        let mut slots = [0; 2 * SLOT_BYTES];
        let length = read_up_to(&file, &mut slots).map_err(StoreError::io("read", &path))?;
        let newest = (0u64..)
            .zip(slots.chunks(SLOT_BYTES))
            .filter_map(|(slot, bytes)| Some((slot, read_slot(bytes)?)))
            .max_by_key(|(_, mark)| (mark.sequence, mark.closed));
        if newest.is_none() && slots[..length].iter().any(|&byte| byte != 0) {
            // The file holds two copies of the checkpoint, and a torn write can corrupt only one.
            // If both are invalid, the file is damaged and the last acknowledged state is unknown.
            return Err(StoreError::damaged(
                path,
                "both copies of the checkpoint have an invalid checksum",
            ));
        }
        let next_slot = newest.as_ref().map_or(0, |(slot, _)| 1 - slot);
        let file = Self { path, file, next_slot };
        Ok((file, newest.map(|(_, mark)| mark)))
    }

    pub(super) fn write(&mut self, mark: &SyncCheckpoint) -> Result<(), StoreError> {
        let encoded = mark.encode();
        let mut slot = Vec::with_capacity(SLOT_HEADER_BYTES + encoded.len());
        slot.extend(u32::try_from(encoded.len()).unwrap_or(u32::MAX).to_le_bytes());
        slot.extend(encoded);
        let offset = self.next_slot * SLOT_BYTES as u64;
        self.next_slot = 1 - self.next_slot;
        self.file.write_all_at(&slot, offset).map_err(StoreError::io("write", &self.path))
    }

    pub(super) fn sync(&self) -> Result<(), StoreError> {
        self.file.sync_data().map_err(StoreError::io("sync", &self.path))
    }
}

fn read_up_to(file: &File, buffer: &mut [u8]) -> std::io::Result<usize> {
    let mut length = 0;
    while length < buffer.len() {
        match file.read_at(&mut buffer[length..], length as u64)? {
            0 => break,
            count => length += count,
        }
    }
    Ok(length)
}

fn read_slot(slot: &[u8]) -> Option<SyncCheckpoint> {
    let (length, rest) = slot.split_first_chunk::<4>()?;
    let length = usize::try_from(u32::from_le_bytes(*length)).ok()?;
    SyncCheckpoint::decode(rest.get(..length)?)
}
