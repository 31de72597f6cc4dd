use std::{io, path::PathBuf, time::Duration};

use navarch_cluster::ExportError;

use super::partial_file::FileError;
use crate::SavedError;

/// Why there is no backup, and what to do about it.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Something in the directory.
    #[error("{0}{remedy}", remedy = remedy(&.0.source))]
    File(#[from] FileError),
    /// Nothing to save was to be had.
    #[error("no snapshot to save: {0}")]
    Export(#[from] ExportError),
    /// The snapshot broke off.
    #[error("the snapshot cannot be read while it is saved: {0}; it is tried again")]
    CutOff(#[source] io::Error),
    /// What was written is not what lies there.
    #[error(
        "what was just written does not read back, so it is not kept: {0}; older backups are as they were, check the disk"
    )]
    Damaged(#[source] SavedError),
    /// The disk does not answer.
    #[error(
        "nothing came of saving to {} within {limit:?}: see whether its disk answers (server.backup.directory)",
        directory.display()
    )]
    Late {
        /// Where it should go.
        directory: PathBuf,
        /// How long was waited.
        limit: Duration,
    },
    /// The leader's session ended meanwhile, or the replica stops.
    #[error("given up, because another replica leads")]
    Ended,
    /// The thread that writes cannot be had, or has ended early.
    #[error("no thread saves it: {0}")]
    Thread(#[source] io::Error),
    /// The file is there, but the command could not do its part.
    #[error(
        "{} is saved, but server.backup.command failed: {program} {what}; it is run again",
        path.display()
    )]
    Command {
        /// The file.
        path: PathBuf,
        /// The program.
        program: String,
        /// How it ended, and what it said.
        what: String,
    },
}

/// What helps against a fault of the file system; it begins with `; `.
fn remedy(error: &io::Error) -> &'static str {
    use io::ErrorKind as Kind;
    match error.kind() {
        Kind::NotFound => "; make the directory or mount its disk (server.backup.directory)",
        Kind::PermissionDenied => {
            "; let the replica's user write there, or name another directory (server.backup.directory)"
        }
        Kind::ReadOnlyFilesystem => {
            "; under systemd the directory must be in the unit's StateDirectory or ReadWritePaths"
        }
        Kind::StorageFull | Kind::QuotaExceeded => {
            "; make room there, or keep fewer files (server.backup.keep)"
        }
        Kind::NotADirectory => "; name a directory (server.backup.directory)",
        _ => "; check the disk, or name another directory (server.backup.directory)",
    }
}
