//! Versioned encoding of log entries and snapshots, and the state hash.

pub(crate) mod envelope;
mod item_reader;
pub(crate) mod record;
mod restore;
pub(crate) mod snapshot;
