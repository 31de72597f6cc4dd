//! Passes new kernel log lines to the machine checks.

use std::{
    os::unix::fs::FileTypeExt as _,
    path::{Path, PathBuf},
};

use super::reader::Reader;
use crate::outbox::Position;

/// The maximum number of polls per read, so that a flood of log lines does not delay other checks.
const MAX_POLLS: usize = 256;

/// A kernel log reader for the machine checks, independent of the thread that watches for XIDs. It
/// ignores read errors, because that thread already reports them.
pub(crate) struct LogTail {
    path: PathBuf,
    proc_dir: PathBuf,
    reader: Option<Reader>,
    position: Option<Position>,
}

impl LogTail {
    /// Creates a reader that resumes at `position`. It starts at the end of the log if there is no
    /// position, and at the beginning if the position belongs to another log.
    pub(crate) fn new(path: PathBuf, proc_dir: &Path, position: Option<(String, u64)>) -> Self {
        let position = position.map(|(log, next)| Position { log, next });
        Self { path, proc_dir: proc_dir.to_owned(), reader: None, position }
    }

    pub(crate) fn position(&self) -> Option<(String, u64)> {
        self.position.clone().map(|position| (position.log, position.next))
    }

    /// Calls `take` with each line that the kernel has written since the last call.
    pub(crate) fn read(&mut self, mut take: impl FnMut(&str)) {
        // Open only regular files and character devices, because opening a named pipe would block.
        let is_log = || {
            self.path.metadata().is_ok_and(|one| one.is_file() || one.file_type().is_char_device())
        };
        if self.reader.is_none() && is_log() {
            self.reader = Reader::open(&self.path, &self.proc_dir, self.position.as_ref()).ok();
        }
        for _ in 0..MAX_POLLS {
            let Some(reader) = &mut self.reader else { return };
            let Ok(poll) = reader.poll() else {
                self.reader = None;
                return;
            };
            self.position = Some(reader.position().clone());
            let lines = poll.lines.iter().filter(|(_, line)| line.from_kernel);
            lines.for_each(|(_, line)| take(&line.text));
            if !poll.more {
                return;
            }
        }
    }
}
