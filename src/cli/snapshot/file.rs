//! Helpers for snapshot files: running blocking I/O, and mapping file errors to exit codes.

use navarch_store::SnapshotFileError;

use crate::failure::{Failure, FailureKind};

/// Converts a snapshot file error. The exit code is 3 if the file is missing, 2 if it is not a
/// snapshot, and 1 otherwise.
pub(super) fn unusable(error: &SnapshotFileError) -> Failure {
    use navarch_cluster::SavedSnapshotError as File;
    let kind = match error {
        SnapshotFileError::File(File::Read { source, .. })
            if source.kind() == std::io::ErrorKind::NotFound =>
        {
            FailureKind::NotFound
        }
        SnapshotFileError::File(File::Foreign { .. }) => FailureKind::Usage,
        SnapshotFileError::File(File::Read { .. } | File::Damaged { .. } | File::Newer { .. })
        | SnapshotFileError::State(_)
        | SnapshotFileError::Refused(_) => FailureKind::Refused,
    };
    Failure::new(kind, error.to_string())
}

/// Runs `work` on the blocking thread pool, because processing a large file can take a long time.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(Failure::refused(format!("a background task failed: {error}"))))
}
