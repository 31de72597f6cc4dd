use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use crate::replica_id::ReplicaId;

/// Handles calls that followers relay to the leader.
#[async_trait]
pub trait RelayHandler: Send + Sync + 'static {
    /// Executes the call `body` from replica `from` and responds within `timeout`. Errors must be
    /// encoded in the returned bytes, which the caller decodes.
    async fn relayed(&self, from: ReplicaId, body: Bytes, timeout: Duration) -> Bytes;
}
