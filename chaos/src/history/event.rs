use serde::{Deserialize, Serialize};

use super::{Operation, Value};

/// The start of a call, or its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    /// The client is about to send the call.
    Invoke,
    /// The call succeeded.
    Ok,
    /// The call was rejected and will never take effect.
    Fail,
    /// The outcome is unknown. The call may have taken effect or may do so later.
    Info,
}

/// A history entry that records the start or the outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Microseconds since the start of the run. Informational only, because checkers use event
    /// order.
    pub at_us: u64,
    /// The client ID. Each client has at most one call in flight.
    pub client: u32,
    /// The call ID, shared by the call's start and outcome events.
    pub call: u64,
    /// Whether this event starts the call or records its outcome.
    pub kind: EventKind,
    /// The requested operation.
    pub operation: Operation,
    /// The value in the response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The log index that the response reflects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// The error message, or empty if the call succeeded.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub why: String,
}
