use std::{io, pin::pin, sync::Arc};

use futures::TryFutureExt as _;
use hyper::{Request, body::Incoming, service::service_fn};
use hyper_util::{rt::TokioIo, server::conn::auto};
use navarch_host::{ClientKind, Clock, Spawner, Stream};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use tokio_rustls::{
    LazyConfigAcceptor,
    rustls::{ServerConfig, server::Acceptor},
    server::TlsStream,
};
use tracing::debug;

use super::{
    ClientAddress, ListenerConfig, ListenerCounts,
    executor::SpawnerExecutor,
    handshakes::HandshakeQueue,
    io::{GuardedIo, Opening},
    pending_responses::PendingResponses,
    timer::ClockTimer,
};
use crate::Bridge;

/// The first byte of every TLS connection (RFC 8446, section 5.1: a record of type `handshake`).
const TLS_HANDSHAKE: u8 = 22;

/// The maximum number of bytes drained from a plaintext client before closing, so that it receives
/// the error response.
const UNREAD_LIMIT: u64 = 64 * 1024;

/// The response to a plaintext request on a TLS port. Only HTTP/1.1 clients can parse it.
const TLS_REQUIRED_RESPONSE: &str = "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n\
     this port speaks TLS: use https://\n";

/// The state shared by all connections of a listener.
pub(super) struct Connections {
    bridge: Bridge,
    clock: Clock,
    config: ListenerConfig,
    handshakes: HandshakeQueue,
    http1: auto::Builder<SpawnerExecutor>,
    http2: auto::Builder<SpawnerExecutor>,
}

impl Connections {
    pub(super) fn new(
        bridge: Bridge,
        config: ListenerConfig,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
        counts: Arc<ListenerCounts>,
    ) -> Self {
        let timer = ClockTimer::new(clock.clone());
        let mut builder = auto::Builder::new(SpawnerExecutor(spawner));
        builder
            .http1()
            .timer(timer.clone())
            .header_read_timeout(config.idle_timeout)
            .max_buf_size(usize::try_from(config.max_header_bytes).unwrap_or(usize::MAX));
        builder
            .http2()
            .timer(timer)
            .keep_alive_interval(config.keepalive_interval)
            .keep_alive_timeout(config.keepalive_interval)
            .max_concurrent_streams(config.max_streams)
            .max_header_list_size(config.max_header_bytes);
        Self {
            bridge,
            handshakes: HandshakeQueue::new(clock.clone(), counts),
            clock,
            config,
            http1: builder.clone().http1_only(),
            http2: builder.http2_only(),
        }
    }

    /// Serves one connection until it closes. Every agent has a connection, so the future of `open`
    /// is boxed to free its memory after the handshake.
    pub(super) async fn serve(&self, stream: Stream, from: ClientAddress) {
        let opened = tokio::select! {
            opened = Box::pin(self.open(stream)) => opened,
            // No request has arrived yet, so closing the connection loses nothing.
            () = self.bridge.stopping().cancelled() => return,
        };
        match opened {
            Ok((stream, opening)) => self.serve_http(stream, opening, from).await,
            Err(error) => debug!(%error, "a connection ended before its first request"),
        }
    }

    /// Performs the TLS handshake, if any, and reads the first bytes.
    async fn open(&self, stream: Stream) -> io::Result<(Stream, Opening)> {
        let (limit, timed_out) = (self.config.opening_timeout, |_| io::ErrorKind::TimedOut);
        let mut stream = match (&self.config.tls, stream) {
            (None, stream) => stream,
            (Some(tls), Stream::Tcp(stream)) => {
                let accepted = self.clock.timeout(limit, accept_tls(tls, &self.handshakes, stream));
                Stream::Other(Box::new(accepted.await.map_err(timed_out)??))
            }
            (Some(_), Stream::Other(_)) => {
                return Err(io::Error::other("TLS is supported only on real TCP connections"));
            }
        };
        let opening = self.clock.timeout(limit, Opening::read(&mut stream)).await;
        Ok((stream, opening.map_err(timed_out)??))
    }

    async fn serve_http(&self, stream: Stream, opening: Opening, from: ClientAddress) {
        let stopping = self.bridge.stopping();
        let builder = if opening.is_http2() { &self.http2 } else { &self.http1 };
        let timeout = self.config.write_timeout;
        let io = GuardedIo::new(stream, opening, self.clock.clone(), timeout);
        let bridge = self.bridge.clone();
        let answers = PendingResponses::new(self.clock.clone());
        let watching = Arc::clone(&answers);
        let service = service_fn(move |mut request: Request<Incoming>| {
            request.extensions_mut().insert(from);
            let (answer, answers) = (bridge.call(request), Arc::clone(&watching));
            answer.map_ok(move |response| response.map(|body| answers.watch(body)))
        });
        let mut connection = pin!(builder.serve_connection(TokioIo::new(io), service));
        let serving = async {
            tokio::select! {
                ended = connection.as_mut() => ended,
                () = stopping.cancelled() => {
                    connection.as_mut().graceful_shutdown();
                    connection.await
                }
            }
        };
        tokio::select! {
            ended = serving => if let Err(error) = ended {
                debug!(error, "a client connection ended with an error");
            },
            () = answers.stalled(timeout) => {
                debug!("closing a connection whose client stopped reading a response");
            }
        }
    }
}

/// Performs the server side of a TLS handshake. A plaintext client gets an HTTP error response.
async fn accept_tls(
    tls: &Arc<ServerConfig>,
    queue: &HandshakeQueue,
    mut stream: TcpStream,
) -> io::Result<TlsStream<TcpStream>> {
    let mut first = [0];
    let length = stream.peek(&mut first).await?;
    if length > 0 && first != [TLS_HANDSHAKE] {
        stream.write_all(TLS_REQUIRED_RESPONSE.as_bytes()).await?;
        // Closing with unread bytes would send a TCP reset, and the client would lose the response.
        stream.shutdown().await?;
        let mut rest = (&mut stream).take(UNREAD_LIMIT);
        tokio::io::copy(&mut rest, &mut tokio::io::sink()).await?;
        return Err(io::Error::other("the client does not speak TLS"));
    }
    let mut started = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let kind = ClientKind::offering(started.client_hello().alpn().into_iter().flatten());
    queue.admit(kind, &mut started.io).await?;
    started.into_stream(Arc::clone(tls)).await
}
