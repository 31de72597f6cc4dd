use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use futures::{Stream, StreamExt as _, future, stream};
use navarch_host::{Clock, Instant, Network, ServerSocket, open_files_limit};
use navarch_proto::peer::peer_service_server::PeerServiceServer;
use tonic::{Request, service::interceptor::InterceptedService};

use super::{
    channels::server_builder,
    connections::{ConnectionState, Connections, PeerStream, SWEEP_INTERVAL},
    limits::MAX_MESSAGE_BYTES,
    service::PeerPortService,
};
use crate::{
    context::{Context, StopReason},
    replica_error::StartError,
    tls::PeerTls,
};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after an accept fails for lack of resources, such as file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The minimum interval between warnings about connections.
const NOTICE_INTERVAL: Duration = Duration::from_secs(60);

/// The listening socket of the peer port. It is bound before the data directory is opened.
pub(crate) struct PeerPort {
    port: ServerSocket,
    tls: Option<Arc<PeerTls>>,
}

impl PeerPort {
    /// Listens on `address` (`HOST:PORT`). Call this on the Raft runtime.
    pub(crate) async fn bind(
        network: &dyn Network,
        address: &str,
        tls: Option<Arc<PeerTls>>,
    ) -> Result<Self, StartError> {
        let port = network
            .listen_at(address)
            .await
            .map_err(|source| StartError::Listen { address: address.to_owned(), source })?;
        Ok(Self { port, tls })
    }

    pub(crate) fn local_address(&self) -> Option<SocketAddr> {
        self.port.address().ok()
    }

    /// Serves peer calls until the replica stops, then waits for in-flight calls.
    pub(crate) async fn serve(self, service: Arc<PeerPortService>, context: Arc<Context>) {
        let (address, clock) = (self.local_address(), context.clock.clone());
        let service = PeerServiceServer::from_arc(service)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        let service = InterceptedService::new(service, |request: Request<()>| {
            request.extensions().get::<Arc<ConnectionState>>().inspect(|one| one.record_call());
            Ok(request)
        });
        let acceptor = Acceptor {
            port: self.port,
            connections: Connections::default(),
            next_sweep: clock.now() + SWEEP_INTERVAL,
            next_notice: clock.now(),
            clock: clock.clone(),
        };
        let accepted = stream::unfold(acceptor, async |mut acceptor| {
            let stream = acceptor.accept().await;
            Some((stream, acceptor))
        });
        let incoming = match self.tls {
            Some(tls) => accept_tls(accepted, tls, clock).boxed(),
            None => accepted.boxed(),
        };
        let stop = context.stop.clone().cancelled_owned();
        let served = server_builder()
            .add_service(service)
            .serve_with_incoming_shutdown(incoming.map(io::Result::Ok), stop)
            .await;
        match served {
            Ok(()) => tracing::debug!(?address, "the peer port is closed"),
            Err(error) => {
                let reason = crate::tls::describe(&error);
                context.stop_with(StopReason::Failed(format!("the peer port failed: {reason}")));
            }
        }
    }
}

struct Acceptor {
    port: ServerSocket,
    connections: Connections,
    next_sweep: Instant,
    next_notice: Instant,
    clock: Clock,
}

impl Acceptor {
    async fn accept(&mut self) -> PeerStream {
        loop {
            if self.next_sweep <= self.clock.now() {
                self.connections.close_silent();
                self.next_sweep = self.clock.now() + SWEEP_INTERVAL;
            }
            match self.clock.timeout_at(self.next_sweep, self.port.accept()).await {
                Ok(Ok((stream, from))) => {
                    let state = Arc::default();
                    if self.connections.add(from.ip(), &state, open_files_limit()) {
                        self.warn(&format!("too many connections, the latest from {from}"));
                        // The displaced connection gives up its descriptor before the next one comes.
                        tokio::task::yield_now().await;
                    }
                    return PeerStream { stream, state };
                }
                Ok(Err(error)) if error.kind() != io::ErrorKind::ConnectionAborted => {
                    self.warn(&format!("cannot accept connections: {error}"));
                    self.clock.sleep(ACCEPT_PAUSE).await;
                }
                Ok(Err(_)) | Err(_) => {}
            }
        }
    }

    fn warn(&mut self, problem: &str) {
        if self.next_notice <= self.clock.now() {
            tracing::warn!("peer port: {problem}; only replicas should be able to reach this port");
            self.next_notice = self.clock.now() + NOTICE_INTERVAL;
        }
    }
}

/// Performs TLS handshakes concurrently, so that a slow client does not block others. The limit on
/// connections also bounds the handshakes.
fn accept_tls(
    accepted: impl Stream<Item = PeerStream> + Send,
    tls: Arc<PeerTls>,
    clock: Clock,
) -> impl Stream<Item = PeerStream> + Send {
    let handshakes = accepted.map(move |raw| {
        let (tls, clock, state) = (Arc::clone(&tls), clock.clone(), Arc::clone(&raw.state));
        async move {
            let handshake = tls.accept(navarch_host::Stream::Other(Box::new(raw)));
            match clock.timeout(HANDSHAKE_TIMEOUT, handshake).await.ok()? {
                Ok(stream) => Some(PeerStream { stream, state }),
                Err(error) => {
                    tracing::debug!(%error, "a TLS handshake at the peer port failed");
                    None
                }
            }
        }
    });
    handshakes.buffer_unordered(usize::MAX).filter_map(future::ready)
}
