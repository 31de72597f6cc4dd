//! Remembers which build a data directory had when it joined its group.

use std::path::Path;

use navarch_host::FileLimit;

use super::Build;
use crate::directory::replace_file;

/// Returns whether the directory has had only `build` since it joined its group, so that there is no
/// release to roll back to. A directory that has not joined a group records `build`.
pub(crate) fn is_first_build(directory: &Path, build: &Build, has_group: bool) -> bool {
    let path = directory.join("first-build");
    let text = format!("{} {}\n", build.version, build.highest_level);
    if has_group {
        return FileLimit::DEFAULT.read(&path).is_ok_and(|first| first == text.as_bytes());
    }
    // Without the file, a restart only delays the next feature level by a day.
    if let Err(error) = replace_file(&path, text.as_bytes()) {
        tracing::warn!(%error, "cannot record this replica's first build");
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_is_no_upgrade_but_another_build_is() {
        let directory = tempfile::tempdir().unwrap();
        let is_first = |highest_level, has_group| {
            let build = Build { highest_level, ..Build::default() };
            is_first_build(directory.path(), &build, has_group)
        };
        assert!(!is_first(4, true), "an earlier release wrote no file");
        assert!(is_first(3, false) && is_first(4, false), "there is no group to roll back");
        assert!(is_first(4, true));
        assert!(!is_first(5, true));
    }
}
