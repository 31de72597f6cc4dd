use std::{
    collections::{BTreeMap, HashMap},
    fs, io,
};

use super::{FaultControls, Note, Operation};

/// A replica's file operations, in order, since its disk was last treated as fully synced.
#[derive(Clone, Debug, Default)]
pub struct Journal {
    notes: Vec<Note>,
}

impl Journal {
    /// Reads the shim's journal. A truncated final record is ignored, because its operation never
    /// ran.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or is corrupt.
    pub fn read(board: &FaultControls) -> io::Result<Self> {
        let bytes = fs::read(board.journal())?;
        let (mut rest, mut notes) = (bytes.as_slice(), Vec::new());
        while let Some((note, further)) = Note::take(rest) {
            notes.push(note);
            rest = further;
        }
        // Trailing bytes may be one truncated record, but a complete record after them indicates
        // corruption.
        let whole_elsewhere = (1..rest.len()).any(|at| Note::take(&rest[at..]).is_some());
        if whole_elsewhere {
            let at = bytes.len() - rest.len();
            return Err(io::Error::other(format!("the shim's journal is damaged at byte {at}")));
        }
        Ok(Self { notes })
    }

    /// Returns each operation and whether it is durable. A successful sync covers the operations on
    /// its file or directory that preceded its start.
    pub fn judged(&self) -> Vec<(&Note, bool)> {
        let mut begun = HashMap::new();
        // For each inode, this holds the number of records that precede the start of its last
        // successful sync.
        let mut covered: BTreeMap<u64, usize> = BTreeMap::new();
        for (at, note) in self.notes.iter().enumerate() {
            match note.operation {
                Operation::SyncBegins { id } => drop(begun.insert(id, at)),
                Operation::SyncEnds { id } => {
                    let since = begun.remove(&id).unwrap_or(0);
                    let entry = covered.entry(note.inode).or_default();
                    *entry = since.max(*entry);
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
        let durable = |at, note: &Note| covered.get(&note.inode).is_some_and(|&end| at < end);
        self.notes.iter().enumerate().map(|(at, note)| (note, durable(at, note))).collect()
    }

    #[cfg(test)]
    pub(super) fn of(notes: Vec<Note>) -> Self {
        Self { notes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(inode: u64) -> Note {
        Note { inode, operation: Operation::Write { offset: 0, old_size: 0, old: Vec::new() } }
    }

    #[test]
    fn sync_covers_only_writes_that_precede_its_start() {
        let begins = |inode, id| Note { inode, operation: Operation::SyncBegins { id } };
        let ends = |inode, id| Note { inode, operation: Operation::SyncEnds { id } };
        let notes =
            vec![write(1), begins(1, 7), write(1), write(2), ends(1, 7), begins(1, 8), write(1)];
        let journal = Journal::of(notes);
        let durable: Vec<_> = journal.judged().into_iter().map(|(_, durable)| durable).collect();
        assert_eq!(durable, [true, false, false, false, false, false, false]);
    }
}
