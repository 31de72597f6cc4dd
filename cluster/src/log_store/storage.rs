use std::{io, sync::Arc};

use crate::{
    error::StoreError,
    types::{Entry, LogId, Vote},
};

/// The maximum payload size of a log entry, in bytes. Larger proposals are rejected before they
/// reach the log.
pub(crate) const ENTRY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A storage engine for the Raft log, used by a single owner. Writes reach the disk in call order,
/// and none is durable until [`LogStorage::sync`] returns. After an error the storage's state is
/// unknown, so the owner must stop without retrying.
pub(crate) trait LogStorage: Send {
    /// Returns the log's metadata.
    fn state(&self) -> StoredState;

    /// Appends consecutive entries to the log.
    fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError>;

    /// Removes all entries after `after`, or all entries if it is `None`.
    fn truncate_after(&mut self, after: Option<LogId>) -> Result<(), StoreError>;

    /// Removes all entries up to and including `upto`, which may be past the end of the log.
    fn purge(&mut self, upto: LogId) -> Result<(), StoreError>;

    /// Replaces the vote. Entries appended later never reach the disk before the vote.
    fn save_vote(&mut self, vote: Vote) -> Result<(), StoreError>;

    /// Records the commit index, which is persisted with the next write.
    fn record_committed(&mut self, committed: Option<LogId>);

    /// Makes all earlier writes durable.
    fn sync(&mut self) -> Result<(), StoreError>;

    /// Writes and syncs a few bytes without changing the log. Call it only directly after a sync.
    fn probe(&mut self) -> Result<(), StoreError>;

    /// Returns whether a restart would find the files that are being written.
    fn is_in_place(&self) -> bool;

    /// Deletes up to `keys_max` records of purged entries, or one whole stored group if that has
    /// more records. Returns whether more remain.
    fn clean_up(&mut self, keys_max: usize) -> Result<bool, StoreError>;

    /// Returns a thread-safe reader of synced entries.
    fn reader(&self) -> Arc<dyn LogRead>;

    /// Syncs all writes and closes the storage.
    fn close(&mut self) -> Result<(), StoreError>;
}

/// A blocking reader of synced log entries.
pub(crate) trait LogRead: Send + Sync + 'static {
    /// Returns the stored entries in `from..to` in order, up to `bytes_max` bytes. The first entry
    /// is included even if it exceeds the limit.
    fn read(&self, from: u64, to: u64, bytes_max: usize) -> Result<Vec<Entry>, StoreError>;
}

/// The metadata of a [`LogStorage`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredState {
    /// The ID of the last entry, or of the last purged entry if the log is empty.
    pub(crate) last: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
}

impl StoredState {
    /// Returns the index of the first entry that is not purged.
    pub(crate) fn first_index(&self) -> u64 {
        next_index(self.purged)
    }

    /// Returns the index that the next appended entry must have.
    pub(crate) fn next_index(&self) -> u64 {
        next_index(self.last)
    }

    /// Returns whether the log extends to `committed`. The indexes are compared too, because a log
    /// ID of an older term sorts lower regardless of its index.
    pub(crate) fn reaches(&self, committed: Option<LogId>) -> bool {
        committed <= self.last && next_index(committed) <= self.next_index()
    }

    /// Rejects an entry that does not directly follow the last entry. The first entry of a log may
    /// have any index.
    pub(crate) fn check_follows(&self, entry: &Entry) -> Result<(), StoreError> {
        let expected = self.next_index();
        let found = entry.log_id.index;
        if found == expected || self.last.is_none() {
            Ok(())
        } else {
            Err(StoreError::Gap { found, expected })
        }
    }
}

/// Returns the index after `log_id`, or 0 for an empty log.
pub(crate) fn next_index(log_id: Option<LogId>) -> u64 {
    log_id.map_or(0, |log_id| log_id.index + 1)
}

/// Returns the approximate memory size of an entry, in bytes.
pub(crate) fn entry_cost(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        crate::types::LogEntryPayload::Normal(payload) => payload.0.len(),
        crate::types::LogEntryPayload::Blank | crate::types::LogEntryPayload::Membership(_) => 0,
    };
    payload + size_of::<Entry>()
}

/// The function that syncs the database file. Tests replace it to observe or fail syncs.
pub(crate) type SyncCall = Box<dyn FnMut() -> io::Result<()> + Send>;
