//! The API server. Serves Connect, gRPC and gRPC-Web on one port.
//!
//! A call passes through `listener` → `connect` (converts every protocol to gRPC) → `gate`
//! (authentication and authorization) → `dispatcher` (runs the call locally or forwards it to the
//! leader) → a handler, which decodes the request, proposes or reads, and encodes the response.
//!
//! | module | purpose |
//! |---|---|
//! | `routes` | method table: where each method runs, its handler, who may call it |
//! | `concerns` | the subject of a call, for tokens that are scoped to some pools |
//! | `gate` | tokens, deadlines, request ids |
//! | `bought_machine` | registration of launched instances with a launch credential |
//! | `principal` | the authenticated caller and its token |
//! | `other_replicas` | whether an agent can fail over to another replica |
//! | `dispatcher` | routes calls to local handlers or to the leader |
//! | `forward_to_leader` | forwarding to the leader, with retries under one request id |
//! | `hint` | the leader's API address, for clients |
//! | `relay` | the leader's side of a forwarded call |
//! | `frame` | gRPC framing of requests and responses |
//! | `services` | reflection and health |
//! | `call` | shared state and per-call context for handlers |
//! | `handler` | type-erased handlers that take and return bytes |
//! | `errors` | conversion of errors to status codes |
//! | `page` | pagination |
//! | `waiters` | long polls for commands |
//! | `deliveries` | records command delivery in the log |
//! | `register_pace` | rate limit for the registration of unknown nodes |
//! | `tell_leader` | sends a follower's internal records to the leader |
//! | `watchers` | event log watchers and their shared broadcast |
//! | `ui` | the web UI |
//! | `day`, `gpu_figures`, `disk` | data for the web UI that is not replicated |
//! | `refusals` | reports failed authentication in the event log |
//! | `strangers` | delays responses to failed authentication |
//! | `weaknesses` | security warnings for the status |
//! | `probes` | `/healthz`, `/readyz`, `/metrics` |
//! | `event_stream` | the event log as server-sent events |
//! | `program` | serves this binary to new instances |
//! | `grpc_timeout` | parses the deadline of a gRPC call |
//! | `metrics`, `exposition` | the metrics at `/metrics`, and their cached text |
//! | `call_series`, `health_series`, `backup_series` | metrics for calls, health rules and backups |
//! | `agent/`, `operator/`, `cluster/` | one service each, with one file per method |

mod agent;
mod auth;
mod call;
mod cluster;
mod deliveries;
mod deprecated;
mod dispatch;
mod endpoints;
mod errors;
mod metrics;
mod operator;
mod other_replicas;
mod paging;
#[doc(hidden)]
pub mod redundancy;
mod registration_limiter;
mod ui;
mod waiters;
mod watchers;

#[doc(hidden)]
pub use self::{auth::principal::is_node_secret, operator::ProviderSource};
pub use self::{
    auth::{
        authorizer::{TokenAuthorizer, Tokens},
        warnings::{CertificateProblems, SecuritySettings},
    },
    call::{Api, ApiParts, ControllerReports},
    dispatch::{dispatcher::Dispatcher, relay::RelayedCalls},
    endpoints::{
        agent_binary::program,
        event_stream::event_stream,
        probes::{probes, probes_behind},
        services::services,
    },
    other_replicas::ReplicaAddresses,
    ui::ui,
};
#[allow(deprecated, reason = "released name")]
pub use self::{
    deprecated::{Doors, OwnNames, TokenGate},
    dispatch::dispatcher::Forward,
};
