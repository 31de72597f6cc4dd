//! Work on snapshot files: apart from other tasks, and with an exit code for a file that cannot be used.

use navarch_store::SavedError;

use crate::failure::{Failure, FailureKind};

/// A file that cannot be used: 3 where there is none, 2 where it never was a snapshot, else 1.
pub(super) fn unusable(error: &SavedError) -> Failure {
    use navarch_cluster::SavedSnapshotError as File;
    let kind = match error {
        SavedError::File(File::Read { source, .. })
            if source.kind() == std::io::ErrorKind::NotFound =>
        {
            FailureKind::NotFound
        }
        SavedError::File(File::Foreign { .. }) => FailureKind::Usage,
        SavedError::File(File::Read { .. } | File::Damaged { .. } | File::Newer { .. })
        | SavedError::State(_)
        | SavedError::Refused(_) => FailureKind::Refused,
    };
    Failure::new(kind, error.to_string())
}

/// Runs what blocks for as long as a large file takes.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(Failure::refused(format!("a task ended early: {error}"))))
}
