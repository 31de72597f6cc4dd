use std::{io, sync::Arc};

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use navarch_host::Instant;
use tokio::sync::Semaphore;

use crate::{
    context::Context, error::StoreError, replica_error::ExportError, state_machine::Applier,
};

/// Exports snapshots for backup, without blocking writes or affecting Raft's snapshots.
pub(crate) struct Exporter {
    context: Arc<Context>,
    /// Allows one export at a time, because each export occupies a temporary file until it is sent.
    permits: Arc<Semaphore>,
}

impl Exporter {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self { context, permits: Arc::new(Semaphore::new(1)) }
    }

    /// Streams a new snapshot file, header first. Dropping the stream deletes the file.
    pub(crate) async fn export(
        &self,
        deadline: Instant,
    ) -> Result<impl Stream<Item = io::Result<Bytes>> + Send + use<>, ExportError> {
        let clock = &self.context.clock;
        // A scheduled backup may be in progress. Half of the time is left for the export itself.
        let turn = Arc::clone(&self.permits).acquire_owned();
        let Ok(Ok(permit)) = clock.timeout(deadline.since(clock.now()) / 2, turn).await else {
            return Err(ExportError::Busy);
        };
        let running = self.context.running().ok_or(ExportError::NotFormed)?;
        // The state, log ID and membership are captured together, while no log entry is being
        // applied.
        let request = running.raft.with_state_machine(|applier: &mut Applier| {
            let job = applier.snapshot_job();
            Box::pin(async move { job })
        });
        let request = clock.timeout_at(deadline, request).await.map_err(|_| ExportError::Late)?;
        let mut job = request.map_err(|_| ExportError::Stopping)?;
        let written = clock.timeout_at(deadline, job.write_temporary()).await;
        let file = match written {
            // The state machine is unavailable while it installs a snapshot from the leader.
            Err(_) | Ok(Err(StoreError::Closed)) => return Err(ExportError::Late),
            Ok(written) => written?,
        };
        let chunks = file
            .chunks(self.context.raft_tasks.as_ref())
            .map_err(StoreError::io("start a thread to send the snapshot file", file.path()))?;
        Ok(chunks.map(move |chunk| {
            let _held = &permit;
            chunk
        }))
    }
}
