use std::{
    fmt, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use navarch_host::{Clock, Network, ServerSocket, Spawner, Stream};
use tokio::{net::lookup_host, sync::Semaphore};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::{ClientAddress, ListenError, ListenerConfig, connection::Connections, worker::Worker};
use crate::Bridge;

/// The pause after an accept that failed for want of resources, such as file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Refused connections are told in the log this often at most.
const REFUSAL_NOTICE: Duration = Duration::from_secs(10);

const TOO_MANY: &str =
    "too many connections; raise the limit of open files (ulimit -n) or add replicas";

/// Permits of the semaphore that counts open connections: far above any limit, and within its bound on every platform.
const PERMITS: u32 = u32::MAX >> 3;

/// An open port that nobody answers yet.
#[derive(Debug)]
pub struct Listener {
    port: ServerSocket,
    address: SocketAddr,
    config: ListenerConfig,
    counts: Arc<ListenerCounts>,
    limit: Limit,
}

/// Tells how many connections may be open now.
struct Limit(Box<dyn Fn() -> usize + Send + Sync>);

impl fmt::Debug for Limit {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Limit").field(&self.0()).finish()
    }
}

/// What a listener has seen since it was opened.
#[derive(Debug)]
pub struct ListenerCounts {
    accepted: AtomicU64,
    refused: AtomicU64,
    places: Arc<Semaphore>,
}

impl ListenerCounts {
    /// Connections accepted and served.
    pub fn accepted(&self) -> u64 {
        self.accepted.load(Ordering::Relaxed)
    }

    /// Connections open now.
    pub fn open(&self) -> usize {
        (PERMITS as usize).saturating_sub(self.places.available_permits())
    }

    /// Connections closed at once because there were too many.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }
}

impl Listener {
    /// Opens the port.
    ///
    /// # Errors
    ///
    /// An address that does not resolve or is not this machine's, or a port in use.
    pub async fn bind(network: &dyn Network, config: ListenerConfig) -> Result<Self, ListenError> {
        let named = &config.address;
        let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for address in resolve(named).await? {
            match open(network, address).await {
                Ok((port, address)) => {
                    let most = config.max_connections;
                    let counts = ListenerCounts {
                        accepted: AtomicU64::new(0),
                        refused: AtomicU64::new(0),
                        places: Arc::new(Semaphore::new(PERMITS as usize)),
                    };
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

    /// Replaces [`ListenerConfig::max_connections`] with a limit that can change. `limit` is asked for each new
    /// connection. Open connections stay if it falls.
    #[doc(hidden)]
    pub fn with_limit(self, limit: impl Fn() -> usize + Send + Sync + 'static) -> Self {
        Self { limit: Limit(Box::new(limit)), ..self }
    }

    /// The address that it listens on, with the real port where the configured one is 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Counters of connections, for metrics.
    pub fn counts(&self) -> Arc<ListenerCounts> {
        Arc::clone(&self.counts)
    }

    /// Serves until the bridge's token is cancelled, then closes the port, lets calls in progress end for at
    /// most [`ListenerConfig::drain`], and cuts off the rest. Connections are shared out over `runtimes`.
    pub async fn serve(self, bridge: Bridge, clock: Clock, runtimes: Vec<Arc<dyn Spawner>>) {
        let Self { port, address, config, counts, limit } = self;
        let stopping = bridge.stopping().clone();
        let drain = config.drain;
        let worker = |spawner: Arc<dyn Spawner>| {
            let (bridge, config) = (bridge.clone(), config.clone());
            let connections = Connections::new(bridge, config, clock.clone(), Arc::clone(&spawner));
            Arc::new(Worker::new(connections, spawner))
        };
        let acceptor = Acceptor {
            workers: runtimes.into_iter().map(worker).collect(),
            counts: Arc::clone(&counts),
            limit,
            cut_off: CancellationToken::new(),
        };
        info!(%address, "serving");
        tokio::select! {
            () = acceptor.accept(&port, &clock) => {}
            () = stopping.cancelled() => {}
        }
        drop(port);
        let ended = clock.timeout(drain, counts.places.acquire_many(PERMITS)).await;
        if ended.is_err() {
            let left = counts.open();
            warn!(%address, left, "cutting off connections that did not end in time");
            acceptor.cut_off.cancel();
        }
    }
}

struct Acceptor {
    workers: Vec<Arc<Worker>>,
    counts: Arc<ListenerCounts>,
    limit: Limit,
    cut_off: CancellationToken,
}

impl Acceptor {
    async fn accept(&self, port: &ServerSocket, clock: &Clock) {
        let mut next_notice = clock.now();
        loop {
            match port.accept().await {
                Ok((stream, peer)) => {
                    if !self.admit(stream, ClientAddress(peer.ip())) && clock.now() >= next_notice {
                        let (limit, refused) = (self.limit.0(), self.counts.refused());
                        warn!(%peer, limit, refused, "{TOO_MANY}");
                        next_notice = clock.now() + REFUSAL_NOTICE;
                    }
                }
                // The client was gone again before it was accepted.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    warn!(%error, "cannot accept connections; raise the limit of open files (ulimit -n)");
                    clock.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Serves `stream`, or closes it if there is no place for it.
    fn admit(&self, stream: Stream, from: ClientAddress) -> bool {
        let place = Arc::clone(&self.counts.places).try_acquire_owned().ok();
        // The count of open connections includes this one.
        let Some(place) = place.filter(|_| self.counts.open() <= self.limit.0().max(1)) else {
            self.counts.refused.fetch_add(1, Ordering::Relaxed);
            return false;
        };
        self.counts.accepted.fetch_add(1, Ordering::Relaxed);
        let Some(worker) = self.workers.iter().min_by_key(|worker| worker.open()) else {
            return false;
        };
        if let Err(error) = worker.take((stream, from), place, self.cut_off.clone()) {
            debug!(%error, "a connection could not be served");
        }
        true
    }
}

/// The addresses that `named` stands for, in the order of trial.
async fn resolve(named: &str) -> Result<Vec<SocketAddr>, ListenError> {
    let unusable = |source| ListenError::Address { address: named.to_owned(), source };
    if let Some(port) = named.strip_prefix(':') {
        let port = port
            .parse()
            .map_err(|error| unusable(io::Error::new(io::ErrorKind::InvalidInput, error)))?;
        // The first takes IPv4 as well; the second is for machines without IPv6.
        return Ok(vec![
            (Ipv6Addr::UNSPECIFIED, port).into(),
            (Ipv4Addr::UNSPECIFIED, port).into(),
        ]);
    }
    Ok(lookup_host(named).await.map_err(unusable)?.collect())
}

async fn open(
    network: &dyn Network,
    address: SocketAddr,
) -> io::Result<(ServerSocket, SocketAddr)> {
    let port = network.listen(address).await?;
    let address = port.address()?;
    Ok((port, address))
}
