//! Detects a follower that has lost entries which it acknowledged, for example because it was
//! started on an old copy of its data directory.
//!
//! openraft never sends those entries again under the same leader, yet counts the follower's
//! conflicts as answered heartbeats. The follower would look live although it can commit nothing.

use openraft::{async_runtime::watch::WatchReceiver as _, raft::AppendError};
use tonic::Status;

use super::{
    messages::AppendResult,
    rpc::{Peer, RpcError, rpc_error},
};
use crate::context::Context;

/// Returns an error if the peer reports a log conflict at an entry that it had already
/// acknowledged, so that the peer counts as unreachable. Other results pass through.
pub(super) fn check(
    context: &Context,
    peer: &Peer,
    result: AppendResult,
) -> Result<AppendResult, RpcError> {
    let Err(AppendError::Conflict { log_id, .. }) = &result else { return Ok(result) };
    let acknowledged = context.running().and_then(|running| {
        let metrics = running.raft.metrics();
        let metrics = metrics.borrow_watched();
        *metrics.replication.as_ref()?.get(&peer.id)?
    });
    if acknowledged.is_none_or(|acknowledged| acknowledged < *log_id) {
        return Ok(result);
    }
    let message = format!(
        "the replica has lost log entry {}, which it had acknowledged, so its data directory is \
         outdated; remove the replica and add it again with an empty data directory",
        log_id.index
    );
    let status = Status::failed_precondition(message);
    context.health.record_raft_error(peer.id, &status);
    Err(rpc_error(peer, &status))
}
