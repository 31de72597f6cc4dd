use std::sync::Arc;

use navarch_host::{Mutex, MutexGuard, Spawner};

use super::{
    cache::EntryCache,
    storage::{LogRead, StoredState},
};
use crate::{error::StoreError, types::Entry};

/// The log state shared with openraft's tasks, including writes that are not durable yet.
pub(super) struct Shared {
    view: Mutex<View>,
    /// The disk reader. It is dropped on close, so that it does not keep the engine open.
    disk: Mutex<Option<Arc<dyn LogRead>>>,
    /// Starts a thread for each disk read. It is `None` if reads do not block.
    spawner: Option<Arc<dyn Spawner>>,
}

/// The in-memory view of the log, which includes all accepted writes.
pub(super) struct View {
    pub(super) state: StoredState,
    pub(super) cache: EntryCache,
    /// The number of truncations accepted but not yet executed. Cache eviction pauses while this is
    /// nonzero.
    pub(super) pending_truncations: u64,
    /// The number of log truncations so far, by which a reader detects a concurrent truncation.
    pub(super) truncations: u64,
}

impl Shared {
    pub(super) fn new(
        state: StoredState,
        cache: EntryCache,
        disk: Arc<dyn LogRead>,
        spawner: Option<Arc<dyn Spawner>>,
    ) -> Self {
        Self {
            view: Mutex::new(View { state, cache, pending_truncations: 0, truncations: 0 }),
            disk: Mutex::new(Some(disk)),
            spawner,
        }
    }

    pub(super) fn view(&self) -> MutexGuard<'_, View> {
        self.view.lock()
    }

    /// Drops the disk reader, which releases the storage engine.
    pub(super) fn close(&self) {
        *self.disk() = None;
    }

    fn disk(&self) -> MutexGuard<'_, Option<Arc<dyn LogRead>>> {
        self.disk.lock()
    }

    /// Replaces the disk reader with the wrapper that `wrap` returns.
    #[cfg(test)]
    pub(super) fn wrap_disk(&self, wrap: impl FnOnce(Arc<dyn LogRead>) -> Arc<dyn LogRead>) {
        let mut disk = self.disk();
        *disk = disk.take().map(wrap);
    }

    /// Reads evicted entries from disk without blocking the async runtime.
    pub(super) async fn read_disk(
        &self,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        let disk = self.disk().clone().ok_or(StoreError::Closed)?;
        let Some(spawner) = &self.spawner else {
            return disk.read(from, to, bytes_max);
        };
        let reading = spawner
            .on_thread("log-read", move || disk.read(from, to, bytes_max))
            .map_err(StoreError::io("start a thread to read entries from", "the log"))?;
        reading.await.unwrap_or(Err(StoreError::Closed))
    }
}
