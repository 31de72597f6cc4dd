use std::sync::Arc;

use crate::time::LogTime;

/// Whether a node is sending heartbeats.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Liveness {
    /// The last heartbeat is within the timeout.
    #[default]
    Beating,
    /// The node was declared lost after its heartbeat timeout.
    Lost(Loss),
}

/// The details of a lost node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The time at which the node was declared lost.
    pub at: LogTime,
    /// The last heartbeat before the loss, if any. A later heartbeat clears the loss.
    pub last_seen: Option<LogTime>,
    /// The reason that the node was declared lost.
    pub reason: Arc<str>,
}

/// A node's last heartbeat that was written to the Raft log. It is not part of the node record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastSeen {
    /// The time of the heartbeat, by the leader's clock.
    pub at: LogTime,
    /// Mean GPU utilization from 0 to 100 percent, if known.
    pub utilization: Option<u8>,
}
