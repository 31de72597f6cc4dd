use std::collections::BTreeMap;

use navarch_provider::timestamp;
use serde::{Deserialize, Serialize};

/// An audit log entry for one request, or for the delayed effect of an earlier request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditLogEntry {
    /// Sequence number. It starts at 1 and has no gaps.
    pub seq: u64,
    /// Time of the entry, in milliseconds since the Unix epoch. Serialized as RFC 3339.
    #[serde(rename = "at", with = "timestamp::required")]
    pub at_ms: u64,
    /// The HTTP method.
    pub method: String,
    /// The request's `navarch-session` header, which identifies the leader that sent it.
    pub session: Option<u64>,
    /// The request's `idempotency-key` header. For a request about an existing machine, the key
    /// that launched it.
    pub idempotency_key: Option<String>,
    /// The cloud's ID of the machine that the request launched or referred to.
    pub instance_id: Option<String>,
    /// The request's effect on the number of machines.
    pub effect: Effect,
    /// Number of live machines per pool after the request. Pools without machines are omitted.
    pub live_by_pool: BTreeMap<String, u32>,
    /// The caller's `user-agent` header and remote address.
    pub caller: String,
}

/// The effect of a request on the number of machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Effect {
    /// A machine was launched.
    Created,
    /// A machine was terminated.
    Terminated,
    /// The number of machines did not change.
    #[default]
    None,
}
