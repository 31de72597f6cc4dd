use std::{
    collections::VecDeque,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{
    checkpoint::{CheckpointFile, SyncCheckpoint},
    compressor::RecordCompressor,
    decompressor::RecordDecompressor,
    record::{self, GroupBuilder, Origin},
    sled_engine::engine_error,
    sled_reader::SledReader,
    storage::{
        ENTRY_BYTES_MAX, LogRead, LogStorage, StoredState, SyncCall, entry_cost, next_index,
    },
};
use crate::{
    directory::WatchedFiles,
    error::StoreError,
    types::{Entry, LeaderId, LogEntryPayload, LogId, Vote},
};

/// The key of the log's metadata checkpoint, in the sled tree named `marks`.
pub(super) const CHECKPOINT_KEY: &[u8] = b"mark";

/// A Raft log stored in sled. Consecutive entries are stored as a group in one record, and a large
/// entry spans several records. Each batch ends with a [`SyncCheckpoint`]. sled recovers a prefix
/// of its writes, so all data before a recovered checkpoint is present unless the disk lost it,
/// which is checked on open.
pub(crate) struct SledLog {
    pub(super) directory: PathBuf,
    /// The database, which must stay open while its trees are in use.
    pub(super) database: sled::Db,
    pub(super) records: sled::Tree,
    pub(super) marks: sled::Tree,
    pub(super) checkpoint_file: CheckpointFile,
    /// The files that a restart needs.
    pub(super) files: WatchedFiles,
    pub(super) sync_call: SyncCall,
    pub(super) record_bytes_max: usize,
    pub(super) compressor: RecordCompressor,
    /// The next checkpoint to write. Its `durable` field is the last synced entry.
    pub(super) checkpoint: SyncCheckpoint,
    /// The index ranges of the stored entry groups.
    pub(super) groups: VecDeque<GroupSpan>,
    /// Groups of log entries that were purged but are not yet deleted from sled.
    pub(super) leftovers: VecDeque<GroupSpan>,
    pub(super) builder: GroupBuilder,
    /// Whether entries were written since the last checkpoint.
    pub(super) needs_checkpoint: bool,
    /// Whether the commit index changed since the last checkpoint. This alone does not trigger a
    /// write.
    pub(super) committed_changed: bool,
    /// Whether anything was written since the last sync.
    pub(super) unsynced: bool,
}

/// The index range and record count of one entry group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct GroupSpan {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) parts: u16,
}

impl SledLog {
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the preceding entry's leader and the last checkpoint's sequence number, which are
    /// stored with the next group of entries.
    pub(super) fn origin(&self, previous: Option<LeaderId>) -> Origin {
        Origin { previous, mark_sequence: self.checkpoint.sequence }
    }

    /// Writes the buffered log entries to sled as one group.
    fn write_group(&mut self) -> Result<(), StoreError> {
        let Some((first, count, encoded)) = self.builder.take() else {
            return Ok(());
        };
        let values = record::split(&encoded, self.record_bytes_max, &mut self.compressor).ok_or(
            StoreError::EntryTooLarge {
                index: first,
                bytes: encoded.len(),
                limit: ENTRY_BYTES_MAX,
            },
        )?;
        let mut parts = 0;
        for value in values {
            self.records
                .insert(record::key(first, parts), value)
                .map_err(engine_error("write to", self.directory()))?;
            parts += 1;
        }
        let last = first + count - 1;
        self.groups.push_back(GroupSpan { first, last, parts });
        self.needs_checkpoint = true;
        self.unsynced = true;
        Ok(())
    }

    /// Writes the current checkpoint to sled, after all earlier writes.
    pub(super) fn write_checkpoint(&mut self) -> Result<(), StoreError> {
        self.checkpoint.sequence += 1;
        self.marks
            .insert(CHECKPOINT_KEY, self.checkpoint.encode())
            .map_err(engine_error("write to", self.directory()))?;
        self.needs_checkpoint = false;
        self.committed_changed = false;
        self.unsynced = true;
        Ok(())
    }

    /// Deletes the records of `span` in reverse order, so that a power loss cannot leave a gap.
    pub(super) fn delete_group(&mut self, span: GroupSpan) -> Result<(), StoreError> {
        for part in (0..span.parts).rev() {
            self.records
                .remove(record::key(span.first, part))
                .map_err(engine_error("delete from", self.directory()))?;
        }
        Ok(())
    }

    /// Truncates the last entry group so that it ends at index `last`.
    fn shorten_last_group(&mut self, last: u64) -> Result<(), StoreError> {
        let Some(span) = self.groups.back().copied().filter(|span| span.last > last) else {
            return Ok(());
        };
        // The entries to truncate are all in one database record, because only a single large entry
        // is ever split across several records.
        let value = self
            .records
            .get(record::key(span.first, 0))
            .map_err(engine_error("read", self.directory()))?;
        let damaged = |what: String| {
            StoreError::damaged(self.directory(), format!("at entry {}: {what}", span.first))
        };
        let value = value
            .ok_or_else(|| damaged("the log record that holds the entry is missing".to_owned()))?;
        let part = record::open(0, &value, &mut RecordDecompressor::default()).map_err(damaged)?;
        let encoded = part.body.into_owned().into();
        let group = record::decode_group(span.first, encoded).map_err(damaged)?;
        self.groups.pop_back();
        for entry in group.entries.iter().take_while(|entry| entry.log_id.index <= last) {
            self.builder.push(entry, self.origin(group.origin.previous));
        }
        self.write_group()
    }
}

impl LogStorage for SledLog {
    fn state(&self) -> StoredState {
        self.checkpoint.state.clone()
    }

    fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError> {
        for entry in entries {
            self.checkpoint.state.check_follows(entry)?;
            let cost = entry_cost(entry);
            if cost > ENTRY_BYTES_MAX + size_of::<Entry>() {
                return Err(StoreError::EntryTooLarge {
                    index: entry.log_id.index,
                    bytes: cost,
                    limit: ENTRY_BYTES_MAX,
                });
            }
            // A Raft membership entry is never batched with other entries, because its size is not
            // estimated and a batch must fit in one database record.
            let alone = matches!(entry.payload, LogEntryPayload::Membership(_));
            if alone || self.builder.len() + cost > self.record_bytes_max {
                self.write_group()?;
            }
            let previous = self.checkpoint.state.last.map(|last| last.leader_id);
            self.builder.push(entry, self.origin(previous));
            self.checkpoint.state.last = Some(entry.log_id);
            if alone {
                self.write_group()?;
            }
        }
        Ok(())
    }

    fn truncate_after(&mut self, after: Option<LogId>) -> Result<(), StoreError> {
        self.write_group()?;
        let last = after.max(self.checkpoint.state.purged);
        if last >= self.checkpoint.state.last {
            return Ok(());
        }
        // Record the log's new end in the checkpoint before deleting entries, so that a crash
        // cannot leave a checkpoint that refers to deleted entries.
        self.checkpoint.state.last = last;
        self.checkpoint.durable = self.checkpoint.durable.min(last);
        self.checkpoint.state.committed = self.checkpoint.state.committed.min(last);
        self.write_checkpoint()?;
        let keep = next_index(last);
        while let Some(span) = self.groups.back().copied().filter(|span| span.first >= keep) {
            self.delete_group(span)?;
            self.groups.pop_back();
        }
        match last {
            Some(last) => self.shorten_last_group(last.index),
            None => Ok(()),
        }
    }

    fn purge(&mut self, upto: LogId) -> Result<(), StoreError> {
        self.write_group()?;
        let state = &mut self.checkpoint.state;
        if state.purged >= Some(upto) {
            return Ok(());
        }
        state.purged = Some(upto);
        if next_index(state.last) <= upto.index {
            state.last = Some(upto);
        }
        self.checkpoint.durable = self.checkpoint.durable.max(Some(upto));
        self.write_checkpoint()?;
        while let Some(span) = self.groups.front().filter(|span| span.last <= upto.index) {
            self.leftovers.push_back(*span);
            self.groups.pop_front();
        }
        Ok(())
    }

    fn save_vote(&mut self, vote: Vote) -> Result<(), StoreError> {
        self.write_group()?;
        self.checkpoint.state.vote = Some(vote);
        self.write_checkpoint()
    }

    fn record_committed(&mut self, committed: Option<LogId>) {
        if self.checkpoint.state.reaches(committed) && committed != self.checkpoint.state.committed
        {
            self.checkpoint.state.committed = committed;
            self.committed_changed = true;
        }
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.write_group()?;
        if self.needs_checkpoint || (self.unsynced && self.committed_changed) {
            self.write_checkpoint()?;
        }
        if !self.unsynced {
            return Ok(());
        }
        self.database.flush().map_err(engine_error("flush", self.directory()))?;
        (self.sync_call)().map_err(StoreError::io("sync", self.directory.join("db")))?;
        self.unsynced = false;
        self.checkpoint.durable = self.checkpoint.state.last;
        self.checkpoint_file.write(&self.checkpoint)
    }

    fn probe(&mut self) -> Result<(), StoreError> {
        self.checkpoint_file.write(&self.checkpoint)?;
        self.checkpoint_file.sync()
    }

    fn is_in_place(&self) -> bool {
        self.files.are_in_place()
    }

    fn clean_up(&mut self, keys_max: usize) -> Result<bool, StoreError> {
        let mut keys = 0;
        while let Some(span) = self.leftovers.front().copied() {
            keys += usize::from(span.parts);
            if keys > keys_max && keys > usize::from(span.parts) {
                break;
            }
            self.delete_group(span)?;
            self.leftovers.pop_front();
        }
        Ok(!self.leftovers.is_empty())
    }

    fn reader(&self) -> Arc<dyn LogRead> {
        Arc::new(SledReader::new(self.directory.clone(), self.records.clone()))
    }

    fn close(&mut self) -> Result<(), StoreError> {
        self.needs_checkpoint = true;
        self.sync()?;
        self.checkpoint_file.write(&SyncCheckpoint { closed: true, ..self.checkpoint.clone() })?;
        self.checkpoint_file.sync()
    }
}
