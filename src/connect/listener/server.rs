use std::{
    fmt, io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use navarch_host::{Clock, Network, ServerSocket, Spawner, Stream, listen_addresses};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::{ClientAddress, ListenError, ListenerConfig, connection::Connections, worker::Worker};
use crate::Bridge;

/// The pause after an accept fails for lack of resources, such as file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The minimum interval between log warnings about refused connections.
const REFUSAL_NOTICE: Duration = Duration::from_secs(10);

const TOO_MANY: &str =
    "too many connections; raise the limit of open files (ulimit -n) or add replicas";

/// The size of the semaphore that counts open connections. It is far above any connection limit,
/// and within the semaphore's maximum on every platform.
const PERMITS: u32 = u32::MAX >> 3;

/// With TLS, one in this many connections is reserved for operators.
const RESERVED_SHARE: usize = 64;

/// A bound API port that is not serving connections yet.
#[derive(Debug)]
pub struct Listener {
    port: ServerSocket,
    address: SocketAddr,
    config: ListenerConfig,
    counts: Arc<ListenerCounts>,
    limit: Limit,
}

/// A callback that returns the current connection limit.
struct Limit(Box<dyn Fn() -> usize + Send + Sync>);

impl fmt::Debug for Limit {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Limit").field(&self.0()).finish()
    }
}

/// A listener's connection counters.
#[derive(Debug)]
pub struct ListenerCounts {
    accepted: AtomicU64,
    refused: AtomicU64,
    permits: Arc<Semaphore>,
    /// The connection limit when the last client connected.
    limit: AtomicUsize,
}

impl Default for ListenerCounts {
    fn default() -> Self {
        let permits = Arc::new(Semaphore::new(PERMITS as usize));
        let limit = AtomicUsize::new(usize::MAX);
        Self { accepted: AtomicU64::new(0), refused: AtomicU64::new(0), permits, limit }
    }
}

impl ListenerCounts {
    pub(super) fn record_refusal(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns whether only the connections that are reserved for operators are left.
    pub(super) fn is_nearly_full(&self) -> bool {
        let limit = self.limit.load(Ordering::Relaxed);
        self.open() > limit - limit / RESERVED_SHARE
    }

    /// Returns the total number of accepted connections.
    pub fn accepted(&self) -> u64 {
        self.accepted.load(Ordering::Relaxed)
    }

    /// Returns the number of currently open connections.
    pub fn open(&self) -> usize {
        (PERMITS as usize).saturating_sub(self.permits.available_permits())
    }

    /// Returns the total number of connections refused because of the connection limit or a backlog
    /// of TLS handshakes.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }
}

impl Listener {
    /// Binds the configured address.
    ///
    /// # Errors
    ///
    /// Fails if the address does not resolve, does not belong to this machine, or is in use.
    pub async fn bind(network: &dyn Network, config: ListenerConfig) -> Result<Self, ListenError> {
        let named = &config.address;
        let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
        let unusable = |source| ListenError::Address { address: named.clone(), source };
        for address in listen_addresses(named).await.map_err(unusable)? {
            match open(network, address).await {
                Ok((port, address)) => {
                    let most = config.max_connections;
                    let counts = ListenerCounts::default();
                    let limit = Limit(Box::new(move || most));
                    return Ok(Self { port, address, config, counts: Arc::new(counts), limit });
                }
                Err(error) => {
                    let in_use = error.kind() == io::ErrorKind::AddrInUse;
                    failure = error;
                    if in_use {
                        break;
                    }
                }
            }
        }
        Err(ListenError::bind(named, failure))
    }

    /// Replaces [`ListenerConfig::max_connections`] with a dynamic limit. `limit` is called for
    /// each new connection. Lowering it does not close open connections.
    #[doc(hidden)]
    pub fn with_limit(self, limit: impl Fn() -> usize + Send + Sync + 'static) -> Self {
        Self { limit: Limit(Box::new(limit)), ..self }
    }

    /// Returns the bound address, with the assigned port if the configured port is 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the connection counters, for metrics.
    pub fn counts(&self) -> Arc<ListenerCounts> {
        Arc::clone(&self.counts)
    }

    /// Serves connections, distributed over `runtimes`, until the shutdown token of `bridge` is
    /// canceled. Then closes the port, waits up to [`ListenerConfig::drain`] for in-flight calls,
    /// and aborts the rest.
    pub async fn serve(self, bridge: Bridge, clock: Clock, runtimes: Vec<Arc<dyn Spawner>>) {
        let Self { port, address, config, counts, limit } = self;
        let stopping = bridge.stopping().clone();
        let drain = config.drain;
        let worker = |spawner: Arc<dyn Spawner>| {
            let (bridge, config) = (bridge.clone(), config.clone());
            let connections = Connections::new(
                bridge,
                config,
                clock.clone(),
                Arc::clone(&spawner),
                Arc::clone(&counts),
            );
            Arc::new(Worker::new(connections, spawner))
        };
        let acceptor = Acceptor {
            workers: runtimes.into_iter().map(worker).collect(),
            counts: Arc::clone(&counts),
            limit,
            has_reserve: config.tls.is_some(),
            cut_off: CancellationToken::new(),
        };
        info!(%address, "serving");
        tokio::select! {
            () = acceptor.accept(&port, &clock) => {}
            () = stopping.cancelled() => {}
        }
        drop(port);
        let ended = clock.timeout(drain, counts.permits.acquire_many(PERMITS)).await;
        if ended.is_err() {
            let left = counts.open();
            warn!(%address, left, "closing connections that are still open after the drain timeout");
            acceptor.cut_off.cancel();
        }
    }
}

struct Acceptor {
    workers: Vec<Arc<Worker>>,
    counts: Arc<ListenerCounts>,
    limit: Limit,
    /// Whether some connections are reserved for operators.
    has_reserve: bool,
    cut_off: CancellationToken,
}

impl Acceptor {
    async fn accept(&self, port: &ServerSocket, clock: &Clock) {
        let mut next_notice = clock.now();
        loop {
            match port.accept().await {
                Ok((stream, peer)) => {
                    let is_admitted = self.admit(stream, ClientAddress(peer.ip()));
                    let is_full = !is_admitted || self.has_reserve && self.counts.is_nearly_full();
                    if is_full && clock.now() >= next_notice {
                        let (limit, refused) = (self.limit.0(), self.counts.refused());
                        warn!(%peer, limit, refused, "{TOO_MANY}");
                        next_notice = clock.now() + REFUSAL_NOTICE;
                    }
                }
                // The client disconnected before the connection was accepted.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    self.counts.record_refusal();
                    if clock.now() >= next_notice {
                        warn!(%error, "cannot accept connections; raise the limit of open files (ulimit -n)");
                        next_notice = clock.now() + REFUSAL_NOTICE;
                    }
                    clock.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Hands `stream` to the least loaded worker. Closes it and returns false if the connection
    /// limit is reached.
    fn admit(&self, stream: Stream, from: ClientAddress) -> bool {
        let permit = Arc::clone(&self.counts.permits).try_acquire_owned().ok();
        let limit = self.limit.0().max(1);
        self.counts.limit.store(limit, Ordering::Relaxed);
        // The connection limit is checked with `<=`, because the count of open connections already
        // includes the new one.
        let Some(permit) = permit.filter(|_| self.counts.open() <= limit) else {
            self.counts.record_refusal();
            return false;
        };
        self.counts.accepted.fetch_add(1, Ordering::Relaxed);
        let Some(worker) = self.workers.iter().min_by_key(|worker| worker.open()) else {
            return false;
        };
        if let Err(error) = worker.take(stream, from, permit, self.cut_off.clone()) {
            debug!(%error, "cannot hand a client connection to a worker thread");
        }
        true
    }
}

async fn open(
    network: &dyn Network,
    address: SocketAddr,
) -> io::Result<(ServerSocket, SocketAddr)> {
    let port = network.listen(address).await?;
    let address = port.address()?;
    Ok((port, address))
}
