//! Checks that a replica at a new address has really moved, and is not a copy of the original.

use std::sync::Arc;

use openraft::{
    RaftNetworkFactory as _,
    async_runtime::watch::WatchReceiver as _,
    raft::{AppendEntriesRequest, AppendError},
};

use crate::{
    context::{Context, Running},
    replica_error::MembershipError,
    transport::{NetworkFactory, send_hello},
    types::ReplicaInfo,
};

/// Fails if the replica at `new` lacks an entry that member `id` has acknowledged to this leader.
pub(crate) async fn require_current_log(
    context: &Arc<Context>,
    running: &Running,
    id: u64,
    new: &ReplicaInfo,
) -> Result<(), MembershipError> {
    let (metrics, own_id) =
        (running.raft.metrics().borrow_watched().clone(), running.identity.replica_id);
    if id == own_id {
        return Ok(());
    }
    let vote = metrics.vote;
    let progress =
        metrics.replication.filter(|_| vote.committed && vote.leader_id.node_id == own_id);
    let progress = progress.ok_or(MembershipError::NotLeader { leader: None })?;
    let prev_log_id = progress.get(&id).copied().flatten();
    let heartbeat =
        AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit: None };
    let peer = NetworkFactory::new(Arc::clone(context)).new_heartbeat_client(id, new).await;
    let (name, address) = (new.name.clone(), new.address.clone());
    match peer.append(&heartbeat).await {
        Ok(Ok(_) | Err(AppendError::HigherVote(_))) => Ok(()),
        Ok(Err(AppendError::Conflict { .. })) => {
            let reason = "its data directory is an outdated copy, which lacks acknowledged \
                writes; move its latest data directory to the new address, or remove the replica \
                and add it again with an empty directory";
            Err(MembershipError::Refused { name, address, reason: reason.to_owned() })
        }
        Err(error) => {
            Err(MembershipError::Unreachable { name, address, reason: error.to_string() })
        }
    }
}

/// Fails if another process still serves the replica's store at the `old` address. If both
/// addresses report the same advertised address, they reach the same process, which is allowed.
pub(crate) async fn require_moved(
    context: &Context,
    old: &ReplicaInfo,
    new: &ReplicaInfo,
) -> Result<(), MembershipError> {
    let advertised = async |info: &ReplicaInfo| {
        let hello = send_hello(context, &info.address).await.ok()?;
        (hello.identity?.store_id == info.store_id).then_some(hello.address)
    };
    let at_old = advertised(old).await;
    if at_old.is_none() || at_old == advertised(new).await {
        return Ok(());
    }
    Err(MembershipError::Refused {
        name: new.name.clone(),
        address: new.address.clone(),
        reason: format!(
            "the replica is still running at {}, so the new process uses a copy of its data \
             directory; stop both, and move the original directory to the new address",
            old.address
        ),
    })
}
