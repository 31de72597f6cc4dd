//! The API server. Serves Connect, gRPC and gRPC-Web on one port.
//!
//! A call passes through `navarch_connect` (accepts the connection and converts every protocol to
//! gRPC) → `auth::authorizer` (authentication and authorization) → `dispatch::dispatcher` (runs the
//! call locally or forwards it to the leader) → a handler, which decodes the request, proposes or
//! reads, and encodes the response.
//!
//! The modules form layers. A module imports only from its own layer and from the rows above it.
//!
//! | layer | modules |
//! |---|---|
//! | state | the `state` modules of `auth`, `dispatch` and `metrics`, and everything they import |
//! | context | `call`: [`Api`] and the per-call context that a handler receives |
//! | handlers | `agent`, `operator`, `group`: one service each, with one file per method |
//! | routing | `dispatch::routes` (the method table), `dispatch::dispatcher`, `dispatch::relay` |
//! | entry points | `auth::authorizer`, `endpoints` (probes, events), `metrics::registry`, `ui`, `local`, `background` |

mod agent;
mod auth;
mod background;
mod call;
mod dispatch;
mod durations;
mod endpoints;
mod errors;
mod group;
mod local;
mod metrics;
#[doc(hidden)]
pub mod node_counts;
mod operator;
mod other_replicas;
mod paging;
mod placement;
mod pool_info;
mod problem_list;
#[doc(hidden)]
pub mod redundancy;
#[doc(hidden)]
pub mod sentences;
mod shown_clauses;
#[doc(hidden)]
pub mod ticket;
mod turns;
mod ui;
mod unpriced;

#[doc(hidden)]
pub use self::{
    agent::command_parameters::check_command_parameters,
    auth::principal::is_node_secret,
    call::ProviderSource,
    endpoints::openapi::{openapi, openapi_route},
    local::LocalApi,
};
pub use self::{
    auth::{
        authorizer::{TokenAuthorizer, Tokens, is_agent_method},
        remote_callers::{LocalOnly, for_api_callers},
        warnings::{CertificateProblems, SecuritySettings},
    },
    call::{Api, ApiParts, ControllerReports},
    dispatch::{dispatcher::Dispatcher, relay::RelayedCalls},
    endpoints::{
        agent_binary::program, event_stream::event_stream, probes::probes, services::services,
    },
    other_replicas::ReplicaAddresses,
    ui::ui,
};
