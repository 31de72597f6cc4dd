use std::{
    collections::{BTreeMap, HashMap},
    fs, io,
};

use super::{FaultControls, JournalEntry, Operation};

/// A replica's file operations, in order, since its disk was last treated as fully synced.
#[derive(Clone, Debug, Default)]
pub struct Journal {
    entries: Vec<JournalEntry>,
}

impl Journal {
    /// Reads the file operations that the fault injection library recorded. A truncated final
    /// record is ignored, because its operation never ran.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or is corrupt.
    pub fn read(controls: &FaultControls) -> io::Result<Self> {
        let bytes = fs::read(controls.journal())?;
        let (mut rest, mut entries) = (bytes.as_slice(), Vec::new());
        while let Some((entry, remaining)) = JournalEntry::take(rest) {
            entries.push(entry);
            rest = remaining;
        }
        // Unparsable bytes are allowed at the end of the file, where a record may be truncated. If
        // a complete record follows them, the file is corrupt.
        let whole_elsewhere = (1..rest.len()).any(|at| JournalEntry::take(&rest[at..]).is_some());
        if whole_elsewhere {
            let at = bytes.len() - rest.len();
            return Err(io::Error::other(format!(
                "the disk fault injection library's journal is damaged at byte {at}"
            )));
        }
        Ok(Self { entries })
    }

    /// Returns each operation and whether it is durable. A successful sync covers the operations on
    /// its file or directory that preceded its start.
    pub fn with_durability(&self) -> Vec<(&JournalEntry, bool)> {
        let mut begun = HashMap::new();
        // For each inode, this map stores the position in the journal at which the inode's last
        // successful sync started. The inode's earlier operations are durable.
        let mut covered: BTreeMap<u64, usize> = BTreeMap::new();
        for (at, entry) in self.entries.iter().enumerate() {
            match entry.operation {
                Operation::SyncBegins { id } => drop(begun.insert(id, at)),
                Operation::SyncEnds { id } => {
                    let since = begun.remove(&id).unwrap_or(0);
                    let end = covered.entry(entry.inode).or_default();
                    *end = since.max(*end);
                }
                Operation::Write { .. }
                | Operation::Truncate { .. }
                | Operation::Create { .. }
                | Operation::Rename { .. }
                | Operation::Unlink { .. }
                | Operation::MakeDirectory { .. }
                | Operation::RemoveDirectory { .. } => {}
            }
        }
        let durable =
            |at, entry: &JournalEntry| covered.get(&entry.inode).is_some_and(|&end| at < end);
        self.entries.iter().enumerate().map(|(at, entry)| (entry, durable(at, entry))).collect()
    }

    #[cfg(test)]
    pub(super) fn of(entries: Vec<JournalEntry>) -> Self {
        Self { entries }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(inode: u64) -> JournalEntry {
        JournalEntry {
            inode,
            operation: Operation::Write { offset: 0, old_size: 0, old: Vec::new() },
        }
    }

    #[test]
    fn fsync_makes_a_write_durable_only_if_the_write_precedes_the_start_of_the_fsync() {
        let begins = |inode, id| JournalEntry { inode, operation: Operation::SyncBegins { id } };
        let ends = |inode, id| JournalEntry { inode, operation: Operation::SyncEnds { id } };
        let entries =
            vec![write(1), begins(1, 7), write(1), write(2), ends(1, 7), begins(1, 8), write(1)];
        let journal = Journal::of(entries);
        let durable: Vec<_> =
            journal.with_durability().into_iter().map(|(_, durable)| durable).collect();
        assert_eq!(durable, [true, false, false, false, false, false, false]);
    }
}
