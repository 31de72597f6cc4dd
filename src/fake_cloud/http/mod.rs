//! The fake cloud's HTTP server.
//!
//! | file | contents |
//! |---|---|
//! | `router.rs` | routing, authentication, and errors for unknown paths and methods |
//! | `service.rs` | the state that the handlers share |
//! | `fault_scope.rs` | caller identification, and fault injection before and after a request |
//! | `instances.rs` | the provider protocol's handlers |
//! | `control.rs` | handlers for faults, kills, command receipts and heartbeat periods |
//! | `ledger_stream.rs` | streams the audit log |
//! | `reply.rs` | error responses |
//! | `listener.rs` | limits connections, and drops them when a fault requires it |

mod control;
mod fault_scope;
pub(super) mod instances;
mod ledger_stream;
mod listener;
mod reply;
mod router;
mod service;

pub(super) use listener::Listener;
pub(super) use reply::DropConnection;
pub(super) use router::router;
pub(super) use service::Service;
