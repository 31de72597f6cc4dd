//! The data directory of a replica.
//!
//! | entry | content |
//! |---|---|
//! | `lock` | locked while a process has the directory open |
//! | `identity` | the store, cluster and replica IDs ([`Identity`]) |
//! | `log/` | the sled database |
//! | `mark` | the checkpoint of acknowledged log writes |
//! | `first-build` | the build with which the replica joined its group |
//! | `level-hold` | whether an operator has pinned the group's feature level |
//! | `diverged`, `superseded` | if present, why the replica must not serve |
//! | `snapshots/` | snapshot files |

mod files;
mod identity;
mod lock;
mod private;
mod watched_files;

#[cfg(test)]
mod directory_test;
#[cfg(test)]
mod identity_fuzz_test;

pub(crate) use files::{create_directory, replace_file, sync_directory};
pub(crate) use identity::{Expected, IdentityFile, read_identity};
pub(crate) use lock::DirectoryLock;
pub(crate) use private::{
    FILE_MODE, LOST_AND_FOUND, create_directories, create_file, keep_private,
};
pub(crate) use watched_files::WatchedFiles;
