use std::{
    fs::{self, File},
    io::Write as _,
    path::Path,
};

use super::private::{create_directories, create_file};
use crate::error::StoreError;

/// Syncs `directory`, so that its entries survive a crash.
pub(crate) fn sync_directory(directory: &Path) -> Result<(), StoreError> {
    File::open(directory)
        .and_then(|file| file.sync_all())
        .map_err(StoreError::io("sync directory", directory))
}

/// Creates `directory` and its missing parents, and syncs the new entry to disk.
pub(crate) fn create_directory(directory: &Path) -> Result<(), StoreError> {
    if directory.is_dir() {
        return Ok(());
    }
    create_directories(directory).map_err(StoreError::io("create directory", directory))?;
    sync_directory(directory)?;
    match directory.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => sync_directory(parent),
        _ => Ok(()),
    }
}

/// Atomically replaces `path` with `contents`. After a crash, the file has either its old or its
/// new contents.
pub(crate) fn replace_file(path: &Path, contents: &[u8]) -> Result<(), StoreError> {
    let temporary = path.with_extension("new");
    let mut file = create_file(&temporary).map_err(StoreError::io("create", &temporary))?;
    file.write_all(contents)
        .and_then(|()| file.sync_all())
        .map_err(StoreError::io("write", &temporary))?;
    fs::rename(&temporary, path)
        .map_err(StoreError::io("rename a temporary file to its final path", path))?;
    match path.parent() {
        Some(parent) => sync_directory(parent),
        None => Ok(()),
    }
}
