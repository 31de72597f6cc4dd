//! Reads a snapshot from a file, a pipe or standard input.

use std::{
    fs::{self, File},
    io::{self, IsTerminal as _},
    os::{fd::AsRawFd as _, unix::fs::FileTypeExt as _},
    path::{Path, PathBuf},
};

use navarch_cluster::SavedSnapshot;
use navarch_fleet::FleetState;
use navarch_store::{SnapshotFileError, read_saved};
use rustix::fs::{MemfdFlags, memfd_create};

use crate::failure::{Failure, FailureKind};

/// The file name that stands for standard input or output.
pub(super) const STANDARD_STREAM: &str = "-";

/// A file in memory. A snapshot is read several times, which a pipe does not allow, and a container
/// may have no directory for a temporary file.
pub(super) struct MemoryFile(File);

impl MemoryFile {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self(memfd_create("snapshot", MemfdFlags::CLOEXEC)?.into()))
    }

    /// Returns a path that opens the file for as long as `self` exists.
    pub(super) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }
}

/// A verified snapshot.
pub(super) struct Input {
    pub(super) saved: SavedSnapshot,
    pub(super) fleet: FleetState,
    /// The copy of a stream, which `saved` reads.
    pub(super) copy: Option<MemoryFile>,
}

/// Reads and verifies the snapshot at `path`. This blocks.
pub(super) fn read(path: &Path) -> Result<Input, Failure> {
    let copy = copy_stream(path)
        .map_err(|error| Failure::refused(format!("cannot read {}: {error}", path.display())))?;
    let source = copy.as_ref().map_or_else(|| path.to_owned(), MemoryFile::path);
    let (saved, fleet) = read_as(&source, path)?;
    Ok(Input { saved, fleet, copy })
}

/// Reads and verifies the file `source`, which an error calls `name`. This blocks.
pub(super) fn read_as(source: &Path, name: &Path) -> Result<(SavedSnapshot, FleetState), Failure> {
    read_saved(source).map_err(|error| {
        let text = error.to_string().replace(&*source.to_string_lossy(), &name.to_string_lossy());
        Failure::new(kind(&error), text)
    })
}

/// Copies standard input or a pipe into memory. Returns `None` for any other file.
fn copy_stream(path: &Path) -> io::Result<Option<MemoryFile>> {
    let mut stream: Box<dyn io::Read> = if path == STANDARD_STREAM {
        if io::stdin().is_terminal() {
            return Err(io::Error::other("standard input is a terminal; redirect it from a file"));
        }
        Box::new(io::stdin())
    } else if fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo()) {
        Box::new(File::open(path)?)
    } else {
        return Ok(None);
    };
    let mut copy = MemoryFile::new()?;
    io::copy(&mut stream, &mut copy.0)?;
    Ok(Some(copy))
}

pub(super) fn unusable(error: &SnapshotFileError) -> Failure {
    Failure::new(kind(error), error.to_string())
}

/// The exit code is 3 if the file is missing, 2 if it is not a snapshot, and 1 otherwise.
fn kind(error: &SnapshotFileError) -> FailureKind {
    use navarch_cluster::SavedSnapshotError as File;
    match error {
        SnapshotFileError::File(File::Read { source, .. })
            if source.kind() == io::ErrorKind::NotFound =>
        {
            FailureKind::NotFound
        }
        SnapshotFileError::File(File::Foreign { .. }) => FailureKind::Usage,
        SnapshotFileError::File(File::Read { .. } | File::Damaged { .. } | File::Newer { .. })
        | SnapshotFileError::State(_)
        | SnapshotFileError::Refused(_) => FailureKind::Refused,
    }
}
