use std::{ops::RangeInclusive, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use navarch_cluster::{
    Applied, GroupStatus, Leadership, LevelHold, MembershipError, ProposeError, ReadError, Replica,
    ReplicaBuild, ReplicaId,
};
use navarch_host::Instant;
use tokio::sync::watch;

/// The consensus operations that the store and the leader need. Implemented by a Raft replica, and
/// by [`LocalGroup`](super::LocalGroup) for tests, simulations and embedding applications.
///
/// [`Consensus::propose`] provides read-your-writes consistency: the updated fleet state is
/// published before the call returns.
#[async_trait]
pub trait Consensus: Send + Sync + 'static {
    /// Replicates and applies `payload`. Succeeds only on the leader.
    async fn propose(&self, payload: Bytes, deadline: Instant) -> Result<Applied, ProposeError>;

    /// Waits until this replica has applied every entry committed before the call, and returns that
    /// commit index.
    async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError>;

    /// Returns a receiver for the current leader and term.
    fn leadership(&self) -> watch::Receiver<Leadership>;

    /// Returns whether this replica is the leader and a quorum acknowledged a message sent within
    /// the last `age`.
    fn quorum_acknowledged_within(&self, age: Duration) -> bool;

    /// Returns the lower median of the wall clocks of a majority of replicas, in milliseconds since
    /// the Unix epoch.
    async fn majority_wall_clock(&self, deadline: Instant) -> Result<u64, ReadError>;

    /// Transfers leadership to the most up-to-date other voter and returns its ID. Succeeds only on
    /// the leader.
    async fn hand_over(&self, deadline: Instant) -> Result<ReplicaId, MembershipError>;

    /// Queries the build of every replica in the group. The default returns an empty list, which
    /// suits a single-process group.
    async fn ask_builds(&self) -> Vec<ReplicaBuild> {
        Vec::new()
    }

    /// Returns whether an operator has pinned the group at its current feature level.
    fn level_hold(&self) -> LevelHold {
        LevelHold::default()
    }

    /// Returns this replica's view of the group, or `None` for a single-process group.
    #[doc(hidden)]
    fn group_status(&self) -> Option<GroupStatus> {
        None
    }

    /// Returns how this replica learned that a restored group has replaced its group, if it did.
    #[doc(hidden)]
    fn superseded(&self) -> Option<&str> {
        None
    }

    /// Returns the lower and upper median of the voters' wall clocks, if they are known.
    #[doc(hidden)]
    fn median_wall_clock(&self) -> Option<RangeInclusive<u64>> {
        None
    }
}

#[async_trait]
impl Consensus for Replica {
    async fn propose(&self, payload: Bytes, deadline: Instant) -> Result<Applied, ProposeError> {
        Replica::propose(self, payload, deadline).await
    }

    async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError> {
        Replica::read_index(self, deadline).await
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        Replica::leadership(self)
    }

    fn quorum_acknowledged_within(&self, age: Duration) -> bool {
        Replica::quorum_acknowledged_within(self, age)
    }

    async fn majority_wall_clock(&self, deadline: Instant) -> Result<u64, ReadError> {
        Replica::majority_wall_clock(self, deadline).await
    }

    async fn hand_over(&self, deadline: Instant) -> Result<ReplicaId, MembershipError> {
        self.transfer_leader(None, deadline).await
    }

    async fn ask_builds(&self) -> Vec<ReplicaBuild> {
        Replica::ask_builds(self).await
    }

    fn level_hold(&self) -> LevelHold {
        Replica::level_hold(self)
    }

    fn group_status(&self) -> Option<GroupStatus> {
        Some(self.status())
    }

    fn superseded(&self) -> Option<&str> {
        Replica::superseded(self)
    }

    fn median_wall_clock(&self) -> Option<RangeInclusive<u64>> {
        Replica::median_wall_clock(self)
    }
}
