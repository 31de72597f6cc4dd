use std::{
    fs::{File, OpenOptions, TryLockError},
    io::{self, BufReader, Seek, SeekFrom},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use navarch_host::FileLimit;

use super::line::Line;
use crate::FakeCloudError;

const LINE_LIMIT: FileLimit = FileLimit::mib(64, "check that the file is a fake cloud's ledger");

/// An open audit log file, locked so that no other fake cloud can use it.
#[derive(Debug)]
pub struct AuditLogFile {
    pub(super) file: File,
    pub(super) path: PathBuf,
    /// Length of the file's complete lines, in bytes.
    pub(super) length: u64,
}

/// The result of replaying an audit log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Replay {
    /// Sequence number of the last line, or 0 if the log is empty.
    pub last_seq: u64,
    /// Number of bytes truncated from an incomplete last line. The request that this line records
    /// was never answered.
    pub torn_bytes: u64,
}

impl AuditLogFile {
    /// Opens or creates the audit log at `path` and calls `visit` for each line in order.
    ///
    /// # Errors
    ///
    /// Fails if the file is locked, cannot be read, or is corrupt before its last line.
    pub fn open(
        path: &Path,
        mut visit: impl FnMut(Line),
    ) -> Result<(Self, Replay), FakeCloudError> {
        let fault = |source| FakeCloudError::Ledger { path: path.to_owned(), source };
        let mut options = OpenOptions::new();
        // A launch request has the machine's user data.
        options.read(true).append(true).create(true).mode(0o600);
        let file = options.open(path).map_err(fault)?;
        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => FakeCloudError::LedgerInUse { path: path.to_owned() },
            TryLockError::Error(source) => fault(source),
        })?;
        sync_directory(path).map_err(fault)?;
        let mut ledger = Self { file, path: path.to_owned(), length: 0 };
        let replay = ledger.replay(&mut visit)?;
        Ok((ledger, replay))
    }

    fn replay(&mut self, visit: &mut impl FnMut(Line)) -> Result<Replay, FakeCloudError> {
        let fault = |path: &Path, source| FakeCloudError::Ledger { path: path.to_owned(), source };
        let mut reader = BufReader::new(&self.file);
        let mut replay = Replay::default();
        loop {
            let read = LINE_LIMIT.next_line(&mut reader);
            let text = read.map_err(|source| fault(&self.path, source))?;
            let bytes = text.len() as u64;
            if bytes == 0 {
                break;
            }
            if text.last() != Some(&b'\n') {
                replay.torn_bytes = bytes;
                break;
            }
            let line =
                parse(&text, replay.last_seq).map_err(|reason| FakeCloudError::LedgerDamaged {
                    path: self.path.clone(),
                    line: replay.last_seq + 1,
                    reason,
                })?;
            replay.last_seq += 1;
            self.length += bytes;
            visit(line);
        }
        if replay.torn_bytes > 0 {
            let cut = self.file.set_len(self.length);
            cut.and_then(|()| self.file.sync_data())
                .and_then(|()| self.file.seek(SeekFrom::End(0)))
                .map_err(|source| fault(&self.path, source))?;
        }
        Ok(replay)
    }
}

fn parse(text: &[u8], last_seq: u64) -> Result<Line, String> {
    let line: Line = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    if line.entry.seq == last_seq + 1 {
        Ok(line)
    } else {
        Err(format!("the sequence number is {}, but {} was expected", line.entry.seq, last_seq + 1))
    }
}

/// Makes a newly created file's name durable.
fn sync_directory(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}
