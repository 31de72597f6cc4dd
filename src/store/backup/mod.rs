//! Scheduled backups: snapshot files, their schedule and the results of recent attempts.
//!
//! | file | contents |
//! |---|---|
//! | `schedule` | backup time slots and retry delays |
//! | `name` | [`BackupName`]: file names that encode time, replica and cluster |
//! | `directory` | [`BackupDirectory`]: writes, verifies, lists and prunes files |
//! | `partial_file` | [`PartialFile`]: a temporary file that is renamed when complete |
//! | `source` | [`SnapshotSource`]: supplies the snapshot bytes |
//! | `command` | runs the configured command on a finished file |
//! | `outcomes` | [`Outcomes`]: this replica's backup results, for status and metrics |
//! | `error` | [`BackupError`]: errors with suggested fixes |
//!
//! The controller that takes the backups is `controllers::backup`.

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
