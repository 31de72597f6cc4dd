//! Helpers for the tests of every crate in the workspace.

pub mod issuer;
mod ports;

pub use ports::free_port;

use std::{
    env,
    fs::OpenOptions,
    io::{self, Write as _},
    path::{Path, PathBuf},
    thread,
};

/// The environment variable that names a file to which [`skip`] appends.
const SKIP_LOG: &str = "NAVARCH_SKIP_LOG";

/// Returns the absolute form of a path that is relative to the root of the workspace.
pub fn workspace_path(relative: impl AsRef<Path>) -> PathBuf {
    let mut root = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    root.pop();
    root.pop();
    root.join(relative)
}

/// Returns a folder for temporary files, in memory if there is room. On a shared disk, the writes of
/// other processes can delay the syncs of all replicas beyond the leader's lease.
pub fn quiet_temp_dir() -> PathBuf {
    const MEMORY: &str = "/dev/shm";
    let has_room = rustix::fs::statvfs(MEMORY).is_ok_and(|fs| fs.f_bavail * fs.f_frsize >= 1 << 30);
    if has_room { MEMORY.into() } else { env::temp_dir() }
}

/// Reports that the current test cannot run its check on this machine.
///
/// The message is appended to the file named by `NAVARCH_SKIP_LOG`, because nextest hides the
/// output of passing tests. If that variable is unset, the message goes to standard error,
/// bypassing the output capture of `cargo test`.
///
/// # Panics
///
/// Panics if the message cannot be written, so that no skip goes unnoticed.
#[allow(clippy::expect_used, reason = "a test fails by panicking")]
pub fn skip(reason: &str) {
    let test = thread::current().name().unwrap_or("unnamed test").to_owned();
    let line = format!("SKIPPED: {test}: {}\n", reason.trim().replace('\n', " "));
    let written = match env::var_os(SKIP_LOG) {
        Some(path) => OpenOptions::new()
            .create(true)
            .append(true)
            .open(path)
            .and_then(|mut file| file.write_all(line.as_bytes())),
        None => io::stderr().write_all(line.as_bytes()),
    };
    written.expect("cannot report a skipped test");
}
