//! Crash points: locations in the code at which a chaos test can kill the leader.
//!
//! Crash points are disabled unless `NAVARCH_CRASH_POINTS` names a directory. Reaching a crash
//! point creates the file `NAME.seen` there. If the file `NAME.armed` exists, the process deletes
//! that file and kills itself with SIGKILL. If the file `apply.panics` exists, applying a log entry
//! that contains its text panics. The file `REPLICA.panics` makes a background task of that replica
//! panic, and is deleted.

use std::{collections::BTreeSet, env, fs, path::PathBuf, sync::LazyLock};

use navarch_host::Mutex;
use rustix::process::{Signal, getpid, kill_process};

static FOLDER: LazyLock<Option<PathBuf>> =
    LazyLock::new(|| env::var_os("NAVARCH_CRASH_POINTS").map(PathBuf::from));
static SEEN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Returns whether crash points are enabled.
pub(super) fn is_enabled() -> bool {
    FOLDER.is_some()
}

/// Records that a crash point was reached, and kills the process if the point is armed. `name` is
/// called only when crash points are enabled.
pub(crate) fn pass(name: impl FnOnce() -> String) {
    let Some(folder) = &*FOLDER else { return };
    let name = name();
    if fs::remove_file(folder.join(format!("{name}.armed"))).is_ok() {
        tracing::warn!(
            point = name,
            "reached a crash point that a test enabled; killing this process"
        );
        // Sending SIGKILL to the current process cannot fail and does not return.
        let _ = kill_process(getpid(), Signal::KILL);
    }
    if SEEN.lock().insert(name.clone())
        && let Err(error) = fs::write(folder.join(format!("{name}.seen")), "")
    {
        tracing::warn!(%error, point = name, "cannot write the crash point's marker file");
    }
}

/// Panics if a test has marked the log entry `payload` as one that exposes a bug.
pub(crate) fn pass_entry(payload: &[u8]) {
    let Some(folder) = &*FOLDER else { return };
    let text =
        navarch_host::FileLimit::DEFAULT.read(folder.join("apply.panics")).unwrap_or_default();
    let is_marked = !text.is_empty() && payload.windows(text.len()).any(|part| part == text);
    assert!(!is_marked, "reached a crash point that a test enabled");
}

/// Panics if a test has asked for that in a background task of `replica`.
pub(super) fn pass_task(replica: &str) {
    let Some(folder) = &*FOLDER else { return };
    let is_armed = fs::remove_file(folder.join(format!("{replica}.panics"))).is_ok();
    assert!(!is_armed, "reached a crash point that a test enabled");
}
