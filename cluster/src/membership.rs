use std::{collections::BTreeSet, sync::Arc, time::Duration};

use navarch_host::Instant;
use openraft::{
    ChangeMembers, Precondition, ReadPolicy,
    async_runtime::watch::WatchReceiver as _,
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
    raft::ClientWriteResponse,
};
use tokio::sync::{Mutex, broadcast, oneshot};

use crate::{
    config::is_loopback,
    context::{Context, GroupIdentity, Running, index_of},
    formation,
    hand_over::transfer_leadership,
    health::{MAX_MISSING_ENTRIES, ReplicaState},
    levels::decode_build,
    moved_replica::{require_current_log, require_moved},
    proposer::Proposer,
    rejoin::RejoinChange,
    replica_error::MembershipError,
    replica_id::ReplicaId,
    status::status,
    transport::send_hello_request,
    types::{ReplicaInfo, StoredMembership, TypeConfig},
};

/// The lowest ID for an added replica. Lower IDs are reserved for the initial replicas.
pub(crate) const FIRST_ADDED_ID: u64 = crate::config::MAX_INITIAL_REPLICAS as u64 + 1;
/// The interval between checks of a learner's replication progress.
const PROGRESS_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How many leader leases a change of the voters waits for the remaining voters to respond.
const MAJORITY_WAIT_LEASES: u32 = 4;
/// The interval between checks for an unfinished voter change (a Raft joint configuration) left by
/// a former leader. A normal voter change takes milliseconds.
const SETTLE_AFTER: Duration = Duration::from_secs(2);

type WriteResult =
    Result<ClientWriteResponse<TypeConfig>, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>;

/// Applies membership changes on the leader, one at a time.
pub(crate) struct Membership {
    context: Arc<Context>,
    proposer: Arc<Proposer>,
    change_lock: Mutex<()>,
    pub(crate) rejoins: broadcast::Sender<RejoinChange>,
}

impl Membership {
    pub(crate) fn new(context: Arc<Context>, proposer: Arc<Proposer>) -> Self {
        Self { context, proposer, change_lock: Mutex::new(()), rejoins: broadcast::Sender::new(16) }
    }

    /// Adds the waiting replica `name` at `address` as a learner with a new ID, or updates the
    /// addresses of a member that has moved there. The call is idempotent.
    pub(crate) async fn add_learner(
        &self,
        name: &str,
        address: &str,
        deadline: Instant,
    ) -> Result<ReplicaId, MembershipError> {
        let running = self.leading()?;
        let _turn = self.turn(deadline).await?;
        let (id, info) = self.candidate(running, name, address).await?;
        let id = match id {
            Some(id) => self.readdress(running, id, &info, deadline).await.map(|()| id)?,
            None => self.add_member(&stored(running), &info, deadline).await?,
        };
        let identity =
            GroupIdentity { cluster_id: running.identity.cluster_id.clone(), replica_id: id };
        formation::invite(&self.context, &identity, &info).await.map_err(|reason| {
            MembershipError::Unreachable {
                name: name.to_owned(),
                address: address.to_owned(),
                reason: format!(
                    "the replica was added with id {id}, but could not be notified: {reason}; \
                     repeat the command"
                ),
            }
        })?;
        Ok(ReplicaId(id))
    }

    /// Adds a learner to `stored` and returns its ID, which is derived from the log index of that
    /// membership. Every membership change raises that index, so IDs are never reused.
    pub(crate) async fn add_member(
        &self,
        stored: &StoredMembership,
        info: &ReplicaInfo,
        deadline: Instant,
    ) -> Result<u64, MembershipError> {
        let id = index_of(stored) + FIRST_ADDED_ID;
        let change = ChangeMembers::AddNodes([(id, info.clone())].into());
        self.change(stored, change, deadline).await.map(|()| id)
    }

    /// Updates the addresses of member `id`. Every peer call names the store ID of its recipient,
    /// so no other replica can vote in the member's place, unless it runs on a copy of the member's
    /// data directory.
    async fn readdress(
        &self,
        running: &Running,
        id: u64,
        info: &ReplicaInfo,
        deadline: Instant,
    ) -> Result<(), MembershipError> {
        let stored = stored(running);
        let Some(old) = stored.get_node(&id).filter(|old| *old != info) else { return Ok(()) };
        require_moved(&self.context, old, info).await?;
        require_current_log(&self.context, running, id, info).await?;
        self.change(&stored, ChangeMembers::SetNodes([(id, info.clone())].into()), deadline).await
    }

    /// Promotes learner `id` to voter once it has caught up. The call is idempotent.
    pub(crate) async fn promote(
        &self,
        id: ReplicaId,
        deadline: Instant,
    ) -> Result<(), MembershipError> {
        let running = self.leading()?;
        let _turn = self.turn(deadline).await?;
        let stored = stored(running);
        if stored.get_node(&id.0).is_none() {
            return Err(MembershipError::NotFound { id });
        }
        if is_settled_voter(&stored, id.0) {
            return Ok(());
        }
        self.wait_caught_up(running, id, deadline).await?;
        let voters = stored.voter_ids().chain([id.0]).collect();
        self.require_majority(running, &voters, deadline).await?;
        let change = ChangeMembers::AddVoterIds([id.0].into());
        self.change(&stored, change, deadline).await
    }

    /// Removes the voter or learner `id`. If `id` is the leader, it transfers leadership and
    /// returns [`MembershipError::NotLeader`], so that the caller retries on the new leader.
    pub(crate) async fn remove(
        &self,
        id: ReplicaId,
        deadline: Instant,
    ) -> Result<(), MembershipError> {
        let running = self.leading()?;
        let turn = self.turn(deadline).await?;
        let stored = stored(running);
        if stored.get_node(&id.0).is_none() {
            return Err(MembershipError::NotFound { id });
        }
        let voters: BTreeSet<u64> = stored.voter_ids().collect();
        if voters.len() == 1 && voters.contains(&id.0) {
            return Err(MembershipError::LastVoter { id });
        }
        if voters.contains(&id.0) {
            let remaining = voters.iter().copied().filter(|voter| *voter != id.0).collect();
            self.require_majority(running, &remaining, deadline).await?;
        }
        if id.0 == running.identity.replica_id {
            drop(turn);
            let leader = self.transfer_leader(None, deadline).await?;
            return Err(MembershipError::NotLeader { leader: Some(leader) });
        }
        let change = match voters.contains(&id.0) {
            true => ChangeMembers::RemoveVoters([id.0].into()),
            false => ChangeMembers::RemoveNodes([id.0].into()),
        };
        self.change(&stored, change, deadline).await
    }

    /// Transfers leadership to `to`, or to the most up-to-date voter, and returns the new leader.
    pub(crate) async fn transfer_leader(
        &self,
        to: Option<ReplicaId>,
        deadline: Instant,
    ) -> Result<ReplicaId, MembershipError> {
        self.leading()?;
        let _turn = self.turn(deadline).await?;
        transfer_leadership(&self.context, &self.proposer, to, deadline).await
    }

    pub(crate) fn leading(&self) -> Result<&Running, MembershipError> {
        if self.context.stop.is_cancelled() {
            return Err(MembershipError::Stopping);
        }
        let leadership = *self.context.leadership.borrow();
        match self.context.running() {
            Some(running) if leadership.local => Ok(running),
            _ => Err(MembershipError::NotLeader { leader: leadership.leader }),
        }
    }

    pub(crate) async fn turn(
        &self,
        deadline: Instant,
    ) -> Result<tokio::sync::MutexGuard<'_, ()>, MembershipError> {
        let turn = self.change_lock.lock();
        let turn = self.context.clock.timeout_at(deadline, turn).await;
        turn.map_err(|_| MembershipError::InProgress)
    }

    /// Probes the replica at `address`. Returns its ID if it is already a member, and its
    /// membership entry.
    async fn candidate(
        &self,
        running: &Running,
        name: &str,
        address: &str,
    ) -> Result<(Option<u64>, ReplicaInfo), MembershipError> {
        let refused = |reason: String| MembershipError::Refused {
            name: name.to_owned(),
            address: address.to_owned(),
            reason,
        };
        if self.context.config.tls.is_none() && !is_loopback(address) {
            return Err(refused(
                "this group does not use TLS, so it accepts only loopback addresses; set TLS \
                 files on every replica first"
                    .to_owned(),
            ));
        }
        // The request names no group, so that a replica of another group answers too.
        let hello = send_hello_request(&self.context, address, Default::default()).await;
        let hello = hello.map_err(|status| MembershipError::Unreachable {
            name: name.to_owned(),
            address: address.to_owned(),
            reason: crate::tls::describe(&status),
        })?;
        if hello.name != name {
            return Err(refused(format!("the replica at that address is named {:?}", hello.name)));
        }
        let identity = hello.identity.unwrap_or_default();
        let stored = stored(running);
        let mut known = stored.nodes();
        let own_entry = known.find(|(_, info)| info.store_id == identity.store_id);
        let info = ReplicaInfo {
            name: name.to_owned(),
            address: address.to_owned(),
            public_address: hello.public_address,
            store_id: identity.store_id,
        };
        if let Some((&id, _)) = own_entry {
            return Ok((Some(id), info));
        }
        if let Some(reason) = self.context.levels.refusal(&decode_build(hello.build)) {
            return Err(refused(reason));
        }
        if hello.formed {
            return Err(refused(format!(
                "the replica already belongs to cluster {}; empty its data directory to move it \
                 to this group",
                identity.cluster_id
            )));
        }
        for (id, other) in stored.nodes() {
            if other.name == name || other.address == address {
                return Err(refused(format!(
                    "replica {id} already has that name or address, with a different store (data \
                     directory); if its data is lost, remove it first: navarch replica remove \
                     {id}"
                )));
            }
        }
        Ok((None, info))
    }

    async fn wait_caught_up(
        &self,
        running: &Running,
        id: ReplicaId,
        deadline: Instant,
    ) -> Result<(), MembershipError> {
        // The learner must have replicated the log entry that added it to the group. Lag alone is
        // not enough, because in a short log even an unresponsive learner has a small lag.
        let named_at = index_of(&stored(running));
        let mut lag = u64::MAX;
        let caught_up = async {
            loop {
                if let Some(progress) = progress_of(running, id.0) {
                    lag = progress.lag;
                    if lag <= MAX_MISSING_ENTRIES && progress.matched >= Some(named_at) {
                        return Ok(());
                    }
                }
                self.leading()?;
                self.context.clock.sleep(PROGRESS_POLL_INTERVAL).await;
            }
        };
        match self.context.clock.timeout_at(deadline, caught_up).await {
            Ok(result) => result,
            Err(_) => Err(MembershipError::Behind { id, lag }),
        }
    }

    /// Waits until a majority of `voters` is live and has answered a message that was sent
    /// after this call began. A change of the voters takes effect before it is committed, so a group
    /// without that majority could not even undo it. etcd makes a similar check:
    /// <https://github.com/etcd-io/etcd/pull/6156>.
    pub(crate) async fn require_majority(
        &self,
        running: &Running,
        voters: &BTreeSet<u64>,
        deadline: Instant,
    ) -> Result<(), MembershipError> {
        let clock = &self.context.clock;
        let began = clock.now();
        let deadline = deadline.min(began + MAJORITY_WAIT_LEASES * self.context.lease());
        loop {
            let waited = clock.now().since(began);
            let replicas = status(&self.context).replicas;
            let is_live = |id: u64| {
                replicas.iter().any(|one| {
                    let is_fresh = one.last_contact.is_none_or(|ago| ago < waited);
                    one.id.0 == id && one.state == ReplicaState::Live && is_fresh
                })
            };
            let missing: Vec<_> = voters.iter().filter(|id| !is_live(**id)).collect();
            let (voters, live) = (voters.len(), voters.len() - missing.len());
            if 2 * live > voters {
                return Ok(());
            }
            self.leading()?;
            if deadline <= clock.now() + PROGRESS_POLL_INTERVAL {
                let stored = stored(running);
                let names = missing.into_iter().filter_map(|id| stored.get_node(id));
                let missing = names.map(|info| &*info.name).collect::<Vec<_>>().join(", ");
                return Err(MembershipError::NoMajority { voters, live, missing });
            }
            clock.sleep(PROGRESS_POLL_INTERVAL).await;
        }
    }

    /// Applies `change` if the membership still equals `stored`. The change continues if the caller
    /// cancels, because a voter change has two steps and must not stop after the first.
    pub(crate) async fn change(
        &self,
        stored: &StoredMembership,
        change: ChangeMembers<u64, ReplicaInfo>,
        deadline: Instant,
    ) -> Result<(), MembershipError> {
        let last_membership_log_id = *stored.log_id();
        let (done, changed) = oneshot::channel();
        let context = Arc::clone(&self.context);
        self.context.raft_tasks.spawn("membership change", async move {
            let Some(running) = context.running() else {
                return;
            };
            let unchanged = Precondition::LastMembershipLogId { last_membership_log_id };
            // A removed voter leaves the group instead of becoming a learner.
            let keep_removed = false;
            let result = async {
                // A new leader must commit an entry before it changes the membership, and a
                // linearizable read waits for that commit. If the read fails, the membership change
                // also fails and reports why.
                let _ = running.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
                let changed = running.raft.change_membership_if(change, keep_removed, [unchanged]);
                let response = changed.await?;
                await_published(running, response.log_id.index).await;
                Ok(response)
            };
            tokio::select! {
                () = context.stop.cancelled() => {}
                // A failure to send the result is ignored, because the caller may have stopped
                // waiting.
                result = result => drop(done.send(outcome(result))),
            }
        });
        match self.context.clock.timeout_at(deadline, changed).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(MembershipError::Stopping),
            Err(_) => Err(MembershipError::Unknown {
                reason: "the membership change was not committed before the deadline".to_owned(),
            }),
        }
    }

    /// Completes voter changes that a former leader left in a joint configuration.
    pub(crate) async fn settle_changes(self: Arc<Self>) {
        let context = Arc::clone(&self.context);
        loop {
            tokio::select! {
                () = context.stop.cancelled() => return,
                () = context.clock.sleep(SETTLE_AFTER) => {}
            }
            let Ok(running) = self.leading() else {
                continue;
            };
            let committed =
                running.raft.server_metrics().borrow_watched().committed_membership_config.clone();
            let Ok(_turn) = self.change_lock.try_lock() else {
                continue;
            };
            if committed.get_joint_config().len() > 1 {
                let nothing_more = ChangeMembers::AddVoterIds(BTreeSet::new());
                let deadline = context.clock.now() + SETTLE_AFTER;
                let settled = self.change(&committed, nothing_more, deadline).await;
                tracing::info!(?settled, "resumed an interrupted change of the Raft voter set");
            }
        }
    }
}

/// Returns the latest membership, which may be uncommitted.
pub(crate) fn stored(running: &Running) -> Arc<StoredMembership> {
    let metrics = running.raft.server_metrics();
    metrics.borrow_watched().membership_config.clone()
}

/// Waits until [`stored`] returns the membership at log index `index`, or a later one. Raft answers
/// a change before it publishes the result, and the caller's next request depends on that result.
async fn await_published(running: &Running, index: u64) {
    let mut metrics = running.raft.server_metrics();
    while index_of(&metrics.borrow_watched().membership_config) < index {
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// A replica's replication progress, as tracked by the leader.
struct Progress {
    matched: Option<u64>,
    lag: u64,
}

fn progress_of(running: &Running, id: u64) -> Option<Progress> {
    let metrics = running.raft.metrics();
    let metrics = metrics.borrow_watched();
    let matched = metrics.replication.as_ref()?.get(&id)?.map(|matched| matched.index);
    let after = |index: Option<u64>| index.map_or(0, |index| index + 1);
    let lag = after(metrics.last_log_index).saturating_sub(after(matched));
    Some(Progress { matched, lag })
}

fn is_settled_voter(stored: &StoredMembership, id: u64) -> bool {
    let sets = stored.get_joint_config();
    sets.len() == 1 && sets.iter().all(|set| set.contains(&id))
}

fn outcome(result: WriteResult) -> Result<(), MembershipError> {
    let error = match result {
        Ok(_) => return Ok(()),
        Err(RaftError::Fatal(_)) => return Err(MembershipError::Stopping),
        Err(RaftError::APIError(error)) => error,
    };
    Err(match error {
        ClientWriteError::ForwardToLeader(forward) => {
            MembershipError::NotLeader { leader: forward.leader_id.map(ReplicaId) }
        }
        ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => {
            MembershipError::InProgress
        }
        ClientWriteError::ChangeMembershipError(ChangeMembershipError::LearnerNotFound(found)) => {
            MembershipError::NotFound { id: ReplicaId(found.node_id) }
        }
        ClientWriteError::PreconditionFailed(_) => MembershipError::InProgress,
        ClientWriteError::LogEntryDiscarded(_) | ClientWriteError::ChangeMembershipError(_) => {
            MembershipError::Unknown { reason: error.to_string() }
        }
    })
}
