use std::io;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt as _, stream::BoxStream};
use navarch_cluster::{ExportError, Replica};
use navarch_host::Instant;

/// A stream of the bytes of a snapshot file.
pub type Chunks = BoxStream<'static, io::Result<Bytes>>;

/// Exports the group's complete state as a snapshot file.
#[async_trait]
pub trait SnapshotSource: Send + Sync + 'static {
    /// Exports a state that is at least as recent as this call.
    async fn export(&self, deadline: Instant) -> Result<Chunks, ExportError>;
}

#[async_trait]
impl SnapshotSource for Replica {
    async fn export(&self, deadline: Instant) -> Result<Chunks, ExportError> {
        Ok(self.export_snapshot(deadline).await?.boxed())
    }
}
