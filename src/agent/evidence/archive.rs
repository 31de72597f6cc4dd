use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, Read as _, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use digest_io::IoWrapper;
use navarch_proto::api::EvidenceRequest;
use sha2::{Digest as _, Sha256};

/// The limits of one archive's contents.
pub(super) const MAX_BYTES: u64 = 128 << 20;
const MAX_FILES: usize = 100;
/// The limits of the directory. The oldest archives are deleted first.
const MAX_DIRECTORY_BYTES: u64 = 512 << 20;
pub(super) const MAX_ARCHIVES: usize = 20;
const BLOCK: usize = 512;

/// The tar file of one incident, which only the agent's user can read. Its methods block.
#[derive(Clone, Debug)]
pub(super) struct Archive {
    directory: PathBuf,
    name: String,
    unix_seconds: u64,
}

impl Archive {
    pub(super) fn new(state_dir: &Path, node: &str, request: &EvidenceRequest) -> io::Result<Self> {
        let unix_seconds = request.requested_ms / 1_000;
        let name = format!("inc-{}-{}-{unix_seconds}", request.incident_number, portable(node));
        Ok(Self { directory: std::path::absolute(state_dir)?.join("evidence"), name, unix_seconds })
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.join(format!("{}.tar", self.name))
    }

    /// Returns the directory whose files become the archive.
    pub(super) fn work_dir(&self) -> PathBuf {
        self.directory.join(&self.name)
    }

    /// Makes room, and writes the first files. Returns `false` if an earlier process has done that.
    pub(super) fn begin(&self, files: &[(&str, Vec<String>)]) -> io::Result<bool> {
        if self.path().exists() || self.work_dir().exists() {
            return Ok(false);
        }
        DirBuilder::new().recursive(true).mode(0o700).create(self.work_dir())?;
        self.make_room()?;
        for (name, lines) in files {
            let mut file = create(&self.work_dir().join(name))?;
            file.write_all((lines.join("\n") + "\n").as_bytes())?;
            file.sync_all()?;
        }
        Ok(true)
    }

    /// Deletes the oldest archives, and what interrupted collections have left.
    fn make_room(&self) -> io::Result<()> {
        let mut archives = Vec::new();
        for entry in fs::read_dir(&self.directory)?.flatten() {
            let (path, metadata) = (entry.path(), entry.metadata()?);
            if !metadata.is_dir() {
                archives.push((metadata.modified()?, path, metadata.len()));
            } else if path != self.work_dir() {
                let _ = fs::remove_dir_all(path);
            }
        }
        archives.sort();
        // The new contents exist twice while they are packed.
        let mut total = 2 * MAX_BYTES;
        for (newer, (_, path, bytes)) in archives.into_iter().rev().enumerate() {
            total = total.saturating_add(bytes);
            if total > MAX_DIRECTORY_BYTES || newer + 1 >= MAX_ARCHIVES {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    /// Packs the files, unless an earlier process has done that, and returns the archive's SHA-256.
    pub(super) fn finish(&self) -> io::Result<String> {
        let partial = self.path().with_extension("partial");
        let packed = match self.path().exists() {
            true => Ok(()),
            false => self.pack(&partial).and_then(|()| fs::rename(&partial, self.path())),
        };
        let _ = (fs::remove_file(partial), fs::remove_dir_all(self.work_dir()));
        packed?;
        File::open(&self.directory)?.sync_all()?;
        let mut hasher = IoWrapper(Sha256::new());
        io::copy(&mut File::open(self.path())?, &mut hasher)?;
        Ok(hex::encode(hasher.0.finalize()))
    }

    fn pack(&self, target: &Path) -> io::Result<()> {
        let entries = fs::read_dir(self.work_dir())?.flatten();
        let regular = entries.filter_map(|entry| {
            Some((entry.metadata().ok().filter(fs::Metadata::is_file)?.len(), entry.file_name()))
        });
        // The smallest files come first, so that only the largest are cut at the limit.
        let mut files: Vec<_> = regular.collect();
        files.sort();
        let (mut archive, mut room) = (create(target)?, MAX_BYTES);
        for (bytes, name) in files.into_iter().take(MAX_FILES) {
            let (file, bytes) = (File::open(self.work_dir().join(&name))?, bytes.min(room));
            room -= bytes;
            archive.write_all(&self.header(&portable(&name.to_string_lossy()), bytes))?;
            // A collector that could not be killed may still change the file's length.
            let padded = file.take(bytes).chain(io::repeat(0));
            io::copy(&mut padded.take(bytes.next_multiple_of(BLOCK as u64)), &mut archive)?;
        }
        archive.write_all(&[0; 2 * BLOCK])?;
        archive.sync_all()
    }

    /// Returns the header of a regular file. Source: POSIX, pax, "ustar Interchange Format".
    fn header(&self, name: &str, bytes: u64) -> [u8; BLOCK] {
        const CHECKSUM: usize = 148;
        let (size, time) = (format!("{bytes:011o}"), format!("{:011o}", self.unix_seconds));
        let mut header = [0; BLOCK];
        for (offset, text) in [
            (0, name),
            (100, "0000600"),
            (108, "0000000"),
            (116, "0000000"),
            (124, size.as_str()),
            (136, time.as_str()),
            (CHECKSUM, "        "),
            (156, "0"),
            (257, "ustar"),
            (263, "00"),
        ] {
            header[offset..offset + text.len()].copy_from_slice(text.as_bytes());
        }
        let sum: u32 = header.iter().copied().map(u32::from).sum();
        header[CHECKSUM..CHECKSUM + 7].copy_from_slice(format!("{sum:06o}\0").as_bytes());
        header
    }
}

fn create(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Returns a name that is safe in a path, a URL and a tar header.
fn portable(name: &str) -> String {
    let safe =
        |one: char| if one.is_ascii_alphanumeric() || ".-".contains(one) { one } else { '_' };
    name.chars().map(safe).take(99).collect()
}
