//! Maps the errors of snapshot files to exit codes.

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
