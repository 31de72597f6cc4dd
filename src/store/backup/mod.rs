//! Snapshots that the group saves by itself: their files, their schedule, and what came of them.
//!
//! | file | holds |
//! |---|---|
//! | `schedule` | which slot a time belongs to, and how long to wait after a failure |
//! | `name` | [`BackupName`]: the names of the files, which tell time, replica and cluster |
//! | `directory` | [`BackupDirectory`]: writes, checks, finds and removes files |
//! | `partial_file` | [`PartialFile`]: a file that gets its name once it is whole |
//! | `source` | [`SnapshotSource`]: where the bytes come from |
//! | `command` | runs the configured program with a finished file |
//! | `outcomes` | [`Outcomes`]: what came of it, for whoever asks this replica |
//! | `error` | [`BackupError`], with what to do about it |
//!
//! The control loop that puts it to work is `controllers::backup`.

mod command;
mod directory;
mod error;
mod name;
mod outcomes;
mod partial_file;
mod schedule;
mod source;
#[cfg(any(test, feature = "testing"))]
#[allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]
pub mod testing;

#[doc(hidden)]
pub use self::{
    command::{find_program, run_command},
    directory::BackupDirectory,
    error::BackupError,
    name::{BackupName, Owner},
    outcomes::Outcomes,
    partial_file::{FileError, PartialFile},
    schedule::{pause_after, slot_ms},
    source::{Chunks, SnapshotSource},
};
