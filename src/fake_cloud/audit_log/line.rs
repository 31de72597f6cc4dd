use navarch_provider::Machine;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::entry::AuditLogEntry;

/// A line of the audit log file: an entry and the data needed to replay its effect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Line {
    /// The entry that `GET /v1/ledger` returns.
    #[serde(flatten)]
    pub entry: AuditLogEntry,
    /// The state change to replay, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
}

/// A state change recorded in the audit log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "kind")]
pub enum Change {
    /// A machine was launched.
    Bought {
        /// The machine in its running state.
        machine: Box<Machine>,
        /// The body of the launch request.
        body: Value,
    },
    /// A machine was terminated or vanished.
    Ended {
        /// The machine's id.
        id: String,
        /// Whether the machine disappeared from the API instead of being listed as terminated.
        vanished: bool,
    },
    /// A launch request was accepted and takes effect later.
    Delayed {
        /// The request's idempotency key.
        key: String,
        /// The body of the launch request.
        body: String,
        /// The time at which the launch takes effect, in milliseconds since the Unix epoch.
        due_ms: u64,
    },
    /// A launch request that an injected fault had delayed was rejected when it finally ran.
    Dropped {
        /// The request's idempotency key.
        key: String,
    },
    /// The agent of a live machine was started or stopped.
    Agent {
        /// The machine's id.
        id: String,
        /// Whether the agent is running after the change.
        on: bool,
    },
}
