//! Restricts a replica's files to their owner, because the log may contain sensitive requests.

use std::{
    fs::{self, DirBuilder, File, OpenOptions, Permissions},
    io,
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _},
    path::Path,
};

use crate::error::StoreError;

/// The permissions of files in the data directory: read and write for the owner only.
pub(crate) const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
/// The directory that a new file system has. A data directory with nothing else is empty.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";

/// Creates or truncates a file. A new file is accessible only to its owner.
pub(crate) fn create_file(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create(true).truncate(true).mode(FILE_MODE).open(path)
}

/// Creates a directory and its missing parents with owner-only permissions.
pub(crate) fn create_directories(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(path)
}

/// Recursively restricts the files in `directory` to their owner. An earlier release or sled may
/// have created them with wider permissions.
pub(crate) fn keep_private(directory: &Path) -> Result<(), StoreError> {
    let failed = || StoreError::io("restrict the file permissions of", directory);
    for entry in fs::read_dir(directory).map_err(failed())? {
        let entry = entry.map_err(failed())?;
        let metadata = entry.metadata().map_err(failed())?;
        // On a mount point, that directory belongs to root.
        if metadata.is_dir() && entry.file_name() != LOST_AND_FOUND {
            keep_private(&entry.path())?;
        } else if metadata.is_file() && metadata.permissions().mode() & 0o077 != 0 {
            fs::set_permissions(entry.path(), Permissions::from_mode(FILE_MODE))
                .map_err(failed())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_files_are_accessible_only_to_their_owner() {
        let directory = tempfile::tempdir().unwrap();
        let inner = directory.path().join("log/deeper");
        create_directories(&inner).unwrap();
        create_file(&inner.join("new")).unwrap();
        fs::write(inner.join("old"), "").unwrap();
        fs::set_permissions(inner.join("old"), Permissions::from_mode(0o644)).unwrap();
        keep_private(directory.path()).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&inner), DIRECTORY_MODE);
        for name in ["new", "old"] {
            assert_eq!(mode(&inner.join(name)), FILE_MODE, "{name}");
        }
    }
}
