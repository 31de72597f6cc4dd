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
//! | `controller` | [`Backups`]: the leader's loop that takes the backups |

mod command;
mod controller;
mod directory;
mod error;
mod name;
mod outcomes;
mod partial_file;
mod schedule;
mod source;
#[cfg(test)]
mod testing;

#[doc(hidden)]
pub use self::{
    command::find_program,
    controller::{BackupParts, Backups},
    directory::BackupDirectory,
    error::BackupError,
    name::{BackupName, Owner},
    outcomes::Outcomes,
    partial_file::{FileError, PartialFile},
    source::{Chunks, SnapshotSource},
};
