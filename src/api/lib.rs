//! Everything that answers calls, on one port: Connect, gRPC and gRPC-Web alike.
//!
//! A call travels `listener` → `connect` (one protocol inside) → `gate` (who is it, what may it) →
//! `dispatcher` (here, or one hop to the leader) → a handler: convert, propose or read, convert.
//!
//! | file | holds |
//! |---|---|
//! | `routes` | the table of methods: where each is carried out, by what, who may call it |
//! | `concerns` | what a call is about, for callers who have some of the pools |
//! | `gate` | tokens, deadlines, request ids |
//! | `bought_machine` | machines that prove that they were bought |
//! | `principal` | who was admitted, and by which token |
//! | `other_replicas` | whether an agent could call another replica |
//! | `dispatcher` | to the handlers, here or at the leader |
//! | `forward_to_leader` | the way to the leader, with retries under one request id |
//! | `hint` | where clients reach the leader |
//! | `relay` | the leader's end of a relayed call |
//! | `frame` | requests and answers as HTTP |
//! | `services` | reflection and health |
//! | `call` | what a handler gets |
//! | `handler` | handlers as bytes in and bytes out |
//! | `errors` | outcomes and failures as status codes |
//! | `page` | paging of lists |
//! | `waiters` | polls that wait for commands |
//! | `deliveries` | notes in the log that commands reached their agents |
//! | `register_pace` | when nodes that nobody knows should register |
//! | `tell_leader` | puts what a replica has to tell into the log, where another one leads |
//! | `watchers` | those who watch the journal, and what is sent to all of them |
//! | `ui` | the fleet in a browser |
//! | `day`, `gpu_figures`, `disk` | what the pages show and the log does not have |
//! | `refusals` | calls with tokens that admit nobody, for the journal |
//! | `strangers` | how slowly such calls are answered |
//! | `weaknesses` | what strangers could make use of, for the status |
//! | `probes` | `/healthz`, `/readyz`, `/metrics` |
//! | `event_stream` | the journal for browsers |
//! | `program` | this program, for the agents of new machines |
//! | `grpc_timeout` | the deadline of a gRPC call |
//! | `metrics`, `exposition` | the series behind `/metrics`, and their text, made by one thread at a time |
//! | `call_series`, `health_series`, `backup_series` | those of calls, of health rules, and of backups |
//! | `agent/`, `operator/`, `cluster/` | one file a method, one service each |

mod agent;
mod auth;
mod call;
mod cluster;
mod deliveries;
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

#[allow(deprecated, reason = "programs that use the old names go on working")]
pub use self::dispatch::dispatcher::Forward;
#[doc(hidden)]
pub use self::{auth::principal::is_node_secret, operator::ProviderSource};
pub use self::{
    auth::{
        authorizer::{TokenGate, Tokens},
        warnings::{CertificateProblems, Doors},
    },
    call::{Api, ApiParts, ControllerReports},
    dispatch::{dispatcher::Dispatcher, relay::RelayedCalls},
    endpoints::{
        agent_binary::program,
        event_stream::event_stream,
        probes::{probes, probes_behind},
        services::services,
    },
    other_replicas::OwnNames,
    ui::ui,
};
