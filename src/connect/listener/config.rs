use std::{sync::Arc, time::Duration};

use tokio_rustls::rustls::ServerConfig;

/// The listen address and connection limits of the API port.
#[derive(Clone, Debug)]
pub struct ListenerConfig {
    /// The listen address: `host:port`, or `:port` for all interfaces.
    pub address: String,
    /// The TLS configuration, or `None` to serve plaintext. See [`super::load_tls`].
    pub tls: Option<Arc<ServerConfig>>,
    /// The maximum number of open connections. Further connections are closed immediately, so that
    /// their clients fail over to another replica.
    pub max_connections: usize,
    /// The timeout for a new connection's TLS handshake, and separately for its first bytes.
    pub opening_timeout: Duration,
    /// The timeout for receiving the next request's headers on an HTTP/1.1 connection, including
    /// idle time. It exceeds the idle timeout of clients (90 s in Go), so that they never write to
    /// a closing connection.
    pub idle_timeout: Duration,
    /// How long a client may leave a response unread before it is disconnected.
    pub write_timeout: Duration,
    /// The interval between keep-alive pings to an idle HTTP/2 client, and also the timeout for its
    /// reply. The default exceeds the agents' heartbeat interval, so that they need no pings, and is
    /// below the 60 s after which many proxies close an idle connection.
    pub keepalive_interval: Duration,
    /// The maximum number of concurrent calls on one HTTP/2 connection.
    pub max_streams: u32,
    /// The maximum size of a request's headers in bytes, including the URL.
    pub max_header_bytes: u32,
    /// How long in-flight calls may continue after shutdown begins.
    pub drain: Duration,
}

impl ListenerConfig {
    /// Returns a configuration for `address` without TLS, for up to 20,000 connections.
    pub fn new(address: impl Into<String>) -> Self {
        Self {
            address: address.into(),
            tls: None,
            max_connections: 20_000,
            opening_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(120),
            write_timeout: Duration::from_secs(60),
            keepalive_interval: Duration::from_secs(50),
            max_streams: 1_024,
            max_header_bytes: 64 * 1024,
            drain: Duration::from_secs(5),
        }
    }
}
