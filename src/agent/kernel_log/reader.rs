use std::{
    fs::{self, File, Metadata, OpenOptions},
    io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom},
    os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use super::line::Line;
use crate::outbox::Position;
use crate::system::boot_id;

/// The `O_NONBLOCK` flag, which makes reads from the device nonblocking.
const NONBLOCKING: i32 = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
/// Maximum size of a kernel log record (`CONSOLE_EXT_LOG_MAX`).
const MAX_RECORD: usize = 8 << 10;
/// Maximum number of bytes read from a log file per poll, which is also the maximum line length.
const MAX_READ: usize = 64 << 10;
/// How much of a log file's first line identifies its content.
const HEAD_BYTES: usize = 256;
/// Number of consecutive polls (10 seconds) for which the log file may be missing before an error
/// is returned.
const MAX_MISSING: u32 = 50;

/// The result of one poll of the kernel log.
#[derive(Debug, Default)]
pub(super) struct NewRecords {
    pub(super) lines: Vec<(Position, Line)>,
    /// Number of lines that the kernel overwrote before they were read.
    pub(super) lost: u64,
    /// Whether more lines may be available immediately.
    pub(super) more: bool,
}

/// Reads a kernel log incrementally from a saved position.
#[derive(Debug)]
pub(super) struct Reader {
    file: File,
    kind: Kind,
    position: Position,
}

#[derive(Debug)]
enum Kind {
    /// The `/dev/kmsg` device. Each read returns one record, and positions are sequence numbers.
    Device,
    /// A text file that a logger appends to. Positions are byte offsets.
    Plain(Plain),
}

#[derive(Debug)]
struct Plain {
    path: PathBuf,
    /// The incomplete last line read so far.
    begun: Vec<u8>,
    /// Number of consecutive polls in which the file was missing.
    missing: u32,
}

impl Reader {
    /// Opens the kernel log and resumes at the saved position `known` if that position belongs to
    /// this log and boot. With a position from another boot, reading starts at the beginning, and
    /// without a position, at the end. If the file was rotated in the meantime, the old file is
    /// read to its end first. In a file, the lines before the last boot are skipped.
    pub(super) fn open(path: &Path, proc_dir: &Path, known: Option<&Position>) -> io::Result<Self> {
        let device = fs::metadata(path)?.file_type().is_char_device();
        let flags = if device { NONBLOCKING } else { 0 };
        let mut file = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
        let mut log = if device { boot_id(proc_dir)? } else { log_of(&file)? };
        let mut next = known.filter(|known| known.is_in(&log)).map_or(0, |known| known.next);
        let of_file = known.filter(|_| !device);
        if let Some(boot) = of_file.and_then(|_| last_boot(&file, next)) {
            next = boot;
        } else if let Some(known) = of_file.filter(|known| !known.is_in(&log))
            && let Some(moved) = find_rotated(path, known)
        {
            next = last_boot(&moved, known.next).unwrap_or(known.next);
            (log, file) = (log_of(&moved)?, moved);
        }
        let kind = match device {
            true => Kind::Device,
            false => Kind::Plain(Plain { path: path.to_owned(), begun: Vec::new(), missing: 0 }),
        };
        let truncations = known.filter(|known| known.is_in(&log)).map_or(0, |one| one.truncations);
        let mut reader = Self { file, kind, position: Position { log, next, truncations } };
        if known.is_none() {
            reader.skip_to_end()?;
        } else if let Kind::Plain(_) = reader.kind {
            reader.seek_plain()?;
        }
        Ok(reader)
    }

    /// Opens the kernel's buffer at its oldest record, or a log file `bytes` before its end.
    pub(super) fn open_recent(path: &Path, proc_dir: &Path, bytes: u64) -> io::Result<Self> {
        let metadata = fs::metadata(path)?;
        let start = Position::new(inode_of(&metadata), metadata.len().saturating_sub(bytes));
        Self::open(path, proc_dir, Some(&start))
    }

    /// Returns the position of the first unread record.
    pub(super) fn position(&self) -> &Position {
        &self.position
    }

    /// Returns the records that were added since the previous poll.
    pub(super) fn poll(&mut self) -> io::Result<NewRecords> {
        match self.kind {
            Kind::Device => self.poll_device(),
            Kind::Plain(_) => self.poll_file(),
        }
    }

    fn skip_to_end(&mut self) -> io::Result<()> {
        match self.kind {
            Kind::Device => while self.poll()?.more {},
            Kind::Plain(_) => {
                self.position.next = self.file.seek(SeekFrom::End(0))?;
            }
        }
        Ok(())
    }

    fn poll_device(&mut self) -> io::Result<NewRecords> {
        let mut poll = NewRecords::default();
        let mut buffer = [0; MAX_RECORD];
        while poll.lines.len() < 256 {
            let count = match self.file.read(&mut buffer) {
                Ok(0) => return Ok(poll),
                Ok(count) => count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(poll),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                // `EPIPE` means that the next record was overwritten. The following read returns
                // the oldest available record.
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => continue,
                Err(error) => return Err(error),
            };
            let line = Line::read(&String::from_utf8_lossy(&buffer[..count]));
            let Some(sequence) = line.sequence else {
                // An endless device, such as /dev/zero, fills the buffer on every read.
                if count == MAX_RECORD {
                    let message = "the device does not return kernel log records; check --kmsg";
                    return Err(io::Error::new(io::ErrorKind::InvalidData, message));
                }
                continue;
            };
            if sequence < self.position.next {
                continue;
            }
            if self.position.next > 0 {
                poll.lost += sequence - self.position.next;
            }
            self.position.next = sequence + 1;
            poll.lines.push((self.position.clone(), line));
        }
        poll.more = true;
        Ok(poll)
    }

    fn poll_file(&mut self) -> io::Result<NewRecords> {
        let Kind::Plain(plain) = &mut self.kind else {
            return Ok(NewRecords::default());
        };
        let log = log_of(&self.file)?;
        if !self.position.is_in(&log) || self.file.metadata()?.len() < self.position.next {
            // The file was emptied in place.
            plain.begun.clear();
            self.position.next = self.file.seek(SeekFrom::Start(0))?;
            self.position.truncations += 1;
        }
        self.position.log = log;
        // Check for rotation before reading, so that the read includes everything logged before the
        // switch to the new file.
        let successor = plain.successor(&self.file)?;
        let mut poll = NewRecords::default();
        let mut bytes = vec![0; MAX_READ];
        let count = self.file.read(&mut bytes)?;
        plain.begun.extend_from_slice(&bytes[..count]);
        while let Some(end) = plain.begun.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = plain.begun.drain(..=end).collect();
            self.position.next += line.len() as u64;
            poll.push(&self.position, &line);
        }
        if plain.begun.len() > MAX_READ {
            self.position.next += plain.begun.len() as u64;
            plain.begun.clear();
        }
        poll.more = count > 0;
        if let Some(file) = successor.filter(|_| count == 0) {
            // The file was rotated, so its last line will never be completed.
            let line = std::mem::take(&mut plain.begun);
            if !line.is_empty() {
                self.position.next += line.len() as u64;
                poll.push(&self.position, &line);
            }
            self.position = Position::new(log_of(&file)?, 0);
            self.file = file;
            poll.more = true;
        }
        Ok(poll)
    }

    fn seek_plain(&mut self) -> io::Result<()> {
        let length = self.file.metadata()?.len();
        if length < self.position.next {
            self.position.next = 0;
            self.position.truncations += 1;
        }
        self.file.seek(SeekFrom::Start(self.position.next))?;
        Ok(())
    }
}

impl NewRecords {
    fn push(&mut self, position: &Position, line: &[u8]) {
        self.lines.push((position.clone(), Line::read(&String::from_utf8_lossy(line))));
    }
}

impl Plain {
    /// Returns the log file to continue with after a rotation. The new file is returned only once it is
    /// nonempty, because until then the logger may still write to the `current` one.
    fn successor(&mut self, current: &File) -> io::Result<Option<File>> {
        let metadata = match fs::metadata(&self.path) {
            Ok(metadata) => metadata,
            // The file is briefly missing during log rotation.
            Err(error) if error.kind() == io::ErrorKind::NotFound && self.missing < MAX_MISSING => {
                self.missing += 1;
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        self.missing = 0;
        let follows = metadata.len() > 0 && inode_of(&metadata) != inode_of(&current.metadata()?);
        follows.then(|| File::open(&self.path)).transpose()
    }
}

/// Searches a log file from offset `from`, and returns the offset of the most recent boot's first
/// line. The kernel starts its log with `linux_banner` (init/version-timestamp.c).
fn last_boot(mut file: &File, from: u64) -> Option<u64> {
    let mut offset = file.seek(SeekFrom::Start(from)).ok()?;
    let (mut reader, mut line, mut boot) = (BufReader::new(file), Vec::new(), None);
    while reader.by_ref().take(MAX_READ as u64).read_until(b'\n', &mut line).ok()? > 0 {
        let Line { text, from_kernel, .. } = Line::read(&String::from_utf8_lossy(&line));
        let before = text.split_once("Linux version ").map(|(before, _)| before.trim_end());
        if from_kernel
            && before
                .is_some_and(|one| one.is_empty() || one.ends_with(']') || one.ends_with("kernel:"))
        {
            boot = Some(offset);
        }
        offset += line.len() as u64;
        line.clear();
    }
    boot
}

fn inode_of(metadata: &Metadata) -> String {
    format!("file {}:{}", metadata.dev(), metadata.ino())
}

/// Returns a log file's identity: its inode, which changes on rotation, and a checksum of its first line
/// once it has one, which changes if the file is emptied in place.
fn log_of(file: &File) -> io::Result<String> {
    let mut head = [0; HEAD_BYTES];
    let count = file.read_at(&mut head, 0)?;
    let end = head[..count].iter().position(|byte| *byte == b'\n');
    let inode = inode_of(&file.metadata()?);
    Ok(match end.or((count == HEAD_BYTES).then_some(count)) {
        Some(end) => format!("{inode} {:08x}", crc32fast::hash(&head[..end])),
        None => inode,
    })
}

impl Position {
    /// Returns whether this is a position in `log`, which may have got its first line since.
    fn is_in(&self, log: &str) -> bool {
        log == self.log || log.rsplit_once(' ').is_some_and(|(inode, _)| inode == self.log)
    }
}

/// Finds the rotated file that `known` refers to, by searching the log's directory for its inode.
fn find_rotated(path: &Path, known: &Position) -> Option<File> {
    if !known.log.starts_with("file ") {
        return None;
    }
    let is_it = |metadata: &Metadata| {
        metadata.is_file()
            && known.log.starts_with(&inode_of(metadata))
            && metadata.len() >= known.next
    };
    let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
    let entries = fs::read_dir(directory.unwrap_or(Path::new("."))).ok();
    let entries = entries.into_iter().flatten().flatten();
    let found = entries.filter(|entry| entry.metadata().is_ok_and(|metadata| is_it(&metadata)));
    let mut files = found.filter_map(|entry| File::open(entry.path()).ok());
    let file = files.find(|file| log_of(file).is_ok_and(|log| known.is_in(&log)));
    if file.is_none() {
        let path = path.display();
        tracing::warn!(
            %path,
            "the kernel log was rotated while the agent was down and the old file is gone; its \
             last lines cannot be read"
        );
    }
    file
}

#[cfg(test)]
#[path = "reader_test.rs"]
mod tests;
