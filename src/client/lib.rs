//! A client that calls a group of replicas as if it were one server.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`Client`] (`balancing`) | The entry point: `call` for unary methods, `watch_events` for the event log, `save_snapshot` for backups |
//! | [`rpc`] | One type per RPC method |
//! | [`ClientOptions`], [`CallOptions`] | Per-client and per-call settings |
//! | [`Answer`], [`CallError`], [`Failure`] | Call results and errors |
//! | `call` | The retry and failover loop of one call |
//! | `shared` | State shared by all clones of a client and their calls |
//! | `picker`, `replica`, `backoff` | Replica selection, failure tracking and retry delays |
//! | `slot` | Opens one connection for all calls that are waiting for it |
//! | `connection`, `exchange`, `incoming` | An HTTP/2 connection and the requests on it |
//! | `address`, `tls`, `metadata` | Endpoints, TLS settings and request headers |
//!
//! A call ends with a response, a permanent error, or its deadline. If an attempt cannot connect,
//! loses its connection, times out or returns `unavailable`, the client immediately tries the next
//! replica. It backs off only after trying all replicas. Retries of a write carry the same request
//! ID.

mod address;
mod answer;
mod backoff;
mod balancing;
mod call;
mod connection;
mod error;
mod exchange;
mod incoming;
mod latest_restore;
mod metadata;
mod options;
mod picker;
mod replica;
pub mod rpc;
mod shared;
mod slot;
mod tls;

pub use address::is_same_endpoint;
pub use answer::Answer;
#[doc(hidden)]
pub use backoff::{Backoff, MinDelay};
pub use balancing::Client;
pub use error::{CallError, ClientError, Failure};
pub use options::{Balance, CallOptions, ClientOptions};
pub use rpc::Rpc;
