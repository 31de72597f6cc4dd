use std::sync::Arc;

use openraft::{ServerState, async_runtime::watch::WatchReceiver as _};

use crate::{
    context::{Context, Running, StopReason, index_of},
    membership::FIRST_ADDED_ID,
    replica_id::ReplicaId,
    transport::send_hello,
    types::StoredMembership,
};

/// Stops this replica once it has been removed from the group.
///
/// The leader often stops replicating to a removed replica before sending it the removal entry. A
/// replica without leader contact therefore queries its peers, and trusts any peer that has a newer
/// committed membership.
pub(crate) async fn watch_removal(context: Arc<Context>) {
    let Some(running) = context.running() else {
        return;
    };
    let silence = context.lease() * 2;
    loop {
        tokio::select! {
            () = context.stop.cancelled() => return,
            () = context.clock.sleep(silence) => {}
        }
        let leads = running.raft.server_metrics().borrow_watched().state == ServerState::Leader;
        if leads {
            continue;
        }
        let silent = context.leader_contact().is_none_or(|contact| contact > silence);
        if removed_by_own_log(running) || (silent && removed_by_others(&context, running).await) {
            return context.stop_with(StopReason::Removed {
                id: ReplicaId(running.identity.replica_id),
                data_dir: context.config.data_dir.display().to_string(),
            });
        }
    }
}

fn removed_by_own_log(running: &Running) -> bool {
    let metrics = running.raft.server_metrics();
    let metrics = metrics.borrow_watched();
    let committed = &metrics.committed_membership_config;
    let newest = &metrics.membership_config;
    committed == newest
        && covers_replica(committed, running.identity.replica_id)
        && committed.get_node(&running.identity.replica_id).is_none()
}

/// Returns whether `membership` is recent enough to show that replica `id` was removed. The ID of
/// an added replica encodes the log index of the membership that it was added to. An older
/// membership, such as one in a snapshot, omits the replica only because it had not been added yet.
fn covers_replica(membership: &StoredMembership, id: u64) -> bool {
    let added_to = id.checked_sub(FIRST_ADDED_ID);
    membership.log_id().is_some_and(|log_id| added_to.is_none_or(|before| log_id.index > before))
}

async fn removed_by_others(context: &Context, running: &Running) -> bool {
    let Some(known) = context.membership() else {
        return false;
    };
    // This replica is new and has not received the log entry that adds it to the group. Its peers
    // may lack that entry too, so its absence from their member lists does not prove that it was
    // removed.
    if known.get_node(&running.identity.replica_id).is_none() {
        return false;
    }
    let known_index = index_of(&known);
    for info in context.others().into_values() {
        if let Ok(hello) = send_hello(context, &info.address).await {
            let cluster_id = hello.identity.unwrap_or_default().cluster_id;
            if hello.formed
                && cluster_id == running.identity.cluster_id
                && hello.membership_index > known_index
                && hello.asker_replica_id == 0
            {
                return true;
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId as _;

    use super::*;
    use crate::types::{LeaderId, LogId, Membership};

    /// A snapshot from before a replica was added must not look like its removal.
    #[test]
    fn replica_is_not_considered_removed_by_a_raft_membership_that_predates_its_addition() {
        let at = |index: Option<u64>| {
            let log_id = index.map(|index| LogId::new(LeaderId::new(1, 1), index));
            StoredMembership::new(log_id, Membership::default())
        };
        let table = [
            (Some(0), 1, true),
            (Some(40), FIRST_ADDED_ID + 40, false),
            (Some(39), FIRST_ADDED_ID + 40, false),
            (Some(41), FIRST_ADDED_ID + 40, true),
            (None, 1, false),
        ];
        for (index, id, expected) in table {
            assert_eq!(
                covers_replica(&at(index), id),
                expected,
                "membership {index:?}, replica {id}"
            );
        }
    }
}
