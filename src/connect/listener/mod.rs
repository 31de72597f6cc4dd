//! The listener for the API port. Serves HTTP/1.1 and HTTP/2, with or without TLS.
//!
//! | module | purpose |
//! |---|---|
//! | `server` | [`Listener`]: binds, accepts connections and shuts down |
//! | `config` | [`ListenerConfig`]: address, certificate and connection limits |
//! | `worker` | a runtime that serves connections |
//! | `connection` | serves one connection |
//! | `handshakes` | paces TLS handshakes |
//! | `pending_responses` | detects responses that a client does not read |
//! | `io` | protocol detection and write timeouts |
//! | `tls` | [`load_tls`]: certificate and key files |
//! | `timer`, `executor` | timer and executor adapters for hyper |
//! | `error` | [`ListenError`], [`TlsError`] |

mod config;
mod connection;
mod error;
mod executor;
mod handshakes;
mod io;
mod pending_responses;
mod server;
mod timer;
mod tls;
mod worker;

/// The client's IP address, stored in the extensions of every request.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct ClientAddress(pub std::net::IpAddr);

pub use config::ListenerConfig;
pub use error::{ListenError, TlsError};
pub use server::{Listener, ListenerCounts};
pub use tls::{PublicCertificate, load_tls};
