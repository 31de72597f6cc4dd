//! Limits the size of the Raft log in bytes. openraft counts only entries, so a log of a few large
//! entries would grow to gigabytes before its first snapshot.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::Notify;

use crate::group::Group;

/// A snapshot is taken once this many bytes of entries have been applied since the last one.
const SNAPSHOT_BYTES: usize = 128 << 20;

/// Tracks the total size of the log entries that were applied since the last snapshot.
#[derive(Default)]
pub(crate) struct LogGrowth {
    bytes: AtomicUsize,
    exceeded: Notify,
}

impl LogGrowth {
    pub(crate) fn add(&self, bytes: usize) {
        if self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes >= SNAPSHOT_BYTES {
            self.reset();
            self.exceeded.notify_one();
        }
    }

    pub(crate) fn reset(&self) {
        self.bytes.store(0, Ordering::Relaxed);
    }

    /// Takes a snapshot whenever `SNAPSHOT_BYTES` is reached, until Raft stops. The entries after
    /// the previous snapshot are kept, so that replicas that were briefly offline can catch up.
    pub(crate) async fn compact(self: Arc<Self>, raft: Group) {
        loop {
            self.exceeded.notified().await;
            let previous = raft.metrics().borrow_watched().snapshot;
            if let Some(previous) = previous
                && raft.trigger().purge_log(previous.index).await.is_err()
            {
                return;
            }
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
    }
}
