use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

/// A failed file operation and the path it applied to.
#[derive(Debug, thiserror::Error)]
#[error("cannot {what} {}: {source}", path.display())]
pub struct FileError {
    what: &'static str,
    path: PathBuf,
    /// The operating system error.
    pub source: io::Error,
}

impl FileError {
    pub(crate) fn of(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self { what, path: path.to_owned(), source }
    }
}

/// A temporary file in the same directory as its target. The file is removed on drop unless it was
/// renamed. All methods perform blocking I/O.
pub struct PartialFile {
    path: PathBuf,
    file: File,
    renamed: bool,
}

impl PartialFile {
    /// Creates a new file with permissions `mode`, restricted by the process's umask.
    pub fn create(path: PathBuf, mode: u32) -> Result<Self, FileError> {
        let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&path);
        let file = file.map_err(FileError::of("create", &path))?;
        Ok(Self { path, file, renamed: false })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn write(&mut self, bytes: &[u8]) -> Result<(), FileError> {
        self.file.write_all(bytes).map_err(FileError::of("write", &self.path))
    }

    pub fn sync(&self) -> Result<(), FileError> {
        self.file.sync_all().map_err(FileError::of("sync", &self.path))
    }

    /// Atomically replaces `target`. After a crash, `target` has either its old or its new
    /// contents.
    pub fn rename(mut self, target: &Path) -> Result<(), FileError> {
        fs::rename(&self.path, target)
            .map_err(FileError::of("rename the temporary backup file to", target))?;
        self.renamed = true;
        sync_name(target)
    }

    /// Publishes the file as `target` without overwriting. Fails with `AlreadyExists` if `target`
    /// exists, even if it was created concurrently.
    pub fn link(self, target: &Path) -> Result<(), FileError> {
        match fs::hard_link(&self.path, target) {
            // The file's temporary path is unlinked when `self` is dropped.
            Ok(()) => sync_name(target),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(FileError::of("create the link", target)(error))
            }
            // Fall back to a rename, because some file systems do not support hard links.
            Err(_) => self.rename(target),
        }
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if !self.renamed {
            // A cleanup error is ignored so that it does not hide the original error.
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn sync_name(target: &Path) -> Result<(), FileError> {
    let parent = target.parent().filter(|parent| !parent.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new("."));
    File::open(parent).and_then(|file| file.sync_all()).map_err(FileError::of("sync", parent))
}
