//! Passes new kernel log lines to the machine checks.

use std::{
    io,
    os::unix::fs::{FileTypeExt as _, MetadataExt as _},
    path::{Path, PathBuf},
};

use super::reader::Reader;
use crate::outbox::Position;

/// The maximum number of polls per read, so that a flood of log lines does not delay other checks.
const MAX_POLLS: usize = 256;
/// The device number of `/dev/kmsg`. Source: the kernel's `Documentation/admin-guide/devices.txt`.
const KMSG_DEVICE: u64 = 0x01_0b;

/// A kernel log reader for the machine checks, independent of the thread that watches for XIDs.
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
        let position = position.map(|(log, next)| Position::new(log, next));
        Self { path, proc_dir: proc_dir.to_owned(), reader: None, position }
    }

    pub(crate) fn position(&self) -> Option<(String, u64)> {
        self.position.clone().map(|position| (position.log, position.next))
    }

    /// Calls `take` with each line that the kernel has written since the last call.
    ///
    /// # Errors
    /// Returns why the log cannot be read, and the remedy if one is known.
    pub(crate) fn read(&mut self, take: impl FnMut(&str)) -> Result<(), String> {
        self.try_read(take).map_err(|error| {
            self.reader = None;
            let remedy = match error.kind() {
                io::ErrorKind::PermissionDenied => {
                    "; run as root, or with CAP_SYSLOG and access to it"
                }
                _ => "",
            };
            format!("{}: {error}{remedy}", self.path.display())
        })
    }

    fn open(&self) -> io::Result<Reader> {
        // Opening a named pipe would block.
        let metadata = self.path.metadata()?;
        let kind = metadata.file_type();
        if !kind.is_file() && !kind.is_char_device() {
            return Err(io::Error::other("it is neither a file nor a device; check --kmsg"));
        }
        // Some containers link `/dev/kmsg` to `/dev/null` or to their console.
        if kind.is_char_device() && metadata.rdev() != KMSG_DEVICE {
            return Err(io::Error::other("this device is not the kernel's log; check --kmsg"));
        }
        Reader::open(&self.path, &self.proc_dir, self.position.as_ref())
    }

    fn try_read(&mut self, mut take: impl FnMut(&str)) -> io::Result<()> {
        let reader = self.reader.take().map_or_else(|| self.open(), Ok)?;
        let reader = self.reader.insert(reader);
        for _ in 0..MAX_POLLS {
            let poll = reader.poll()?;
            self.position = Some(reader.position().clone());
            let lines = poll.lines.iter().filter(|(_, line)| line.from_kernel);
            lines.for_each(|(_, line)| take(&line.text));
            if !poll.more {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernel_log_that_links_to_another_device_is_unreadable() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("kmsg");
        std::os::unix::fs::symlink("/dev/null", &path).unwrap();
        let error = LogTail::new(path, Path::new("/proc"), None).read(|_| ()).unwrap_err();
        assert!(error.contains("not the kernel's log"), "{error}");
    }
}
