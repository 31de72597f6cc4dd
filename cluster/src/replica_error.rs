use std::{io, path::PathBuf};

use crate::{error::StoreError, replica_id::ReplicaId};

/// An error from starting a replica.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration is invalid.
    #[error("invalid cluster configuration: {0}")]
    Config(String),
    /// The peer port could not be bound.
    #[error(
        "cannot listen for peers on {address}: {source}; stop the process that uses the port, or \
         set another address"
    )]
    Listen {
        /// The configured listen address.
        address: String,
        /// The underlying error.
        source: io::Error,
    },
    /// A certificate or key cannot be used.
    #[error("invalid TLS configuration for the peer port: {0}")]
    Tls(#[from] crate::tls::TlsError),
    /// A non-loopback peer address is configured without TLS.
    #[error(
        "peer traffic would be unencrypted: {address} is not a loopback address; create \
         certificates with `navarch tls init` and set the cluster's TLS files, or use loopback \
         addresses only"
    )]
    PlaintextOffLoopback {
        /// The first non-loopback address.
        address: String,
    },
    /// The data directory cannot be read or written.
    #[error("data directory {path}: {source}")]
    DataDir {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The data directory belongs to another replica, or its files are inconsistent.
    #[error("data directory {path} cannot be used: {reason}")]
    WrongData {
        /// The data directory.
        path: PathBuf,
        /// The mismatch and how to fix it.
        reason: String,
    },
    /// The log or the snapshots could not be opened.
    #[error(transparent)]
    Storage(#[from] StoreError),
    /// `bootstrap` is set, but the group cannot be formed safely.
    #[error("bootstrap refused: {0}")]
    Bootstrap(String),
    /// A thread or runtime did not start.
    #[error("cannot start {what}: {source}")]
    Runtime {
        /// The thread or runtime that failed to start.
        what: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// Raft failed during startup.
    #[error("Raft did not start: {0}")]
    Raft(String),
    /// Startup was canceled.
    #[error("startup was canceled")]
    Cancelled,
}

/// An error from a proposal. Only after [`ProposeError::Unknown`] may the proposal still take
/// effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This replica is not the leader. Nothing was proposed.
    #[error("not the leader; {}", describe_leader(.leader))]
    NotLeader {
        /// The current leader, if known.
        leader: Option<ReplicaId>,
    },
    /// The proposal may or may not take effect. Retry it only with the same request ID.
    #[error("the outcome of the proposal is unknown: {reason}")]
    Unknown {
        /// The reason why no result arrived.
        reason: String,
    },
    /// The proposal queue is full. Nothing was proposed.
    #[error("the proposal queue is full ({limit} proposals); try again later")]
    Overloaded {
        /// The queue's capacity.
        limit: usize,
    },
    /// The proposal exceeds the size limit. Nothing was proposed.
    #[error("a proposal of {bytes} bytes is over the limit of {limit} bytes; make it smaller")]
    TooLarge {
        /// The proposal's size in bytes.
        bytes: usize,
        /// The size limit in bytes.
        limit: usize,
    },
    /// This replica is shutting down, was removed, or failed; nothing was proposed.
    #[error("this replica is stopping")]
    Stopping,
}

/// An error from exporting a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// This replica has not joined a group yet.
    #[error("this replica belongs to no group yet; try another replica")]
    NotFormed,
    /// Another export is running. Exports are serialized because they use disk space and CPU.
    #[error(
        "another snapshot export is in progress; try again when it is done, or use another \
         replica"
    )]
    Busy,
    /// The state machine did not produce the snapshot in time.
    #[error("the snapshot export timed out; try again, or use another replica")]
    Late,
    /// The temporary snapshot file could not be written or read.
    #[error("the snapshot could not be written: {0}")]
    Store(#[from] StoreError),
    /// This replica is shutting down or was removed.
    #[error("this replica is stopping")]
    Stopping,
}

/// An error from a linearizable read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader confirmed a read index before the deadline.
    #[error("no leader confirmed the read in time: {reason}")]
    NoLeader {
        /// The most recent failure.
        reason: String,
    },
    /// The read index is known, but this replica did not apply it before the deadline.
    #[error("this replica did not catch up to Raft log index {index} in time to serve the read")]
    Behind {
        /// The log index that the read waited for.
        index: u64,
    },
    /// The read queue is full.
    #[error("the read queue is full ({limit} reads); try again later")]
    Overloaded {
        /// The queue's capacity.
        limit: usize,
    },
    /// This replica is shutting down, was removed, or failed.
    #[error("this replica is stopping")]
    Stopping,
}

/// An error from a relayed call. Only after [`RelayError::Unknown`] may the call have been
/// executed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RelayError {
    /// No leader was known before the deadline.
    #[error("no leader is known")]
    NoLeader,
    /// The call was not sent to the leader.
    #[error("the call did not reach the leader: {reason}")]
    NotSent {
        /// The reason why the call was not sent.
        reason: String,
    },
    /// The receiving replica is not the leader and did not execute the call.
    #[error("the call reached a replica that is not the leader")]
    NotLeader,
    /// The relay queue is full. The call was not sent.
    #[error("the queue of calls to the leader is full ({limit} calls); try again later")]
    Overloaded {
        /// The queue's capacity.
        limit: usize,
    },
    /// The call was sent, but no response arrived.
    #[error("the call was sent to the leader, but no response arrived: {reason}")]
    Unknown {
        /// The reason why no response arrived.
        reason: String,
    },
    /// This replica is shutting down, was removed, or failed.
    #[error("this replica is stopping")]
    Stopping,
}

/// An error from a membership change or leadership transfer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// This replica is not the leader, so it cannot change the membership.
    #[error("not the leader; {}", describe_leader(.leader))]
    NotLeader {
        /// The current leader, if known.
        leader: Option<ReplicaId>,
    },
    /// The replica to add is unreachable.
    #[error("replica {name:?} is unreachable at {address}: {reason}; start it first")]
    Unreachable {
        /// The replica's name.
        name: String,
        /// The replica's peer address.
        address: String,
        /// The reason why the call to the replica failed.
        reason: String,
    },
    /// The replica at the address is not eligible to join.
    #[error("replica {name:?} at {address} cannot be added: {reason}")]
    Refused {
        /// The replica's name.
        name: String,
        /// The replica's peer address.
        address: String,
        /// The reason for the rejection and how to fix it.
        reason: String,
    },
    /// The replica is not a member of the group.
    #[error("no replica {id} in the group")]
    NotFound {
        /// The requested replica ID.
        id: ReplicaId,
    },
    /// The removal would leave the group without voters.
    #[error("replica {id} is the only voter; promote another one first")]
    LastVoter {
        /// The requested replica ID.
        id: ReplicaId,
    },
    /// After the change, the voters that respond would not be a majority.
    #[error(
        "after this change, only {live} of {voters} voters would be live, so the group could not \
         accept writes; first restart or remove {missing}"
    )]
    NoMajority {
        /// The number of voters after the change.
        voters: usize,
        /// How many of them respond to the leader and have caught up.
        live: usize,
        /// The names of the others.
        missing: String,
    },
    /// The learner did not catch up before the deadline.
    #[error("replica {id} is {lag} entries behind and did not catch up in time; try again later")]
    Behind {
        /// The requested replica ID.
        id: ReplicaId,
        /// The number of log entries by which the learner lags.
        lag: u64,
    },
    /// Another membership change is in progress.
    #[error("another membership change is in progress; try again later")]
    InProgress,
    /// The target of a leadership transfer is not a reachable voter, or did not take over.
    #[error("cannot transfer leadership to replica {id}: {reason}")]
    BadTarget {
        /// The ID of the target replica.
        id: ReplicaId,
        /// The reason why the transfer failed.
        reason: String,
    },
    /// The change may or may not take effect; it is safe to repeat.
    #[error(
        "the outcome of the membership change is unknown: {reason}; the change is safe to repeat"
    )]
    Unknown {
        /// The reason why no result arrived.
        reason: String,
    },
    /// This replica is shutting down, was removed, or failed.
    #[error("this replica is stopping")]
    Stopping,
}

fn describe_leader(leader: &Option<ReplicaId>) -> String {
    match leader {
        Some(id) => format!("replica {id} is the leader"),
        None => "no leader is known".to_owned(),
    }
}
