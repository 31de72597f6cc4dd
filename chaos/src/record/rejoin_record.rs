use serde::{Deserialize, Serialize};

use crate::report::Spread;

/// The time that a wiped replica needs to become ready again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RejoinRecord {
    /// The number of nodes in the group's state.
    pub nodes: u64,
    /// The size of the snapshot sent to the replica in bytes, or 0 if none was sent.
    pub snapshot_bytes: u64,
    /// The time from starting with an empty disk until the replica is ready.
    pub took: Spread,
}
