//! Commands for the replica group: its files, members, feature level and snapshots.

pub(crate) mod backup;
pub(crate) mod chart_secrets;
pub(crate) mod init;
pub(crate) mod level;
pub(crate) mod replica;
mod rows;
pub(crate) mod snapshot;
pub(crate) mod tls;
