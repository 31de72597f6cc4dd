use serde::{Deserialize, Serialize};

/// The events that one event log watch received, across all reconnects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// The name of the watcher.
    pub watcher: String,
    /// The event log index after which the watch started.
    pub since: u64,
    /// The number of times that the watch reconnected.
    pub resumed: u64,
    /// The event indices, in the order received.
    pub indices: Vec<u64>,
}

/// An inclusive time range, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// The start of the range.
    pub from_ms: u64,
    /// The inclusive end of the range.
    pub until_ms: u64,
}

impl Window {
    /// Returns whether the range contains `at_ms`.
    pub fn holds(&self, at_ms: u64) -> bool {
        (self.from_ms..=self.until_ms).contains(&at_ms)
    }
}

/// A period in which a node's agent sent every scheduled heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatWindow {
    /// The node ID.
    pub node_id: String,
    /// The cloud ID of the node's instance, or empty for a standalone node.
    pub machine: String,
    /// The start and end of the period.
    pub window: Window,
}

/// A network partition that disconnected some of a pool's agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CutOff {
    /// The pool name.
    pub pool: String,
    /// The percentage of the pool that was disconnected.
    pub percent: u32,
    /// The period from the start of the partition until its last possible effect on the pool.
    pub window: Window,
    /// The maximum number of replacement instances that may be launched while the partition affects
    /// the pool.
    pub most_replaced: u32,
}

/// An agent's record of one command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The node ID.
    pub node_id: String,
    /// The command ID.
    pub command_id: String,
    /// The number of times that the command was delivered.
    pub deliveries: u32,
    /// The number of times that the command was executed.
    pub executions: u32,
}
