use std::{io, path::PathBuf, time::Duration};

use navarch_cluster::ExportError;

use super::partial_file::FileError;
use crate::SnapshotFileError;

/// The reason a backup failed. Messages suggest a fix where one is known.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// A file system operation in the backup directory failed.
    #[error("{0}{remedy}", remedy = remedy(&.0.source))]
    File(#[from] FileError),
    /// The replica could not export a snapshot.
    #[error("cannot export a snapshot: {0}")]
    Export(#[from] ExportError),
    /// The snapshot stream failed before its end.
    #[error("cannot read the snapshot while saving it: {0}; the backup will be retried")]
    CutOff(#[source] io::Error),
    /// The written file failed verification.
    #[error(
        "the new backup failed verification and was discarded: {0}; older backups are unchanged; \
         check the disk"
    )]
    Damaged(#[source] SnapshotFileError),
    /// Writing the backup timed out.
    #[error(
        "saving to {} did not finish within {limit:?}; check that the disk is responding \
         (server.backup.directory)",
        directory.display()
    )]
    Late {
        /// The backup directory.
        directory: PathBuf,
        /// The timeout that expired.
        limit: Duration,
    },
    /// The leader session closed or the replica is stopping.
    #[error("backup aborted because this replica is no longer the leader")]
    Ended,
    /// The writer thread could not be started or exited early.
    #[error("the backup writer thread failed: {0}")]
    Thread(#[source] io::Error),
    /// The file was saved, but the backup command failed.
    #[error(
        "{} was saved, but server.backup.command failed and will be retried: {program} {what}",
        path.display()
    )]
    Command {
        /// The path of the saved backup.
        path: PathBuf,
        /// The command's executable.
        program: String,
        /// The command's exit status and output.
        what: String,
    },
}

/// Returns a suggested fix for a file system error, prefixed with `; `.
fn remedy(error: &io::Error) -> &'static str {
    use io::ErrorKind as Kind;
    match error.kind() {
        Kind::NotFound => "; create the directory or mount its disk (server.backup.directory)",
        Kind::PermissionDenied => {
            "; grant the replica's user write access, or specify another directory \
             (server.backup.directory)"
        }
        Kind::ReadOnlyFilesystem => {
            "; under systemd the directory must be in the unit's StateDirectory or ReadWritePaths"
        }
        Kind::StorageFull | Kind::QuotaExceeded => {
            "; free up disk space, or keep fewer files (server.backup.keep)"
        }
        Kind::NotADirectory => "; specify a directory (server.backup.directory)",
        _ => "; check the disk, or specify another directory (server.backup.directory)",
    }
}
