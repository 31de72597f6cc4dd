//! `navarch snapshot`: backup and restore.
//!
//! | file | purpose |
//! |---|---|
//! | `save` | downloads a snapshot from a running group |
//! | `from_directory` | writes a snapshot from a stopped replica's data directory |
//! | `inspect` | reads a snapshot file offline |
//! | `restore` | creates a single-replica group from a snapshot |
//! | `end_adoption` | ends the restored fleet's adopt mode |
//! | `summary` | summarizes a snapshot's contents |
//! | `file` | reads a snapshot from a file, a pipe or standard input |
//! | `destination` | where `save` writes |

mod destination;
mod end_adoption;
mod file;
mod from_directory;
mod inspect;
mod restore;
mod save;
mod summary;

use clap::Subcommand;

use self::{
    end_adoption::EndAdoptionArguments, inspect::InspectArguments, restore::RestoreArguments,
    save::SaveArguments,
};
use crate::{failure::Failure, invocation::Invocation};

/// `navarch snapshot ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Save a snapshot of the fleet from a running group, or from the data directory of a stopped
    /// replica
    Save(SaveArguments),
    /// Verify a snapshot file and show its contents, offline
    Inspect(InspectArguments),
    /// Create a new single-replica group from a snapshot, with launches and terminations paused
    /// (adopt mode)
    Restore(RestoreArguments),
    /// Resume launches, terminations and scaling after a restore, which ends adopt mode
    #[command(visible_alias = "resume")]
    EndAdoption(EndAdoptionArguments),
}

impl SnapshotCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::Save(arguments) => arguments.run(invocation).await,
            Self::Inspect(arguments) => arguments.run(invocation).await,
            Self::Restore(arguments) => arguments.run(invocation).await,
            Self::EndAdoption(arguments) => arguments.run(invocation).await,
        }
    }

    /// Returns whether the command ignores the context file, and so works even if that file is
    /// invalid.
    pub(crate) fn offline(&self) -> bool {
        match self {
            Self::Save(arguments) => arguments.is_offline(),
            Self::Inspect(_) | Self::Restore(_) => true,
            Self::EndAdoption(_) => false,
        }
    }
}
