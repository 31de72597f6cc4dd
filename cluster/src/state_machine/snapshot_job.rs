use std::{io, sync::Arc};

use navarch_host::Spawner;
use openraft::{RaftSnapshotBuilder, storage::Snapshot};

use super::{contract::StateSnapshot, exclusive::Exclusive};
use crate::{
    error::StoreError,
    fatal::FatalHook,
    snapshot_store::{SnapshotFile, SnapshotStore},
    types::{LeaderId, Membership, SnapshotMeta, TypeConfig},
};

/// A snapshot store method that writes a state snapshot to a file.
type Write =
    fn(&SnapshotStore, SnapshotMeta, &dyn StateSnapshot) -> Result<SnapshotFile, StoreError>;

/// Writes an immutable state snapshot to a file on a dedicated thread.
pub(crate) struct SnapshotJob {
    pub(super) image: Exclusive<Option<Box<dyn StateSnapshot>>>,
    pub(super) meta: SnapshotMeta,
    pub(super) snapshots: Arc<SnapshotStore>,
    pub(super) spawner: Arc<dyn Spawner>,
    pub(super) fatal: FatalHook,
}

impl SnapshotJob {
    async fn build(&mut self) -> Result<SnapshotFile, StoreError> {
        self.write(SnapshotStore::build).await
    }

    /// Writes the snapshot to a temporary file without adding it to the snapshot store.
    pub(crate) async fn write_temporary(&mut self) -> Result<SnapshotFile, StoreError> {
        self.write(SnapshotStore::write_export).await
    }

    async fn write(&mut self, write: Write) -> Result<SnapshotFile, StoreError> {
        let image = self.image.get().take().ok_or(StoreError::Closed)?;
        let (meta, snapshots) = (self.meta.clone(), Arc::clone(&self.snapshots));
        let body = move || {
            let outcome = write(&snapshots, meta, image.as_ref());
            // Freeing a large copy of the state is slow, so it is done on the snapshot thread.
            drop(image);
            outcome
        };
        // If the replica stops meanwhile, the thread still finishes the file for the next startup.
        let built = self
            .spawner
            .on_thread("snapshot", body)
            .map_err(StoreError::io("start a background thread to build", "a snapshot"))?;
        built.await.unwrap_or(Err(StoreError::Closed))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotJob {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(
        &mut self,
    ) -> Result<Snapshot<LeaderId, Membership, SnapshotFile>, io::Error> {
        match self.build().await {
            Ok(file) => Ok(Snapshot { meta: file.meta().clone(), snapshot: file }),
            Err(fault) => {
                self.fatal.report(&fault);
                Err(fault.into_io())
            }
        }
    }
}
