use std::collections::VecDeque;

use super::storage::entry_cost;
use crate::types::Entry;

/// The size of the entry cache, which is about two seconds of a busy group's writes. A replica that
/// lags further is served from disk. openraft's purges, not this limit, determine how much log is
/// retained.
const CACHE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A contiguous cache of the newest log entries, so that replication and apply rarely read the
/// disk.
#[derive(Debug)]
pub(crate) struct EntryCache {
    entries: VecDeque<Entry>,
    /// The index of the first cached entry, or of the next entry if the cache is empty.
    first: u64,
    bytes: usize,
    bytes_max: usize,
}

impl EntryCache {
    pub(crate) fn new(first: u64) -> Self {
        Self { entries: VecDeque::new(), first, bytes: 0, bytes_max: CACHE_BYTES_MAX }
    }

    #[cfg(test)]
    pub(super) fn set_limit(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
    }

    /// Returns the index of the oldest cached entry, or of the next entry if the cache is empty.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// Returns the index after the newest cached entry.
    pub(super) fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// Appends the next entry. An empty cache restarts at that entry's index.
    pub(super) fn push(&mut self, entry: Entry) {
        if self.entries.is_empty() {
            self.first = entry.log_id.index;
        }
        debug_assert_eq!(
            entry.log_id.index,
            self.end(),
            "the entry added to the log cache does not follow the last cached entry"
        );
        self.bytes += entry_cost(&entry);
        self.entries.push_back(entry);
    }

    /// Evicts the oldest entries until the cache fits its limit. Entries from `keep_from` on are
    /// kept, because they are not on disk yet.
    pub(super) fn evict(&mut self, keep_from: u64) {
        while self.bytes > self.bytes_max && self.first < keep_from {
            if !self.pop_front() {
                break;
            }
        }
    }

    /// Removes all cached entries with an index below `first`.
    pub(super) fn purge(&mut self, first: u64) {
        while self.first < first && self.pop_front() {}
        self.first = self.first.max(first);
    }

    /// Removes all cached entries from index `end` on. If that empties the cache, it restarts at
    /// `end`.
    pub(super) fn truncate(&mut self, end: u64) {
        while self.end() > end {
            match self.entries.pop_back() {
                Some(entry) => self.bytes -= entry_cost(&entry),
                None => {
                    self.first = end;
                    break;
                }
            }
        }
    }

    /// Returns the cached entries in `from..to`, up to `bytes_max` bytes. The first entry is
    /// included even if it exceeds the limit.
    pub(super) fn read(&self, from: u64, to: u64, bytes_max: usize) -> Vec<Entry> {
        let position = |index: u64| usize::try_from(index - self.first).unwrap_or(usize::MAX);
        let (from, to) = (from.max(self.first), to.min(self.end()));
        if from >= to {
            return Vec::new();
        }
        let range = self.entries.range(position(from)..position(to));
        let mut bytes = 0;
        let fitting = range.enumerate().take_while(|(number, entry)| {
            bytes += entry_cost(entry);
            *number == 0 || bytes <= bytes_max
        });
        fitting.map(|(_, entry)| entry.clone()).collect()
    }

    fn pop_front(&mut self) -> bool {
        let Some(entry) = self.entries.pop_front() else {
            return false;
        };
        self.bytes -= entry_cost(&entry);
        self.first += 1;
        true
    }
}
