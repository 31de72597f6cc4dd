use std::{
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
};

use openraft::{OptionalSend, RaftLogReader};

use super::{shared::View, storage::entry_cost, store::LogStore};
use crate::{
    error::StoreError,
    types::{Entry, TypeConfig, Vote},
};

/// The maximum number of bytes in one replication read. A single entry may exceed it.
const READ_BYTES_MAX: usize = 1024 * 1024;
/// The maximum number of attempts at a read that concurrent truncations keep invalidating.
const READ_ATTEMPTS_MAX: u32 = 16;

/// The result of one attempt to read from the cache and the disk.
enum ReadAttempt {
    /// All requested entries, or as many as fit the byte limit.
    Whole(Vec<Entry>),
    /// Only the entries read from disk, because the entries after them were evicted from the cache
    /// during the read.
    Part(Vec<Entry>),
    /// The log was truncated or purged during the read.
    Invalidated,
}

impl LogStore {
    /// Returns the log's entries in `from..to`. With a byte limit, the result may be shorter
    /// because of the limit or a concurrent cache eviction, but includes at least one entry.
    async fn read(&self, from: u64, to: u64, bytes_max: usize) -> Result<Vec<Entry>, StoreError> {
        for _ in 0..READ_ATTEMPTS_MAX {
            let truncations = self.shared.view().truncations;
            let (mut all, mut next) = (Vec::new(), from);
            loop {
                let attempt = self.try_read((next, to), bytes_max, truncations).await?;
                match attempt {
                    // The remaining requested entries were purged from the log during the read.
                    ReadAttempt::Whole(entries) | ReadAttempt::Part(entries)
                        if !all.is_empty() && begins_after(&entries, next) =>
                    {
                        break;
                    }
                    ReadAttempt::Whole(entries) => {
                        all.extend(entries);
                        return Ok(all);
                    }
                    // Keep the entries read so far and continue after them. Starting over might
                    // never finish if the cache evicts entries quickly.
                    ReadAttempt::Part(entries) => {
                        let Some(last) = entries.last() else { break };
                        next = last.log_id.index + 1;
                        all.extend(entries);
                        if bytes_max != usize::MAX {
                            return Ok(all);
                        }
                    }
                    ReadAttempt::Invalidated => break,
                }
            }
        }
        Err(StoreError::Closed)
    }

    /// Reads evicted entries from disk and the rest from the cache. The attempt is invalid if the
    /// log's truncation count differs from `truncations`.
    async fn try_read(
        &self,
        (from, to): (u64, u64),
        bytes_max: usize,
        truncations: u64,
    ) -> Result<ReadAttempt, StoreError> {
        let (from, gap_end) = {
            let view = self.shared.view();
            if view.truncations != truncations {
                return Ok(ReadAttempt::Invalidated);
            }
            let (from, to) = clamp(&view, from, to);
            if from >= view.cache.first() || from >= to {
                return Ok(ReadAttempt::Whole(view.cache.read(from, to, bytes_max)));
            }
            (from, to.min(view.cache.first()))
        };
        let mut entries = self.shared.read_disk(from, gap_end, bytes_max).await?;
        let bytes: usize = entries.iter().map(entry_cost).sum();
        let view = self.shared.view();
        let first = entries.first().map_or(gap_end, |entry| entry.log_id.index);
        let next = first + entries.len() as u64;
        // If the first requested entry is absent, it counts as missing only in a log that has been
        // purged. A log that was never purged may simply start at a later index.
        let missing = first != from && view.state.purged.is_some();
        if view.truncations != truncations || view.state.first_index() > from || missing {
            return Ok(ReadAttempt::Invalidated);
        }
        let (_, to) = clamp(&view, from, to);
        if next == gap_end && next < to && bytes < bytes_max {
            if view.cache.first() > next {
                return Ok(ReadAttempt::Part(entries));
            }
            entries.extend(view.cache.read(next, to, bytes_max - bytes));
        }
        Ok(ReadAttempt::Whole(entries))
    }
}

fn begins_after(entries: &[Entry], index: u64) -> bool {
    entries.first().is_some_and(|first| first.log_id.index > index)
}

/// Clamps `from..to` to the range of entries in the log.
fn clamp(view: &View, from: u64, to: u64) -> (u64, u64) {
    (from.max(view.state.first_index()), to.min(view.state.next_index()))
}

fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(&start) => start,
        Bound::Excluded(&start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(&end) => end.saturating_add(1),
        Bound::Excluded(&end) => end,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let (from, to) = bounds(&range);
        let entries = self.read(from, to, usize::MAX).await;
        entries.map_err(StoreError::into_io)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.shared.view().state.vote)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        let entries = self.read(start, end, READ_BYTES_MAX).await;
        entries.map_err(StoreError::into_io)
    }
}
