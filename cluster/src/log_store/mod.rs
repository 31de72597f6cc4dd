//! Raft log storage on disk or in memory, and its openraft adapter.
//!
//! | module | purpose |
//! |---|---|
//! | `storage` | the storage engine trait: [`LogStorage`] |
//! | `sled_log`, `sled_open`, `sled_reader`, `sled_engine` | the sled engine and its recovery checks |
//! | `record`, `scan`, `checkpoint` | the record format and detection of lost records |
//! | `compressor`, `decompressor` | record compression, because sled keeps all records in memory |
//! | `limits` | the record size limit |
//! | `memory_log` | the in-memory engine for simulation |
//! | `host`, `sync_meter` | a store's dependencies and its sync metrics |
//! | `submission` | the queue of pending log writes |
//! | `executor`, `writer` | batched writes with one sync each, and the thread that runs them |
//! | `cache`, `shared` | the in-memory cache of recent entries |
//! | `store`, `reader` | openraft's `RaftLogStorage` and `RaftLogReader` |
//!
//! All writes go through one queue to one thread. The thread drains the queue, writes one batch,
//! syncs once, and then responds. No write is acknowledged before it is durable, and many writers
//! share one sync.

mod cache;
mod checkpoint;
mod compressor;
mod decompressor;
mod executor;
mod host;
mod limits;
mod memory_log;
mod reader;
mod record;
mod scan;
mod shared;
mod sled_engine;
mod sled_log;
mod sled_open;
mod sled_reader;
mod storage;
mod store;
mod submission;
mod sync_meter;
mod writer;

#[cfg(test)]
mod test_support;

#[cfg(test)]
mod cut_test;
#[cfg(test)]
mod memory_log_test;
#[cfg(test)]
mod record_fuzz_test;
#[cfg(test)]
mod record_test;
#[cfg(test)]
mod sled_log_test;
#[cfg(test)]
mod store_test;
#[cfg(test)]
mod suite_test;

pub(crate) use host::StoreHost;
pub use memory_log::MemoryDisk;
pub(crate) use sled_engine::SledOptions;
pub(crate) use sled_log::SledLog;
pub(crate) use storage::{ENTRY_BYTES_MAX, LogStorage, StoredState};
pub(crate) use store::LogStore;
pub use sync_meter::LogSyncs;
pub(crate) use sync_meter::SyncMeter;
pub(crate) use writer::{start_task, start_writer};

/// The number of log entries kept even though a snapshot covers them, so that a briefly offline
/// replica can catch up from the log. This is openraft's `max_in_snapshot_log_to_keep`.
pub(crate) const ENTRIES_KEPT_BEHIND_SNAPSHOT: u64 = 10_000;
