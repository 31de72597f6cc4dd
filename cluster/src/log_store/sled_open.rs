use std::{
    collections::VecDeque,
    path::{Path, PathBuf},
};

use super::{
    cache::EntryCache,
    checkpoint::{CheckpointFile, SyncCheckpoint},
    compressor::RecordCompressor,
    record::{self, Group, GroupBuilder},
    scan::{GroupScan, ScanError, ScannedGroup},
    sled_engine::{SledEngine, SledOptions, engine_error, without_panic},
    sled_log::{CHECKPOINT_KEY, GroupSpan, SledLog},
    storage::{LogStorage as _, SyncCall, next_index},
};
use crate::{
    directory::{WatchedFiles, create_directory},
    error::StoreError,
    types::LogId,
};

const RECORDS_TREE: &[u8] = b"records";
const MARKS_TREE: &[u8] = b"marks";
/// The sled key that holds the ID of the data directory that the log was created for.
const STORE_KEY: &[u8] = b"store";

impl SledLog {
    /// Opens or creates the log in `data_directory` and verifies all of it. A torn tail after the
    /// last sync is truncated, and damage to synced data is an error. On return, the log is synced
    /// and its newest entries are cached.
    pub(crate) fn open(
        data_directory: &Path,
        store_id: &str,
        options: SledOptions,
        sync_call: Option<SyncCall>,
    ) -> Result<(Self, EntryCache), StoreError> {
        let directory = data_directory.join("log");
        let existed = directory.join("db").exists();
        create_directory(&directory)?;
        let (checkpoint_file, from_file) = CheckpointFile::open(data_directory)?;
        if from_file.is_some() && !existed {
            return Err(StoreError::damaged(directory, "the log is missing"));
        }
        without_panic(&directory, || {
            let closed = from_file.as_ref().is_some_and(|checkpoint| checkpoint.closed);
            let engine = SledEngine::open(&directory, options, closed)?;
            let unverified = UnverifiedLog::new(&directory, &engine, from_file)?;
            unverified.check_store(store_id)?;
            let found = unverified.scan()?;
            found.finish(engine, options, checkpoint_file, sync_call)
        })
    }
}

/// A log that is being verified on open.
struct UnverifiedLog {
    directory: PathBuf,
    records: sled::Tree,
    marks: sled::Tree,
    checkpoint: SyncCheckpoint,
}

impl UnverifiedLog {
    fn new(
        directory: &Path,
        engine: &SledEngine,
        from_file: Option<SyncCheckpoint>,
    ) -> Result<Self, StoreError> {
        let open_tree =
            |name| engine.database.open_tree(name).map_err(engine_error("open", directory));
        let (records, marks) = (open_tree(RECORDS_TREE)?, open_tree(MARKS_TREE)?);
        let stored = marks.get(CHECKPOINT_KEY).map_err(engine_error("read", directory))?;
        let stored = stored
            .map(|bytes| {
                SyncCheckpoint::decode(&bytes).ok_or_else(|| {
                    StoreError::damaged(directory, "the log's checkpoint cannot be decoded")
                })
            })
            .transpose()?;
        Ok(Self {
            directory: directory.to_owned(),
            records,
            marks,
            checkpoint: reconcile(directory, stored, from_file)?,
        })
    }

    /// Checks that the log was created for `store_id`, or records the ID in a new log.
    fn check_store(&self, store_id: &str) -> Result<(), StoreError> {
        let found = self.marks.get(STORE_KEY).map_err(engine_error("read", &self.directory))?;
        match found {
            Some(found) if found == store_id.as_bytes() => Ok(()),
            Some(found) => {
                let found = String::from_utf8_lossy(&found);
                let what = format!(
                    "the Raft log comes from another store (data directory): its store id is \
                     {found}, but this directory's is {store_id}"
                );
                Err(StoreError::damaged(&self.directory, what))
            }
            None if self.checkpoint.sequence > 0 => Err(StoreError::damaged(
                &self.directory,
                "the Raft log's data directory ID is missing",
            )),
            None => {
                let inserted = self.marks.insert(STORE_KEY, store_id);
                inserted.map(drop).map_err(engine_error("write to", &self.directory))
            }
        }
    }

    fn scan(self) -> Result<RecoveryScan, StoreError> {
        let mut found = RecoveryScan::new(self);
        let mut scan = GroupScan::new(found.unverified.records.iter());
        loop {
            let group = scan.next_group().map_err(|error| found.unreadable(error))?;
            let Some(group) = group else { break };
            let next = scan.peek_index().map_err(|error| found.unreadable(error))?;
            found.take(group, next)?;
        }
        if found.last < found.unverified.checkpoint.durable {
            return Err(found.damaged("the log ends before the last synced entry"));
        }
        Ok(found)
    }
}

/// Merges sled's checkpoint with the checkpoint file's. The file is written after sled is synced,
/// so an older checkpoint in sled means that acknowledged entries or votes were lost.
fn reconcile(
    directory: &Path,
    stored: Option<SyncCheckpoint>,
    from_file: Option<SyncCheckpoint>,
) -> Result<SyncCheckpoint, StoreError> {
    let stored_sequence = stored.as_ref().map_or(0, |checkpoint| checkpoint.sequence);
    let file_sequence = from_file.as_ref().map_or(0, |checkpoint| checkpoint.sequence);
    if stored_sequence < file_sequence {
        return Err(StoreError::damaged(
            directory,
            format!(
                "the Raft log has lost data: it ends at write {stored_sequence}, but write \
                 {file_sequence} was synced and acknowledged"
            ),
        ));
    }
    let mut checkpoint = stored.unwrap_or_default();
    if let Some(from_file) = from_file
        && from_file.sequence == checkpoint.sequence
    {
        // Take the last synced entry from the checkpoint file. The database's copy of the
        // checkpoint is older, because it is written before the sync.
        checkpoint.durable = from_file.durable;
    }
    Ok(checkpoint)
}

/// The accumulated result of the recovery scan.
struct RecoveryScan {
    unverified: UnverifiedLog,
    last: Option<LogId>,
    groups: VecDeque<GroupSpan>,
    leftovers: VecDeque<GroupSpan>,
    /// The groups of log entries to delete after a torn write, by first index: the first invalid
    /// group and all later ones.
    torn: Vec<u64>,
    /// The entries to keep from an entry group whose truncation was interrupted.
    straddling: Option<(u64, Group)>,
    cache: EntryCache,
}

impl RecoveryScan {
    fn new(unverified: UnverifiedLog) -> Self {
        let purged = unverified.checkpoint.state.purged;
        Self {
            last: purged,
            groups: VecDeque::new(),
            leftovers: VecDeque::new(),
            torn: Vec::new(),
            straddling: None,
            cache: EntryCache::new(next_index(purged)),
            unverified,
        }
    }

    fn take(&mut self, group: ScannedGroup, next_first: Option<u64>) -> Result<(), StoreError> {
        let purged_end = self.unverified.checkpoint.state.first_index();
        let ends_before = |end: u64| next_first.is_some_and(|next| next <= end);
        if group.first_index < purged_end && ends_before(purged_end) {
            // This group of entries was purged but not yet deleted, so damage to it does not
            // matter.
            self.defer_deletion(group.first_index, purged_end - 1, group.keys);
            return Ok(());
        }
        if !self.torn.is_empty() {
            self.torn.push(group.first_index);
            return Ok(());
        }
        let (first, keys) = (group.first_index, group.keys);
        let content = group.content;
        match content.and_then(|encoded| record::decode_group(first, encoded)) {
            Ok(group) => self.follow(first, keys, group),
            Err(what) => self.handle_invalid_group(first, &what),
        }
    }

    fn follow(&mut self, first: u64, keys: u16, group: Group) -> Result<(), StoreError> {
        let purged_end = self.unverified.checkpoint.state.first_index();
        let last = first + group.entries.len() as u64 - 1;
        if last < purged_end {
            self.defer_deletion(first, last, keys);
            return Ok(());
        }
        let mut group = group;
        if self.drop_truncated(&mut group) {
            if group.entries.is_empty() {
                self.torn.push(first);
                return Ok(());
            }
            self.straddling = Some((first, group.clone()));
        }
        let last = first + group.entries.len() as u64 - 1;
        if let Err(what) = self.check_chain(first, &group) {
            return self.handle_invalid_group(first, &what);
        }
        self.groups.push_back(GroupSpan { first, last, parts: keys });
        for entry in group.entries {
            if entry.log_id.index >= purged_end {
                self.last = Some(entry.log_id);
                self.cache.push(entry);
            }
        }
        self.cache.evict(u64::MAX);
        Ok(())
    }

    /// Removes the entries of `group` that a later checkpoint marks as truncated, and returns
    /// whether there were any. Such entries remain on disk if power loss or corruption interrupted
    /// the truncation.
    fn drop_truncated(&self, group: &mut Group) -> bool {
        let checkpoint = &self.unverified.checkpoint;
        if group.origin.mark_sequence >= checkpoint.sequence {
            return false;
        }
        let end = checkpoint.state.next_index();
        let before = group.entries.len();
        group.entries.retain(|entry| entry.log_id.index < end);
        group.entries.len() < before
    }

    /// Checks that an entry group starts where the previous group ended, and that it was written
    /// directly after that group's last entry.
    fn check_chain(&self, first: u64, group: &Group) -> Result<(), String> {
        let purged = self.unverified.checkpoint.state.purged;
        let expected = next_index(self.last);
        let straddles = first < expected && self.last == purged;
        if straddles {
            let entry_at = |id: &LogId| group.entries.iter().find(|e| e.log_id.index == id.index);
            let known = purged.as_ref().and_then(entry_at).map(|e| e.log_id);
            if known != purged {
                return Err("the last purged entry's log ID differs from the checkpoint".to_owned());
            }
        } else if first != expected && self.last.is_some() {
            return Err(format!("log entry {expected} is missing before entry {first}"));
        } else if group.origin.previous != self.last.map(|last| last.leader_id) {
            return Err(format!(
                "the entry before Raft log entry {first} has an unexpected term or leader"
            ));
        }
        let durable = self.unverified.checkpoint.durable;
        let covers = |id: &LogId| group.entries.iter().find(|e| e.log_id.index == id.index);
        match durable.as_ref().and_then(covers) {
            Some(entry) if Some(entry.log_id) != durable => {
                Err("the last synced entry's log ID differs from the checkpoint".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// Handles an invalid entry group: an error if synced entries are affected, and otherwise a
    /// torn tail to truncate.
    fn handle_invalid_group(&mut self, first: u64, what: &str) -> Result<(), StoreError> {
        if self.last < self.unverified.checkpoint.durable {
            return Err(self.damaged(what));
        }
        tracing::warn!(
            index = first,
            fault = what,
            "discarding partly written entries at the end of the Raft log"
        );
        self.torn.push(first);
        Ok(())
    }

    fn defer_deletion(&mut self, first: u64, last: u64, parts: u16) {
        self.leftovers.push_back(GroupSpan { first, last, parts });
    }

    fn damaged(&self, what: &str) -> StoreError {
        let index = next_index(self.last);
        let durable = next_index(self.unverified.checkpoint.durable).saturating_sub(1);
        StoreError::damaged(
            &self.unverified.directory,
            format!(
                "the log is unreadable at entry {index}, though entries up to {durable} were \
                 synced: {what}"
            ),
        )
    }

    fn unreadable(&self, error: ScanError) -> StoreError {
        match error {
            ScanError::Engine(error) => engine_error("read", &self.unverified.directory)(error),
            ScanError::ForeignKey => {
                self.damaged("sled contains a key that does not belong to the log")
            }
        }
    }

    /// Truncates the torn tail, then writes and syncs a new checkpoint so that the vote and entries
    /// are durable.
    fn finish(
        self,
        engine: SledEngine,
        options: SledOptions,
        checkpoint_file: CheckpointFile,
        sync_call: Option<SyncCall>,
    ) -> Result<(SledLog, EntryCache), StoreError> {
        let mut checkpoint = self.unverified.checkpoint;
        checkpoint.closed = false;
        checkpoint.state.last = self.last;
        checkpoint.durable = checkpoint.durable.min(self.last);
        checkpoint.state.committed = checkpoint.state.committed.min(self.last);
        let file = engine.file;
        let compressor = RecordCompressor::new(options.compress_from_bytes).map_err(
            StoreError::io("set up record compression for the log in", &self.unverified.directory),
        )?;
        let default_sync: SyncCall = Box::new(move || file.sync_data());
        let directory = &self.unverified.directory;
        let files = WatchedFiles::new([directory.join("db"), directory.with_file_name("mark")]);
        let mut log = SledLog {
            files,
            directory: self.unverified.directory,
            database: engine.database,
            records: self.unverified.records,
            marks: self.unverified.marks,
            checkpoint_file,
            sync_call: sync_call.unwrap_or(default_sync),
            record_bytes_max: options.record_bytes_max(),
            compressor,
            checkpoint,
            groups: self.groups,
            leftovers: self.leftovers,
            builder: GroupBuilder::default(),
            needs_checkpoint: false,
            committed_changed: false,
            unsynced: false,
        };
        log.write_checkpoint()?;
        for first in self.torn.into_iter().rev() {
            log.delete_torn(first)?;
        }
        if let Some((first, group)) = self.straddling {
            log.rewrite_group(first, &group)?;
        }
        log.sync()?;
        Ok((log, self.cache))
    }
}

impl SledLog {
    /// Rewrites a partly truncated group of log entries, which is one record, with the entries that
    /// remain.
    fn rewrite_group(&mut self, first: u64, group: &Group) -> Result<(), StoreError> {
        let mut builder = GroupBuilder::default();
        for entry in &group.entries {
            builder.push(entry, self.origin(group.origin.previous));
        }
        let encoded = builder.take().map(|(_, _, encoded)| encoded);
        let values = encoded.and_then(|encoded| {
            record::split(&encoded, self.record_bytes_max, &mut self.compressor)
        });
        for (part, value) in (0u16..).zip(values.into_iter().flatten()) {
            self.records
                .insert(record::key(first, part), value)
                .map_err(engine_error("write to", &self.directory))?;
        }
        Ok(())
    }

    /// Deletes the remaining records of a group of log entries that was discarded after a torn
    /// write.
    fn delete_torn(&mut self, first: u64) -> Result<(), StoreError> {
        let range = record::key(first, 0)..=record::key(first, u16::MAX);
        let keys: Vec<_> = self.records.range(range).keys().collect();
        for key in keys.into_iter().rev() {
            let removed = key.and_then(|key| self.records.remove(key));
            removed.map_err(engine_error("delete from", &self.directory))?;
        }
        Ok(())
    }
}
