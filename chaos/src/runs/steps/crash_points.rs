use std::{collections::BTreeSet, fs, io, path::PathBuf};

use crate::error::ChaosError;

/// The directory that controls crash injection. Replicas record there which crash points (hooks
/// between controller steps) they reach, and the harness marks those at which they must crash.
pub(super) struct CrashPoints {
    folder: PathBuf,
}

impl CrashPoints {
    /// Creates the directory whose files determine at which controller steps a replica crashes.
    pub(super) fn new(folder: PathBuf) -> Result<Self, ChaosError> {
        fs::create_dir_all(&folder)
            .map_err(ChaosError::system("create the directory for crash injection points"))?;
        Ok(Self { folder })
    }

    /// Returns the environment variable that enables crash points in a replica.
    pub(super) fn environment(&self) -> (String, String) {
        ("NAVARCH_CRASH_POINTS".to_owned(), self.folder.display().to_string())
    }

    /// Returns all crash points that any replica has reached.
    pub(super) fn seen(&self) -> Result<BTreeSet<String>, ChaosError> {
        let failed = ChaosError::system("list the crash injection points");
        let listed = fs::read_dir(&self.folder).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let names = listed.map_err(failed)?;
        let seen = |entry: &fs::DirEntry| {
            entry.file_name().to_str()?.strip_suffix(".seen").map(ToOwned::to_owned)
        };
        Ok(names.iter().filter_map(seen).collect())
    }

    /// Makes the next replica that reaches `point` crash there.
    pub(super) fn arm(&self, point: &str) -> Result<(), ChaosError> {
        fs::write(self.armed(point), "").map_err(ChaosError::system(format!("arm {point}")))
    }

    /// Returns whether a crash is requested at `point` and no replica has triggered it yet.
    pub(super) fn is_armed(&self, point: &str) -> bool {
        self.armed(point).exists()
    }

    /// Cancels the crash requested at `point`, and returns whether it was still pending.
    pub(super) fn disarm(&self, point: &str) -> Result<bool, ChaosError> {
        match fs::remove_file(self.armed(point)) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(ChaosError::system(format!("disarm {point}"))(error)),
        }
    }

    fn armed(&self, point: &str) -> PathBuf {
        self.folder.join(format!("{point}.armed"))
    }
}
