use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use navarch_host::{Clock, Instant, Spawner};
use navarch_proto::peer;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::{
    config::ReplicaConfig,
    elections::Elections,
    group::Group,
    health::Health,
    leadership::Leadership,
    levels::Levels,
    log_store::SyncMeter,
    replica_id::ReplicaId,
    state_check::hashes::StateCheck,
    transport::Channels,
    types::{ReplicaInfo, StoredMembership},
    vitals::AllVitals,
};

/// How long a caller waits for a leader to be elected, as a multiple of the leader lease.
const LEADER_WAIT_LEASES: u32 = 3;

/// This replica's group ID and its replica ID in that group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupIdentity {
    pub(crate) cluster_id: String,
    pub(crate) replica_id: u64,
}

/// The state that exists once this replica has joined a group and Raft is running.
pub(crate) struct Running {
    pub(crate) identity: GroupIdentity,
    pub(crate) raft: Group,
}

/// State shared by all components of a replica.
pub(crate) struct Context {
    pub(crate) config: ReplicaConfig,
    pub(crate) store_id: String,
    /// The clock for this replica's timeouts.
    pub(crate) clock: Clock,
    /// The clock for callers' deadlines. It also supplies the group's wall time.
    pub(crate) callers_clock: Clock,
    /// Spawns the tasks of Raft, its transport and its timers.
    pub(crate) raft_tasks: Arc<dyn Spawner>,
    /// Spawns the handlers of calls that followers forward to the leader, which may be slow.
    pub(crate) outer_tasks: Arc<dyn Spawner>,
    pub(crate) channels: Channels,
    /// The replicas' builds and the group's feature level.
    pub(crate) levels: Levels,
    /// The disk and certificate health of all replicas.
    pub(crate) vitals: AllVitals,
    pub(crate) health: Health,
    pub(crate) elections: Elections,
    pub(crate) state_check: Arc<StateCheck>,
    /// Counts syncs of this replica's log.
    pub(crate) syncs: Arc<SyncMeter>,
    pub(crate) leadership: watch::Sender<Leadership>,
    /// The last time at which this replica knew of a leader, including itself.
    pub(crate) leader_known: watch::Sender<Option<Instant>>,
    /// The term and time of this replica's most recent election win.
    pub(crate) elected: watch::Sender<Option<(u64, Instant)>>,
    /// Set during a leadership transfer, which blocks new proposals.
    pub(crate) handing_over: watch::Sender<bool>,
    pub(crate) stopped: watch::Sender<Option<StopReason>>,
    pub(crate) stop: CancellationToken,
    running: OnceLock<Running>,
    formed: watch::Sender<bool>,
    leader_seen: watch::Sender<Option<Instant>>,
}

/// The reason why a replica stopped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StopReason {
    /// Shutdown was requested.
    #[error("shut down")]
    Shutdown,
    /// The replica was removed from the group.
    #[error(
        "replica {id} was removed from the group; its data directory {data_dir} may be deleted, \
         and its id will not be reused"
    )]
    Removed {
        /// The replica's former ID.
        id: ReplicaId,
        /// The replica's data directory.
        data_dir: String,
    },
    /// The replica's storage, its state machine or a background task failed.
    #[error("Raft stopped: {0}")]
    Failed(String),
    /// The replica could not join a group because of a permanent error.
    #[error("{0}")]
    NotFormed(String),
}

/// The caller-supplied values from which a [`Context`] is built.
pub(crate) struct ContextParts {
    pub(crate) config: ReplicaConfig,
    pub(crate) store_id: String,
    pub(crate) clock: Clock,
    pub(crate) callers_clock: Clock,
    pub(crate) raft_tasks: Arc<dyn Spawner>,
    pub(crate) outer_tasks: Arc<dyn Spawner>,
    pub(crate) channels: Channels,
    pub(crate) levels: Levels,
    /// Counts syncs of this replica's log.
    pub(crate) syncs: Arc<SyncMeter>,
}

impl Context {
    pub(crate) fn new(parts: ContextParts) -> Self {
        Self {
            health: Health::open(&parts.config.data_dir),
            elections: Elections::default(),
            state_check: Arc::default(),
            config: parts.config,
            store_id: parts.store_id,
            clock: parts.clock,
            callers_clock: parts.callers_clock,
            raft_tasks: parts.raft_tasks,
            outer_tasks: parts.outer_tasks,
            channels: parts.channels,
            levels: parts.levels,
            vitals: AllVitals::default(),
            syncs: parts.syncs,
            leadership: watch::Sender::new(Leadership::default()),
            leader_known: watch::Sender::new(None),
            elected: watch::Sender::new(None),
            handing_over: watch::Sender::new(false),
            stopped: watch::Sender::new(None),
            stop: CancellationToken::new(),
            running: OnceLock::new(),
            formed: watch::Sender::new(false),
            leader_seen: watch::Sender::new(None),
        }
    }

    /// Converts a deadline on the caller's clock to this replica's clock.
    pub(crate) fn local_deadline(&self, deadline: Instant) -> Instant {
        self.clock.now() + deadline.since(self.callers_clock.now())
    }

    /// Records that a message from the leader has just arrived.
    pub(crate) fn record_leader_contact(&self) {
        let now = self.clock.now();
        self.leader_seen.send_if_modified(|last| {
            let silent = last.is_none_or(|last| now.since(last) > self.lease());
            *last = Some(now);
            silent
        });
    }

    /// Subscribes to notifications that a leader message arrived after a gap longer than one lease.
    pub(crate) fn leader_returns(&self) -> watch::Receiver<Option<Instant>> {
        self.leader_seen.subscribe()
    }

    /// Returns the time since the last message from a leader.
    pub(crate) fn leader_contact(&self) -> Option<Duration> {
        let last = *self.leader_seen.borrow();
        last.map(|last| self.clock.now().since(last))
    }

    /// Returns how long after a quorum acknowledgment no other replica can become leader.
    pub(crate) fn lease(&self) -> Duration {
        self.config.timings.election_max
    }

    /// Returns how long a call waits for a leader, which is long enough for several elections. The
    /// call then fails, so that the client can try another replica that may be able to reach the
    /// leader.
    pub(crate) fn leader_wait_limit(&self) -> Duration {
        self.lease() * LEADER_WAIT_LEASES
    }

    /// Returns why this replica has withdrawn from Raft, if it has. It then neither votes, nor
    /// acknowledges entries, nor leads.
    pub(crate) fn withdrawal(&self) -> Option<&str> {
        let lost = "its data directory was deleted or moved while it was running; move the \
            directory back, or run `navarch snapshot save --stale FILE` before you stop and \
            replace the replica";
        self.health.diverged.get().or(self.syncs.is_directory_lost().then_some(lost))
    }

    pub(crate) fn running(&self) -> Option<&Running> {
        self.running.get()
    }

    /// Marks Raft as running. Only the first call has an effect.
    pub(crate) fn set_running(&self, running: Running) {
        let _ = self.running.set(running);
        self.formed.send_replace(true);
    }

    /// Returns a receiver that becomes true once Raft is running.
    pub(crate) fn formed(&self) -> watch::Receiver<bool> {
        self.formed.subscribe()
    }

    /// Stops the replica. Only the first reason is recorded.
    pub(crate) fn stop_with(&self, reason: StopReason) {
        let first = self.stopped.send_if_modified(|stopped| match stopped {
            Some(_) => false,
            None => {
                *stopped = Some(reason.clone());
                true
            }
        });
        if first {
            match reason {
                StopReason::Shutdown => tracing::info!("replica is stopping"),
                StopReason::Removed { .. } | StopReason::Failed(_) | StopReason::NotFormed(_) => {
                    tracing::error!(%reason, "replica is stopping");
                }
            }
        }
        self.stop.cancel();
    }

    /// Returns the identity that this replica sends to its peers.
    pub(crate) fn identity(&self) -> peer::PeerIdentity {
        let group = self.running().map(|running| &running.identity);
        peer::PeerIdentity {
            cluster_id: group.map(|group| group.cluster_id.clone()).unwrap_or_default(),
            replica_id: group.map_or(0, |group| group.replica_id),
            store_id: self.store_id.clone(),
        }
    }

    /// Returns the latest membership, which may be uncommitted.
    pub(crate) fn membership(&self) -> Option<Arc<StoredMembership>> {
        let metrics = self.running()?.raft.server_metrics();
        Some(metrics.borrow_watched().membership_config.clone())
    }

    /// Returns the latest committed membership, or the initial membership if none is committed.
    pub(crate) fn committed_membership(&self) -> Option<Arc<StoredMembership>> {
        let metrics = self.running()?.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let committed = &metrics.committed_membership_config;
        if committed.nodes().next().is_some() {
            return Some(Arc::clone(committed));
        }
        let first = &metrics.membership_config;
        let is_first = first.log_id().is_some_and(|log_id| log_id.index == 0);
        is_first.then(|| Arc::clone(first))
    }

    /// Returns the entry of replica `id` in the latest membership.
    pub(crate) fn member(&self, id: u64) -> Option<ReplicaInfo> {
        self.membership()?.get_node(&id).cloned()
    }

    /// Returns all other replicas in the latest membership.
    pub(crate) fn others(&self) -> BTreeMap<u64, ReplicaInfo> {
        let own_id = self.running().map(|running| running.identity.replica_id);
        let Some(membership) = self.membership() else {
            return BTreeMap::new();
        };
        membership
            .nodes()
            .filter(|&(&id, _)| Some(id) != own_id)
            .map(|(&id, info)| (id, info.clone()))
            .collect()
    }

    /// Returns whether the peer port has no TLS and the group no other member. Every caller is then
    /// a stranger, such as another user of this machine.
    pub(crate) fn expects_no_peers(&self) -> bool {
        if self.config.tls.is_some() {
            return false;
        }
        let (Some(running), Some(stored)) = (self.running(), self.committed_membership()) else {
            return false;
        };
        stored.nodes().map(|(id, _)| *id).eq([running.identity.replica_id])
            && self.others().is_empty()
    }

    /// Builds the envelope (sender and recipient IDs) for a message to replica `to`, whose store ID
    /// is `store_id`.
    pub(crate) fn envelope(&self, to: u64, store_id: &str) -> peer::Envelope {
        peer::Envelope {
            from: Some(self.identity()),
            to_replica_id: to,
            to_store_id: store_id.to_owned(),
            membership_index: self.membership().map_or(0, |stored| index_of(&stored)),
        }
    }

    /// Checks a peer message's envelope and returns the sender's replica ID.
    pub(crate) fn admit(&self, envelope: Option<&peer::Envelope>) -> Result<u64, Status> {
        let running = self.running().ok_or_else(|| {
            Status::failed_precondition(format!(
                "replica {:?} with store id {} is still starting, or has not joined a group",
                self.config.name, self.store_id
            ))
        })?;
        let envelope =
            envelope.ok_or_else(|| Status::invalid_argument("the peer message names no sender"))?;
        // The sender is checked against the committed membership, not the latest one, so that a
        // leader can still revert an uncommitted membership change.
        let stored = self.committed_membership();
        let membership = stored.as_deref();
        let check = EnvelopeCheck {
            identity: &running.identity,
            store_id: &self.store_id,
            membership_index: membership
                .and_then(|stored| stored.log_id().map(|log_id| log_id.index)),
        };
        let sender = check.admit(envelope, |id| {
            membership
                .and_then(|membership| membership.get_node(&id))
                .map(|info| info.store_id.as_str())
        })?;
        if self.expects_no_peers() {
            return Err(refuse("this replica is its group's only member".to_owned()));
        }
        Ok(sender)
    }
}

/// The local state against which a peer message's envelope is checked.
struct EnvelopeCheck<'a> {
    identity: &'a GroupIdentity,
    store_id: &'a str,
    /// The log index of the membership, or `None` if there is no membership yet.
    membership_index: Option<u64>,
}

impl EnvelopeCheck<'_> {
    /// Checks the envelope's cluster, recipient and sender, and returns the sender's replica ID.
    /// `store_of` returns a replica's store ID in the latest committed membership.
    fn admit<'m>(
        &self,
        envelope: &peer::Envelope,
        store_of: impl Fn(u64) -> Option<&'m str>,
    ) -> Result<u64, Status> {
        let from = envelope.from.clone().unwrap_or_default();
        if from.cluster_id != self.identity.cluster_id {
            return Err(refuse(format!(
                "this is cluster {}, but the message is from cluster {}",
                self.identity.cluster_id, from.cluster_id
            )));
        }
        if envelope.to_replica_id != self.identity.replica_id
            || envelope.to_store_id != self.store_id
        {
            return Err(refuse(format!(
                "this is replica {} (store id {}), but the message is for replica {} (store id {})",
                self.identity.replica_id,
                self.store_id,
                envelope.to_replica_id,
                envelope.to_store_id
            )));
        }
        match store_of(from.replica_id) {
            Some(store_id) if store_id == from.store_id => Ok(from.replica_id),
            Some(store_id) => Err(refuse(format!(
                "replica {} is registered with store id {store_id}, but the message is from \
                 store id {}; a replica that lost its data must be removed and added again",
                from.replica_id, from.store_id
            ))),
            // An unknown sender may be a leader that joined while this replica was behind.
            None if self.membership_index.is_none_or(|own| envelope.membership_index > own) => {
                Ok(from.replica_id)
            }
            None => Err(refuse(format!(
                "replica {} with store id {} is not in this group",
                from.replica_id, from.store_id
            ))),
        }
    }
}

pub(crate) fn index_of(stored: &StoredMembership) -> u64 {
    stored.log_id().map_or(0, |log_id| log_id.index)
}

fn refuse(message: String) -> Status {
    Status::failed_precondition(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn envelope(
        cluster_id: &str,
        replica_id: u64,
        store_id: &str,
        membership_index: u64,
    ) -> peer::Envelope {
        peer::Envelope {
            from: Some(peer::PeerIdentity {
                cluster_id: cluster_id.to_owned(),
                replica_id,
                store_id: store_id.to_owned(),
            }),
            to_replica_id: 1,
            to_store_id: "one".to_owned(),
            membership_index,
        }
    }

    #[test]
    fn peer_messages_are_accepted_only_from_current_or_newly_added_raft_members() {
        let identity = GroupIdentity { cluster_id: "group".to_owned(), replica_id: 1 };
        let store_of = |id| (id == 2).then_some("two");
        let cases = [
            ("a member", Some(5), envelope("group", 2, "two", 5), true),
            ("another store", Some(5), envelope("group", 2, "new", 9), false),
            ("another group", Some(5), envelope("other", 2, "two", 5), false),
            ("removed", Some(5), envelope("group", 3, "three", 4), false),
            ("not in the same membership", Some(5), envelope("group", 3, "three", 5), false),
            ("not in the initial membership", Some(0), envelope("group", 3, "three", 0), false),
            ("added in a newer membership", Some(5), envelope("group", 14, "new", 6), true),
            ("before the first membership", None, envelope("group", 14, "new", 0), true),
        ];
        for (case, membership_index, envelope, admitted) in cases {
            let check = EnvelopeCheck { identity: &identity, store_id: "one", membership_index };
            assert_eq!(check.admit(&envelope, store_of).is_ok(), admitted, "{case}");
        }
    }
}
