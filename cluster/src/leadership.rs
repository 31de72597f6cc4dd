use crate::replica_id::ReplicaId;

/// This replica's view of the group's leadership.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The Raft term. Two successive leaders can share a term, so it is not a fencing token by
    /// itself.
    pub term: u64,
    /// The current leader, if known.
    pub leader: Option<ReplicaId>,
    /// Whether this replica is the leader and a quorum has confirmed it within the lease.
    pub local: bool,
    /// Whether this replica won an election but has no quorum acknowledgment yet, so it cannot
    /// propose.
    pub just_elected: bool,
    /// Whether this replica considers itself the leader but its lease has expired. Another replica
    /// may already be the leader.
    pub cut_off: bool,
}

impl Leadership {
    /// Returns whether this replica is a leader with a valid lease, or awaits its first quorum
    /// acknowledgment.
    pub fn is_elected(&self) -> bool {
        self.local || self.just_elected
    }
}
