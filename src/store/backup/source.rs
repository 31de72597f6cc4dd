use std::io;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt as _, stream::BoxStream};
use navarch_cluster::{ExportError, Replica};
use navarch_host::Instant;

/// The bytes of a snapshot's file.
pub type Chunks = BoxStream<'static, io::Result<Bytes>>;

/// Hands out the whole state of the group, as a file.
#[async_trait]
pub trait SnapshotSource: Send + Sync + 'static {
    /// The state as of some moment after the call.
    async fn export(&self, deadline: Instant) -> Result<Chunks, ExportError>;
}

#[async_trait]
impl SnapshotSource for Replica {
    async fn export(&self, deadline: Instant) -> Result<Chunks, ExportError> {
        Ok(self.export_snapshot(deadline).await?.boxed())
    }
}
