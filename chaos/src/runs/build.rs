use std::path::Path;

use navarch_host::FileLimit;
use sha2::{Digest, Sha256};
use tokio::process::Command;

use crate::record::RunRecord;

/// Number of hex digits kept from a binary's hash.
const DIGITS: usize = 12;
/// The limit for a binary, which may contain debug information.
pub(super) const BINARY_LIMIT: FileLimit =
    FileLimit::mib(2_048, "check that it is a navarch binary");

/// Identifies the build that a run tested.
#[derive(Clone, Debug, Default)]
pub(crate) struct Build {
    /// The output of the binary's `version` command on one line, or empty if there was none.
    pub version: String,
    /// A prefix of the binary's SHA-256 hash, or empty if the file cannot be read.
    pub program: String,
}

impl Build {
    /// Identifies the binary at `program` by running and hashing it.
    pub(crate) async fn of(program: &Path) -> Self {
        let output = Command::new(program).arg("version").output().await;
        let printed = output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned());
        let version = printed.unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
        Self { version, program: hash_of(program) }
    }

    /// Identifies the current executable, for runs that embed the control plane.
    pub(crate) fn own() -> Self {
        let version = format!("navarch {}", env!("CARGO_PKG_VERSION"));
        let program = std::env::current_exe().map(|path| hash_of(&path)).unwrap_or_default();
        Self { version, program }
    }

    /// Returns an otherwise empty run record that identifies this build.
    pub(crate) fn record(&self) -> RunRecord {
        let (build, program) = (self.version.clone(), self.program.clone());
        RunRecord { build, program, ..RunRecord::default() }
    }
}

fn hash_of(program: &Path) -> String {
    let bytes = BINARY_LIMIT.read(program).unwrap_or_default();
    if bytes.is_empty() {
        return String::new();
    }
    let hash = hex::encode(Sha256::digest(&bytes));
    hash.chars().take(DIGITS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_hash_is_a_prefix_of_the_sha256_of_the_executable() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert_eq!(hash_of(file.path()), "");
        std::fs::write(file.path(), "abc").unwrap();
        // The expected value is the first test vector in FIPS 180-4.
        assert_eq!(hash_of(file.path()), "ba7816bf8f01");
        assert_eq!(hash_of(Path::new("/nowhere/at/all")), "");
    }
}
