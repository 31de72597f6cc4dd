use std::{collections::BTreeMap, time::Duration};

use navarch_cluster::Replica;
use navarch_fleet::{CommandId, CommandState, FleetState};
use navarch_host::{Mutex, MutexGuard};
use navarch_proto::{
    fleet::{MarkDelivered, proposal::Kind},
    peer::RelayedCall,
};
use navarch_store::FleetStore;
use tokio::sync::Notify;
use tonic::Status;

use super::propose_at_leader::send_to_leader;
use crate::{auth::principal::agent_author, errors};

/// The internal path that followers use to report to the leader which commands they delivered to
/// agents. It is not part of a public service.
pub(crate) const PATH: &str = "/navarch.internal/MarkDelivered";
/// The delay before a command's delivery to an agent is recorded. Most commands are acknowledged
/// within this time, so they need no extra Raft log entry that could delay the acknowledgment.
const RECORD_DELAY: Duration = Duration::from_secs(1);
/// The timeout for recording that commands were delivered to an agent.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of nodes with delivered commands that are not yet recorded in the Raft log.
/// Commands for further nodes stay `queued` until they are acknowledged.
const MAX_NODES: usize = 100_000;
/// The maximum number of command deliveries that are written to the Raft log concurrently.
const MAX_CONCURRENT: usize = 16;

/// Records in the log the commands that this replica delivered to agents. Losing a record is
/// harmless, because a command is redelivered until it is acknowledged.
#[derive(Debug, Default)]
pub(crate) struct DeliveryRecorder {
    delivered: Mutex<BTreeMap<String, Vec<CommandId>>>,
    notify: Notify,
}

impl DeliveryRecorder {
    /// Queues a delivery record for commands that are about to be sent to a node.
    pub(crate) fn note<'a>(&self, node_id: &str, ids: impl Iterator<Item = &'a CommandId>) {
        let mut ids = ids.peekable();
        if ids.peek().is_none() {
            return;
        }
        {
            let mut delivered = self.lock();
            if delivered.len() >= MAX_NODES && !delivered.contains_key(node_id) {
                return;
            }
            // Overwriting the node's queued delivery record is safe: a later delivery includes
            // every unfinished command of an earlier one.
            delivered.insert(node_id.to_owned(), ids.cloned().collect());
        }
        self.notify.notify_one();
    }

    /// Writes the queued records of command deliveries to the Raft log. Never returns.
    pub(crate) async fn run(&self, store: &FleetStore, replica: &Replica) {
        loop {
            self.notify.notified().await;
            store.clock().sleep(RECORD_DELAY).await;
            let delivered = std::mem::take(&mut *self.lock());
            let view = store.view();
            let marks: Vec<_> = delivered
                .into_iter()
                .filter_map(|(node_id, ids)| mark(&view.fleet, node_id, &ids))
                .collect();
            for some in marks.chunks(MAX_CONCURRENT) {
                let recorded = some.iter().map(|mark| record(store, replica, mark));
                let recorded = futures::future::join_all(recorded).await;
                // Give up if a whole batch of delivery records failed: there is no leader or it is
                // overloaded, and the remaining batches would time out too.
                if !recorded.contains(&true) {
                    break;
                }
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Vec<CommandId>>> {
        self.delivered.lock()
    }
}

/// Builds the log entry that marks a node's queued commands as delivered. Returns `None` if none of
/// them is still queued.
fn mark(fleet: &FleetState, node_id: String, ids: &[CommandId]) -> Option<MarkDelivered> {
    let queued = |id: &CommandId| {
        fleet.command(id.as_str()).is_some_and(|command| command.state == CommandState::Queued)
    };
    let ids = ids.iter().filter(|id| queued(id)).map(ToString::to_string);
    let mark = MarkDelivered { node_id, command_ids: ids.collect() };
    (!mark.command_ids.is_empty()).then_some(mark)
}

/// Records that commands were delivered to an agent, through the leader if this replica is a
/// follower. Returns whether it succeeded.
async fn record(store: &FleetStore, replica: &Replica, mark: &MarkDelivered) -> bool {
    let deadline = store.clock().now() + RECORD_TIMEOUT;
    let result = if store.leadership_state().session().is_some() {
        propose(store, mark.clone(), RECORD_TIMEOUT)
            .await
            .map_err(|status| status.message().to_owned())
    } else {
        let call = RelayedCall { path: PATH.to_owned(), ..RelayedCall::default() };
        send_to_leader(replica, call, mark, deadline).await
    };
    if let Err(problem) = &result {
        tracing::debug!(
            node = mark.node_id,
            problem,
            "failed to record that a command was delivered to a node"
        );
    }
    result.is_ok()
}

/// Proposes the Raft log entry that marks commands as delivered. Must be called on the leader.
pub(crate) async fn propose(
    store: &FleetStore,
    mark: MarkDelivered,
    timeout: Duration,
) -> Result<(), Status> {
    let author = agent_author(&mark.node_id);
    let deadline = store.clock().now() + timeout;
    let proposed = store.propose(Kind::MarkDelivered(mark), &author, deadline).await;
    proposed.map(drop).map_err(|error| errors::from_propose(&error))
}
