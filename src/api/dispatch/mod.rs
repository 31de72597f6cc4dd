//! Routes a call to its handler, on this replica or on the leader, and tracks the calls that wait
//! or are rate limited.

pub(crate) mod admission;
pub(crate) mod deliveries;
pub(crate) mod dispatcher;
pub(crate) mod eligibility;
pub(crate) mod forward_to_leader;
pub(crate) mod frame;
pub(crate) mod grpc_timeout;
pub(crate) mod handler;
pub(crate) mod hint;
mod in_process;
pub(crate) mod overload;
pub(crate) mod propose_at_leader;
pub(crate) mod registration_limiter;
pub(crate) mod relay;
pub(crate) mod routes;
pub(crate) mod state;
pub(crate) mod waiters;
pub(crate) mod watchers;
