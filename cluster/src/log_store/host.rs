use std::sync::Arc;

use navarch_host::{Clock, Spawner};

use super::sync_meter::SyncMeter;
use crate::fatal::FatalHook;

/// The dependencies that a replica passes to its log store.
#[derive(Clone)]
pub(crate) struct StoreHost {
    /// Measures the duration of syncs.
    pub(crate) clock: Clock,
    /// Starts the storage thread and the reader threads.
    pub(crate) spawner: Arc<dyn Spawner>,
    /// The handler for fatal storage faults.
    pub(crate) fatal: FatalHook,
    /// Records the number and duration of syncs.
    pub(crate) syncs: Arc<SyncMeter>,
}

#[cfg(test)]
impl StoreHost {
    /// Returns log store dependencies that use the system clock and real threads.
    pub(crate) fn system(fatal: FatalHook) -> Self {
        Self {
            clock: Clock::system(),
            spawner: navarch_host::SystemSpawner::current(),
            fatal,
            syncs: Arc::default(),
        }
    }
}
