use std::{
    fs::{self, File, Metadata},
    io::{self, IsTerminal as _},
    os::{
        fd::AsFd as _,
        unix::fs::{FileTypeExt as _, MetadataExt as _},
    },
    path::{Path, PathBuf},
};

use super::file::STANDARD_STREAM;
use crate::failure::Failure;

/// Where `snapshot save` writes.
pub(super) enum Destination {
    /// A regular file, which is created or replaced. The path is not a symbolic link.
    File(PathBuf),
    /// A pipe or a device.
    Stream(File),
    /// Standard output, which therefore gets no message.
    Stdout(File),
}

impl Destination {
    /// Finds out what `path` names. For a named pipe, this blocks until the pipe has a reader.
    pub(super) fn open(path: &Path, may_overwrite: bool) -> Result<Self, Failure> {
        let failed = |error| cannot_write(path, &error);
        let stdout = File::from(io::stdout().as_fd().try_clone_to_owned().map_err(failed)?);
        if path == STANDARD_STREAM {
            return refuse_terminal(stdout, path).map(Self::Stdout);
        }
        let found = match fs::metadata(path) {
            Ok(found) => found,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Self::File(follow_links(path)));
            }
            Err(error) => return Err(failed(error)),
        };
        if stdout.metadata().is_ok_and(|stdout| is_same_file(&stdout, &found)) {
            return refuse_terminal(stdout, path).map(Self::Stdout);
        }
        if !may_overwrite && (found.is_file() || found.file_type().is_block_device()) {
            return Err(exists(path));
        }
        if found.is_file() {
            return Ok(Self::File(follow_links(path)));
        }
        let stream = File::options().write(true).open(path).map_err(failed)?;
        refuse_terminal(stream, path).map(Self::Stream)
    }
}

/// Returns the path that symbolic links lead to, even if no file is there. They must not loop.
fn follow_links(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    while let Ok(target) = fs::read_link(&path) {
        path = path.parent().unwrap_or(Path::new("")).join(target);
    }
    path
}

fn is_same_file(first: &Metadata, second: &Metadata) -> bool {
    first.dev() == second.dev() && first.ino() == second.ino()
}

fn refuse_terminal(stream: File, path: &Path) -> Result<File, Failure> {
    if !stream.is_terminal() {
        return Ok(stream);
    }
    let message = format!("{} is a terminal, and a snapshot is binary", path.display());
    Err(Failure::usage(message).help(
        "redirect the output, or name a file; run `docker exec` or `kubectl exec` without -t",
    ))
}

pub(super) fn exists(path: &Path) -> Failure {
    let message = format!("{} already exists; nothing was saved", path.display());
    Failure::refused(message).help("choose another name, or overwrite the file with --force")
}

pub(super) fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::refused(format!("cannot write the snapshot to {}: {error}", path.display()))
}
