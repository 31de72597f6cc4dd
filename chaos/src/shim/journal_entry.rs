use std::{ffi::OsStr, os::unix::ffi::OsStrExt as _, path::PathBuf};

/// The magic number at the start of every record.
const MAGIC: u32 = 0x4e41_5653;

/// Size in bytes of a record's header, which precedes its path and data.
const HEAD: usize = 4 + 4 + 4 * 8 + 4 + 4;

/// One file operation that the fault injection library recorded, so that a simulated power loss can
/// undo it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalEntry {
    /// The inode of the file, or of the parent directory for directory entry changes.
    pub inode: u64,
    /// The recorded operation.
    pub operation: Operation,
}

/// A file system operation, with the data needed to undo it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Data was written to a file.
    Write {
        /// The offset of the write.
        offset: u64,
        /// The file's previous size, in bytes.
        old_size: u64,
        /// The bytes that were overwritten.
        old: Vec<u8>,
    },
    /// A file was truncated or extended.
    Truncate {
        /// The file's new size, in bytes.
        length: u64,
        /// The file's previous size, in bytes.
        old_size: u64,
        /// The bytes that were removed.
        old: Vec<u8>,
    },
    /// A sync started.
    SyncBegins {
        /// The ID that pairs the sync's start with its end.
        id: u64,
    },
    /// A sync succeeded.
    SyncEnds {
        /// The ID that pairs the sync's end with its start.
        id: u64,
    },
    /// A file was created.
    Create {
        /// The path of the new file.
        path: PathBuf,
    },
    /// A file was renamed.
    Rename {
        /// The old path.
        from: PathBuf,
        /// The new path.
        to: PathBuf,
        /// The ID of the preserved copy of the file that the rename replaced, if any.
        kept: Option<u64>,
    },
    /// A file was unlinked.
    Unlink {
        /// The removed path.
        path: PathBuf,
        /// The ID of the preserved copy of the file, if any.
        kept: Option<u64>,
    },
    /// A directory was created.
    MakeDirectory {
        /// The path of the new directory.
        path: PathBuf,
    },
    /// A directory was removed.
    RemoveDirectory {
        /// The path of the removed directory.
        path: PathBuf,
    },
}

impl JournalEntry {
    /// Parses the first record in `bytes` and returns it with the remaining bytes. Returns `None`
    /// if there is no complete record.
    pub(super) fn take(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let head = bytes.get(..HEAD)?;
        let word = |at: usize| Some(u32::from_le_bytes(head.get(at..at + 4)?.try_into().ok()?));
        let long = |at: usize| Some(u64::from_le_bytes(head.get(at..at + 8)?.try_into().ok()?));
        let kind = (word(0)? == MAGIC).then(|| word(4))??;
        let (id, inode, offset, old_size) = (long(8)?, long(16)?, long(24)?, long(32)?);
        let name_end = HEAD + usize::try_from(word(40)?).ok()?;
        let end = name_end + usize::try_from(word(44)?).ok()?;
        let name = bytes.get(HEAD..name_end)?;
        let old = bytes.get(name_end..end)?.to_vec();
        let path = |name: &[u8]| PathBuf::from(OsStr::from_bytes(name));
        let kept = (id != 0).then_some(id);
        let operation = match kind {
            1 => Operation::Write { offset, old_size, old },
            2 => Operation::Truncate { length: offset, old_size, old },
            3 => Operation::SyncBegins { id },
            4 => Operation::SyncEnds { id },
            5 => Operation::Create { path: path(name) },
            6 => {
                let middle = name.iter().position(|&byte| byte == 0)?;
                let (from, to) = (path(&name[..middle]), path(&name[middle + 1..]));
                Operation::Rename { from, to, kept }
            }
            7 => Operation::Unlink { path: path(name), kept },
            8 => Operation::MakeDirectory { path: path(name) },
            9 => Operation::RemoveDirectory { path: path(name) },
            _ => return None,
        };
        Some((Self { inode, operation }, bytes.get(end..)?))
    }

    /// Returns whether the operation changed a directory entry rather than file contents.
    pub fn is_entry_change(&self) -> bool {
        match self.operation {
            Operation::Write { .. }
            | Operation::Truncate { .. }
            | Operation::SyncBegins { .. }
            | Operation::SyncEnds { .. } => false,
            Operation::Create { .. }
            | Operation::Rename { .. }
            | Operation::Unlink { .. }
            | Operation::MakeDirectory { .. }
            | Operation::RemoveDirectory { .. } => true,
        }
    }
}
