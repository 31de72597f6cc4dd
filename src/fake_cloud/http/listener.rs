use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use axum::{Router, body::Body};
use hyper::{Request, Response, body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::{conn::auto::Builder, graceful::GracefulShutdown},
};
use navarch_host::{Clock, Spawner};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
};
use tokio_util::sync::CancellationToken;
use tower::Service as _;

use super::{fault_scope::Peer, reply::DropConnection};
use crate::FakeCloudError;

/// Maximum number of concurrent connections. Further connections wait in the accept backlog.
const CONNECTION_LIMIT: usize = 4_096;

/// Timeout for reading a request's headers.
const HEAD_TIMEOUT: Duration = Duration::from_secs(15);

/// How long in-flight requests may continue after shutdown starts.
const DRAIN_LIMIT: Duration = Duration::from_secs(2);

/// Pause after a failed `accept`, which usually means that file descriptors are exhausted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A listening socket.
#[derive(Debug)]
pub(crate) struct Listener {
    socket: TcpListener,
    address: SocketAddr,
}

/// The error that makes the server close a connection without a response, for an injected fault.
#[derive(Debug, thiserror::Error)]
#[error("connection closed without a response by an injected fault")]
struct Dropped;

impl Listener {
    /// Binds a listener to `address`.
    pub(crate) async fn bind(address: &str) -> Result<Self, FakeCloudError> {
        let bound = async {
            let socket = TcpListener::bind(address).await?;
            let address = socket.local_addr()?;
            Ok(Self { socket, address })
        };
        bound.await.map_err(|source: io::Error| FakeCloudError::Listen {
            address: address.to_owned(),
            source,
        })
    }

    /// Returns the bound address.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves `router` until `stop` is canceled, then briefly drains in-flight requests.
    pub(crate) async fn serve(
        self,
        router: Router,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
        stop: CancellationToken,
    ) {
        let graceful = GracefulShutdown::new();
        let permits = Arc::new(Semaphore::new(CONNECTION_LIMIT));
        let cut = CancellationToken::new();
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => break,
                accepted = accept(&self.socket, &permits) => accepted,
            };
            let (stream, peer, permit) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    clock.sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let connection = serve_connection(stream, peer, router.clone(), &graceful);
            let cut = cut.clone();
            spawner.spawn("fake-cloud-connection", async move {
                tokio::select! {
                    () = connection => {}
                    () = cut.cancelled() => {}
                }
                drop(permit);
            });
        }
        // Remaining connections are closed after the timeout, because a fault may delay a response
        // for minutes.
        let _ = clock.timeout(DRAIN_LIMIT, graceful.shutdown()).await;
        cut.cancel();
    }
}

type Accepted = (TcpStream, SocketAddr, tokio::sync::OwnedSemaphorePermit);

async fn accept(socket: &TcpListener, permits: &Arc<Semaphore>) -> io::Result<Accepted> {
    let permit = Arc::clone(permits).acquire_owned().await;
    let permit = permit.map_err(io::Error::other)?;
    let (stream, peer) = socket.accept().await?;
    stream.set_nodelay(true)?;
    Ok((stream, peer, permit))
}

fn serve_connection(
    stream: TcpStream,
    peer: SocketAddr,
    router: Router,
    graceful: &GracefulShutdown,
) -> impl Future<Output = ()> + Send + use<> {
    let service = service_fn(move |mut request: Request<Incoming>| {
        let mut router = router.clone();
        request.extensions_mut().insert(Peer(peer));
        async move {
            let response: Response<Body> = match router.call(request).await {
                Ok(response) => response,
                Err(never) => match never {},
            };
            if response.extensions().get::<DropConnection>().is_some() {
                return Err(Dropped);
            }
            Ok(response)
        }
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
    let connection = builder.serve_connection(TokioIo::new(stream), service).into_owned();
    let connection = graceful.watch(connection);
    async move {
        // Connection errors are only logged at debug level, because the client sees them too.
        if let Err(error) = connection.await {
            tracing::debug!(%peer, error, "connection ended");
        }
    }
}
