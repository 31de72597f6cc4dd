use std::time::Duration;

use openraft::{Instant as _, ServerState, async_runtime::watch::WatchReceiver as _};

use crate::{
    context::{Context, Running},
    health::{ReplicaState, assess},
    leadership::Leadership,
    levels::{Build, LevelHold},
    log_store::LogSyncs,
    replica_id::ReplicaId,
    vitals::Vitals,
};

/// The minimum time without a response before a replica counts as unreachable. Shorter gaps between
/// responses are normal on a busy host.
const MIN_CONTACT_LIMIT: Duration = Duration::from_secs(2);

/// One replica's view of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupStatus {
    /// The group's ID, or `None` if this replica has not joined a group.
    pub cluster_id: Option<String>,
    /// This replica's ID, or `None` if it has not joined a group.
    pub local: Option<ReplicaId>,
    /// This replica's name.
    pub name: String,
    /// The unique ID of this replica's data directory.
    pub store_id: String,
    /// The latest Raft term that this replica has seen.
    pub term: u64,
    /// The current leader, if known.
    pub leader: Option<ReplicaId>,
    /// The index of the last entry that this replica knows to be committed.
    pub committed: u64,
    /// Index of the last entry that this replica has applied.
    pub applied: u64,
    /// Index of the last entry in this replica's log.
    pub last_log: u64,
    /// Index of the last entry that this replica's newest snapshot covers.
    pub snapshot: u64,
    /// Whether an operator has pinned the group's feature level, as known to this replica.
    pub level_hold: LevelHold,
    /// Statistics on this replica's log syncs since startup.
    pub log_syncs: LogSyncs,
    /// Time since the last contact with the leader. If there is no leader, the time since this
    /// replica last knew of a leader, which may have been itself. `None` on the leader, and if no
    /// leader was ever known.
    pub leader_contact: Option<Duration>,
    /// How this replica learned that a restored group has replaced its group, if it did.
    pub superseded: Option<String>,
    /// Describes a difference between the replicas' states that no majority decides.
    pub state_mismatch: Option<String>,
    /// All replicas in the latest membership, ordered by ID.
    pub replicas: Vec<ReplicaStatus>,
}

/// The status of one replica, as seen by the reporting replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The replica's ID.
    pub id: ReplicaId,
    /// The replica's name.
    pub name: String,
    /// The replica's peer address.
    pub address: String,
    /// The address that clients connect to.
    pub public_address: String,
    /// The unique ID of the replica's data directory.
    pub store_id: String,
    /// The replica's build, or `None` if it has not responded since the reporting replica started.
    pub build: Option<Build>,
    /// The replica's disk and certificate health, or `None` if it has not responded since the
    /// reporting replica started.
    pub vitals: Option<Vitals>,
    /// The replica's role.
    pub role: Role,
    /// Whether the replica is a voter.
    pub voter: bool,
    /// The last log index that the replica is known to have. The leader reports this for all
    /// replicas, and other replicas only for themselves.
    pub matched: Option<u64>,
    /// The number of log entries by which the replica lags. Only the leader reports this.
    pub lag: Option<u64>,
    /// The time since the replica last responded to the leader. Only the leader reports this. For a
    /// replica that never responded, it is `None` until the replica counts as unreachable, and then
    /// the time since the election.
    pub last_contact: Option<Duration>,
    /// The replica's health.
    pub state: ReplicaState,
    /// Why the replica is unhealthy or unreachable, or empty if no reason is known.
    pub problem: String,
}

/// A replica's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Role {
    /// Accepts proposals and replicates the log.
    Leader,
    /// Stores the log and votes in elections.
    Follower,
    /// Stores the log but does not vote.
    Learner,
}

pub(crate) fn status(context: &Context) -> GroupStatus {
    let mut status = GroupStatus {
        name: context.config.name.clone(),
        store_id: context.store_id.clone(),
        log_syncs: context.syncs.read(),
        level_hold: context.levels.hold().into(),
        superseded: context.health.superseded.get().map(str::to_owned),
        state_mismatch: context.state_check.mismatch(),
        ..GroupStatus::default()
    };
    if let Some(running) = context.running() {
        fill(&mut status, context, running);
        assess(context, &mut status);
    }
    status
}

/// Returns the time without contact after which a replica counts as unreachable. It is at least one
/// lease, which spans several heartbeats.
pub(crate) fn contact_limit(context: &Context) -> Duration {
    context.lease().max(MIN_CONTACT_LIMIT)
}

fn leader_contact(context: &Context, leadership: Leadership) -> Option<Duration> {
    match leadership.leader {
        Some(_) if leadership.local => None,
        Some(_) => context.leader_contact(),
        // Without a leader, report how long ago a leader was last known. The time since the last
        // message from a leader would wrongly include any period in which this replica was the
        // leader.
        None => context.leader_known.borrow().map(|known| context.clock.now().since(known)),
    }
}

/// Returns the time since this replica was elected in `term`, once that is long enough for a silent
/// follower to count as unreachable.
fn overdue_since_election(context: &Context, term: u64) -> Option<Duration> {
    let (_, at) = context.elected.borrow().filter(|(elected_in, _)| *elected_in == term)?;
    Some(context.clock.now().since(at)).filter(|since| *since > contact_limit(context))
}

/// Returns the number of entries up to and including `index`.
fn after(index: Option<u64>) -> u64 {
    index.map_or(0, |index| index + 1)
}

fn fill(status: &mut GroupStatus, context: &Context, running: &Running) {
    let metrics = running.raft.metrics();
    let metrics = metrics.borrow_watched().clone();
    let leadership = *context.leadership.borrow();
    let own_id = running.identity.replica_id;
    let last_log = metrics.last_log_index;
    status.cluster_id = Some(running.identity.cluster_id.clone());
    status.local = Some(ReplicaId(own_id));
    status.term = metrics.current_term;
    status.leader = leadership.leader;
    status.committed = metrics.local_committed.map_or(0, |log_id| log_id.index);
    status.applied = metrics.last_applied.map_or(0, |log_id| log_id.index);
    status.last_log = last_log.unwrap_or(0);
    status.snapshot = metrics.snapshot.map_or(0, |log_id| log_id.index);
    let leads = metrics.state == ServerState::Leader;
    status.leader_contact = leader_contact(context, leadership);
    let overdue = overdue_since_election(context, metrics.current_term);
    let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
    for (&id, info) in metrics.membership_config.nodes() {
        let voter = voters.contains(&id);
        let role = match (leadership.leader == Some(ReplicaId(id)), voter) {
            (true, _) => Role::Leader,
            (false, true) => Role::Follower,
            (false, false) => Role::Learner,
        };
        let replicated = metrics.replication.as_ref().and_then(|all| all.get(&id));
        let matched = match id == own_id {
            true => last_log,
            false => replicated.and_then(|matched| matched.map(|log_id| log_id.index)),
        };
        let last_ack = metrics.heartbeat.as_ref().and_then(|all| all.get(&id).copied().flatten());
        status.replicas.push(ReplicaStatus {
            id: ReplicaId(id),
            name: info.name.clone(),
            address: info.address.clone(),
            public_address: info.public_address.clone(),
            store_id: info.store_id.clone(),
            build: if id == own_id {
                Some(context.levels.own().clone())
            } else {
                context.levels.of(id)
            },
            vitals: match id == own_id {
                true => context.vitals.own(),
                false => context.vitals.of(id),
            },
            role,
            voter,
            matched,
            lag: leads.then(|| after(last_log).saturating_sub(after(matched))),
            last_contact: last_ack
                .map(|last_ack| last_ack.elapsed())
                .or(overdue)
                .filter(|_| leads && id != own_id),
            state: ReplicaState::Unknown,
            problem: String::new(),
        });
    }
}
