use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    ops::Range,
    path::{Path, PathBuf},
};

use prost::Message as _;

use super::record::Record;

/// Magic bytes at the start of each record. They let the reader find the next intact record after
/// corruption.
const MARK: [u8; 4] = *b"\xf7NVQ";
/// Size in bytes of a record header: magic bytes, length and checksum.
const HEAD: usize = 12;
/// Maximum record size in bytes. A record that lists a batch's event IDs is far smaller.
const MAX_RECORD: usize = 4 << 20;
/// Maximum plausible size of a record torn by a power failure. A longer unreadable tail is treated
/// as corruption.
const MAX_TORN: usize = 64 << 10;

/// The outbox's append-only file. Each record is `mark, length, CRC-32, message`, with
/// little-endian integers.
#[derive(Debug)]
pub(super) struct QueueFile {
    path: PathBuf,
    file: File,
    /// Length in bytes of the part of the file that is known to be valid.
    length: u64,
}

/// The records and problems found when the queue file was opened.
#[derive(Debug, Default, PartialEq)]
pub(super) struct ScanResult {
    pub(super) records: Vec<Record>,
    /// Size in bytes of an incomplete last record, which has been truncated.
    pub(super) torn: usize,
    /// If the file is corrupt, the path of a backup copy and the unreadable byte ranges.
    pub(super) damaged: Option<(PathBuf, Vec<Range<usize>>)>,
}

impl QueueFile {
    /// Opens or creates the queue file. A corrupt file is copied to a name that includes `stamp`.
    pub(super) fn open(path: &Path, stamp: u64) -> io::Result<(Self, ScanResult)> {
        let mut file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let (records, damage, end) = scan(&bytes);
        let damaged = match damage.is_empty() {
            true => None,
            false => {
                let aside = path.with_extension(format!("damaged-{stamp}"));
                let mut copy = File::create(&aside)?;
                copy.write_all(&bytes)?;
                copy.sync_all()?;
                Some((aside, damage))
            }
        };
        let torn = bytes.len() - end;
        file.set_len(end as u64)?;
        file.seek(SeekFrom::End(0))?;
        let queue = Self { path: path.to_owned(), file, length: end as u64 };
        Ok((queue, ScanResult { records, torn, damaged }))
    }

    pub(super) fn length(&self) -> u64 {
        self.length
    }

    /// Appends records, and syncs them to disk if `sync` is set. On failure, tries to truncate the
    /// partial write.
    pub(super) fn append(&mut self, records: &[Record], sync: bool) -> io::Result<()> {
        let bytes = encode(records);
        let written = self.file.write_all(&bytes).and_then(|()| match sync {
            true => self.file.sync_data(),
            false => Ok(()),
        });
        match written {
            Ok(()) => self.length += bytes.len() as u64,
            Err(_) => {
                // If truncation fails too, the caller rewrites the file before appending again.
                let _ = self.file.set_len(self.length);
                let _ = self.file.seek(SeekFrom::Start(self.length));
            }
        }
        written
    }

    /// Redirects writes to another file, to simulate a failing disk.
    #[cfg(test)]
    pub(super) fn divert(&mut self, file: File) {
        self.file = file;
    }

    /// Atomically replaces the queue file, so that a crash leaves either the old or the new
    /// version.
    pub(super) fn rewrite(&mut self, records: &[Record]) -> io::Result<()> {
        let bytes = encode(records);
        let new = self.path.with_extension("new");
        let mut file = File::create(&new)?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        fs::rename(&new, &self.path)?;
        self.file = file;
        self.length = bytes.len() as u64;
        match self.path.parent() {
            Some(directory) => File::open(directory)?.sync_all(),
            None => Ok(()),
        }
    }
}

fn encode(records: &[Record]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for record in records {
        let message = record.encode_to_vec();
        bytes.extend_from_slice(&MARK);
        // The outbox's size limits keep every record far below 4 GiB.
        bytes.extend_from_slice(&u32::try_from(message.len()).unwrap_or(u32::MAX).to_le_bytes());
        bytes.extend_from_slice(&crc32fast::hash(&message).to_le_bytes());
        bytes.extend_from_slice(&message);
    }
    bytes
}

/// Returns the intact records, the unreadable byte ranges between them, and the end offset of the
/// last intact record. Trailing bytes count as a torn write or, if they are too long for that, as
/// corruption.
fn scan(bytes: &[u8]) -> (Vec<Record>, Vec<Range<usize>>, usize) {
    let (mut records, mut damage) = (Vec::new(), Vec::new());
    let (mut at, mut end) = (0, 0);
    while at < bytes.len() {
        match record_at(&bytes[at..]) {
            Some((record, length)) => {
                if at > end {
                    damage.push(end..at);
                }
                records.push(record);
                at += length;
                end = at;
            }
            None => {
                let next = bytes[at + 1..].windows(MARK.len()).position(|four| four == MARK);
                at = next.map_or(bytes.len(), |offset| at + 1 + offset);
            }
        }
    }
    if bytes.len() - end > MAX_TORN {
        damage.push(end..bytes.len());
    }
    (records, damage, end)
}

fn record_at(bytes: &[u8]) -> Option<(Record, usize)> {
    let (head, rest) = bytes.split_at_checked(HEAD)?;
    let number = |range: Range<usize>| Some(u32::from_le_bytes(head.get(range)?.try_into().ok()?));
    if !head.starts_with(&MARK) {
        return None;
    }
    let (length, checksum) = (usize::try_from(number(4..8)?).ok()?, number(8..12)?);
    let message = rest.get(..length).filter(|_| length <= MAX_RECORD)?;
    if crc32fast::hash(message) != checksum {
        return None;
    }
    Some((Record::decode(message).ok()?, HEAD + length))
}

#[cfg(test)]
mod tests {
    use navarch_fuzz::Target;
    use navarch_proto::api::HealthEvent;

    use super::*;
    use crate::outbox::record::{Position, Sealed};

    fn record(id: &str) -> Record {
        Record::of(HealthEvent { event_id: id.to_owned(), ..HealthEvent::default() })
    }

    fn file(directory: &tempfile::TempDir) -> PathBuf {
        directory.path().join("events.queue")
    }

    #[test]
    fn partially_written_last_record_is_removed_when_the_event_queue_file_is_opened() {
        let directory = tempfile::tempdir().unwrap();
        let path = file(&directory);
        let (mut queue, found) = QueueFile::open(&path, 1).unwrap();
        assert_eq!(found, ScanResult::default());
        queue.append(&[record("a"), record("b")], true).unwrap();
        let whole = queue.length();
        queue.append(&[record("c")], true).unwrap();
        let full = fs::read(&path).unwrap();
        for length in usize::try_from(whole).unwrap()..full.len() {
            fs::write(&path, &full[..length]).unwrap();
            let (mut queue, found) = QueueFile::open(&path, 1).unwrap();
            assert_eq!(found.records, [record("a"), record("b")], "{length}");
            assert_eq!((found.torn as u64, found.damaged), (length as u64 - whole, None));
            queue.append(&[record("d")], true).unwrap();
            let (_, found) = QueueFile::open(&path, 1).unwrap();
            assert_eq!(found.records, [record("a"), record("b"), record("d")]);
        }
    }

    #[test]
    fn corrupt_event_queue_record_is_skipped_and_the_queue_file_is_backed_up() {
        let directory = tempfile::tempdir().unwrap();
        let path = file(&directory);
        let (mut queue, _) = QueueFile::open(&path, 1).unwrap();
        queue.append(&[record("a")], true).unwrap();
        let first = usize::try_from(queue.length()).unwrap();
        queue.append(&[record("b"), record("c")], true).unwrap();
        let mut bytes = fs::read(&path).unwrap();
        bytes[first + HEAD + 2] ^= 0x40;
        fs::write(&path, &bytes).unwrap();
        let (_, found) = QueueFile::open(&path, 42).unwrap();
        assert_eq!(found.records, [record("a"), record("c")]);
        let (aside, ranges) = found.damaged.unwrap();
        assert_eq!(ranges.as_slice(), std::slice::from_ref(&(first..2 * first)));
        assert!(aside.to_string_lossy().ends_with("events.damaged-42"));
        assert_eq!(fs::read(aside).unwrap(), bytes);
    }

    #[test]
    fn rewriting_the_queue_file_replaces_its_records_and_allows_further_appends() {
        let directory = tempfile::tempdir().unwrap();
        let path = file(&directory);
        let (mut queue, _) = QueueFile::open(&path, 1).unwrap();
        queue.append(&[record("a"), record("b")], true).unwrap();
        queue.rewrite(&[record("b")]).unwrap();
        queue.append(&[record("c")], true).unwrap();
        assert_eq!(queue.length(), fs::metadata(&path).unwrap().len());
        assert_eq!(QueueFile::open(&path, 1).unwrap().1.records, [record("b"), record("c")]);
    }

    #[test]
    fn fuzz_queue_file_scan_recovers_valid_records_without_panic() {
        let removed = Record { removed: vec!["a".to_owned()], dropped: 3, ..Record::default() };
        let records = [record("a"), record("b"), removed];
        let target = Target::bytes("outbox").seed(encode(&records));
        target.seed(encode(&records[..1])).check(|bytes| {
            let (records, damage, end) = scan(bytes);
            assert!(end <= bytes.len());
            assert!(damage.iter().all(|range| range.start < range.end && range.end <= bytes.len()));
            // Re-encoding the recovered records must yield a file without corruption.
            let again = encode(&records);
            assert_eq!(scan(&again), (records, Vec::new(), again.len()));
        });
    }

    #[test]
    fn fuzz_queue_records_are_decoded_or_skipped() {
        let seed = Record {
            sealed: Some(Sealed { request_id: "r".to_owned(), count: 3 }),
            position: Some(Position::new("boot".to_owned(), 7)),
            ..record("a")
        };
        Target::message("outbox-record").seed(seed.encode_to_vec()).check(|message| {
            let length = u32::try_from(message.len()).unwrap().to_le_bytes();
            let checksum = crc32fast::hash(message).to_le_bytes();
            let bytes = [&MARK[..], &length, &checksum, message].concat();
            let (records, _, end) = scan(&bytes);
            assert_eq!(end == bytes.len(), records.len() == 1);
        });
    }
}
