use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

/// What could not be done with a file.
#[derive(Debug, thiserror::Error)]
#[error("cannot {what} {}: {source}", path.display())]
pub struct FileError {
    what: &'static str,
    path: PathBuf,
    /// What the system said.
    pub source: io::Error,
}

impl FileError {
    pub(crate) fn of(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self { what, path: path.to_owned(), source }
    }
}

/// A file while it is not whole, beside its final place; removed unless it is renamed. All of it blocks.
pub struct PartialFile {
    path: PathBuf,
    file: File,
    renamed: bool,
}

impl PartialFile {
    /// A new file, with those of the permissions `mode` that the process gives away.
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

    /// Takes the place of whatever `target` holds: after a crash at any point it is the old or the new.
    pub fn rename(mut self, target: &Path) -> Result<(), FileError> {
        fs::rename(&self.path, target).map_err(FileError::of("rename a file to", target))?;
        self.renamed = true;
        sync_name(target)
    }

    /// The same where nothing may be replaced, not even what has come in the meantime: that is `AlreadyExists`.
    pub fn link(self, target: &Path) -> Result<(), FileError> {
        match fs::hard_link(&self.path, target) {
            // The temporary name goes with this value.
            Ok(()) => sync_name(target),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(FileError::of("give a file the name", target)(error))
            }
            // Not every file system has links.
            Err(_) => self.rename(target),
        }
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if !self.renamed {
            // What went wrong before is what should be told.
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn sync_name(target: &Path) -> Result<(), FileError> {
    let parent = target.parent().filter(|parent| !parent.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new("."));
    File::open(parent).and_then(|file| file.sync_all()).map_err(FileError::of("sync", parent))
}
