use std::fmt;

use bytes::Bytes;
use openraft::{
    EntryPayload,
    alias::{EntryOf, LeaderIdOf, LogIdOf, SnapshotMetaOf, StoredMembershipOf, VoteOf},
};

openraft::declare_raft_types!(
    /// The openraft type configuration. A leader is identified by term and replica ID, so two
    /// successive leaders can share a term, and a term alone is not a fencing token.
    pub(crate) TypeConfig:
        D = Payload,
        R = Answer,
        NodeId = u64,
        Node = ReplicaInfo,
);

/// A log position: the ID of the leader that wrote the entry, and its index.
pub(crate) type LogId = LogIdOf<TypeConfig>;
/// A leader's term and replica ID.
pub(crate) type LeaderId = LeaderIdOf<TypeConfig>;
/// A Raft vote. The vote is committed once a quorum has granted it.
pub(crate) type Vote = VoteOf<TypeConfig>;
/// A Raft log entry.
pub(crate) type Entry = EntryOf<TypeConfig>;
/// The payload of a log entry: blank, a proposal or a membership.
pub(crate) type LogEntryPayload = EntryPayload<Payload, Membership>;
/// The group's voters and learners.
pub(crate) type Membership = openraft::Membership<u64, ReplicaInfo>;
/// A membership and the ID of the log entry that introduced it.
pub(crate) type StoredMembership = StoredMembershipOf<TypeConfig>;
/// The last log ID and the membership that a snapshot covers.
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;

/// The opaque bytes of a proposal. Clones share the buffer.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Payload(pub(crate) Bytes);

impl fmt::Debug for Payload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Payload({} bytes)", self.0.len())
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} bytes", self.0.len())
    }
}

/// The state machine's opaque response. It is empty for entries that contain no proposal.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Answer(pub(crate) Bytes);

impl fmt::Debug for Answer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Answer({} bytes)", self.0.len())
    }
}

/// A replica's entry in the membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplicaInfo {
    /// The name that the operator gave the replica.
    pub(crate) name: String,
    /// The replica's peer address, as `HOST:PORT`.
    pub(crate) address: String,
    /// The address that clients connect to, as `HOST:PORT`.
    pub(crate) public_address: String,
    /// The ID of the replica's data directory. No other directory is accepted for this replica ID,
    /// so that a wiped replica cannot vote twice.
    pub(crate) store_id: String,
}
