//! The members of the replica group, for controllers that could stop one.

use navarch_cluster::ReplicaState;

use crate::FleetStore;

/// One replica, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// The replica's name.
    pub name: String,
    /// Whether the replica counts toward the majority.
    pub is_voter: bool,
    /// Whether the replica is known to acknowledge writes.
    pub is_live: bool,
}

impl FleetStore {
    /// Returns the group's replicas. A single-process group has none.
    #[doc(hidden)]
    pub fn group_members(&self) -> Vec<GroupMember> {
        let all = self.consensus().group_status().into_iter().flat_map(|status| status.replicas);
        all.map(|replica| GroupMember {
            name: replica.name,
            is_voter: replica.voter,
            is_live: replica.state == ReplicaState::Live,
        })
        .collect()
    }
}
