//! Detects files that are deleted or replaced while they are open. Writes to them still succeed.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// Paths, with the inode that each had at first.
#[derive(Debug)]
pub(crate) struct WatchedFiles(Vec<(PathBuf, u64)>);

impl WatchedFiles {
    /// Watches those of `paths` that exist.
    pub(crate) fn new(paths: impl IntoIterator<Item = PathBuf>) -> Self {
        let with_inode = |path: PathBuf| inode(&path).ok().map(|inode| (path, inode));
        Self(paths.into_iter().filter_map(with_inode).collect())
    }

    /// Returns false if a file is known to be missing or replaced.
    pub(crate) fn are_in_place(&self) -> bool {
        self.0.iter().all(|(path, expected)| match inode(path) {
            Ok(found) => found == *expected,
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        })
    }
}

fn inode(path: &Path) -> io::Result<u64> {
    fs::metadata(path).map(|metadata| metadata.ino())
}
