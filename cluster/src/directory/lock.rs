use std::{
    fs::{File, OpenOptions, TryLockError},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use super::private::FILE_MODE;
use crate::error::StoreError;

/// An exclusive lock on a data directory. The operating system releases it when the process exits.
#[derive(Debug)]
pub(crate) struct DirectoryLock {
    _file: File,
}

impl DirectoryLock {
    pub(crate) fn acquire(directory: &Path) -> Result<Self, StoreError> {
        let path = directory.join("lock");
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(FILE_MODE)
            .open(&path)
            .map_err(StoreError::io("open", &path))?;
        Self::lock(file, directory)
    }

    /// Like [`Self::acquire`], but needs no write access and creates no file. Returns `None` if the
    /// directory has no lock file, so that no process has it open.
    pub(crate) fn acquire_read_only(directory: &Path) -> Result<Option<Self>, StoreError> {
        let path = directory.join("lock");
        match File::open(&path) {
            Ok(file) => Self::lock(file, directory).map(Some),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StoreError::io("open", path)(error)),
        }
    }

    fn lock(file: File, directory: &Path) -> Result<Self, StoreError> {
        match file.try_lock() {
            Ok(()) => Ok(Self { _file: file }),
            Err(TryLockError::WouldBlock) => {
                Err(StoreError::InUse { directory: directory.to_owned() })
            }
            Err(TryLockError::Error(error)) => {
                Err(StoreError::io("lock", directory.join("lock"))(error))
            }
        }
    }
}
