//! Snapshot files, which are fully verified before use.
//!
//! | module | purpose |
//! |---|---|
//! | `header` | the file header: log position, format version and body hash |
//! | `file` | [`SnapshotFile`]: a verified file to install or send |
//! | `build` | writes a state snapshot to a file |
//! | `receive` | receives a snapshot from the leader |
//! | `store` | [`SnapshotStore`]: tracks the newest snapshot and deletes old ones |
//!
//! A file is written under a temporary name, synced and renamed, and then its directory is synced.
//! A file with a final name is therefore complete. The hash detects bit rot.

mod build;
mod file;
mod header;
mod receive;
mod store;

#[cfg(test)]
mod header_fuzz_test;
#[cfg(test)]
mod snapshot_test;

pub(crate) use build::write_snapshot;
pub(crate) use file::{SnapshotFile, begins_as_snapshot};
pub(crate) use store::{SnapshotStore, list_snapshots};
