use std::{
    io::{self, IoSlice},
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures::{StreamExt as _, future, stream, stream::BoxStream};
use navarch_host::{Clock, Network, ServerSocket, Stream};
use navarch_proto::peer::peer_service_server::PeerServiceServer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;

use super::{channels::server_builder, limits::MAX_MESSAGE_BYTES, service::PeerPortService};
use crate::{replica_error::StartError, tls::PeerTls};

/// The timeout for a TLS handshake, and the maximum number of concurrent handshakes.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const HANDSHAKES: usize = 1_024;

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
        // An address like `:7000` means all interfaces, as it does for the public port.
        let spelled = match address.starts_with(':') {
            true => format!("0.0.0.0{address}"),
            false => address.to_owned(),
        };
        let port = network
            .listen_at(&spelled)
            .await
            .map_err(|source| StartError::Listen { address: address.to_owned(), source })?;
        Ok(Self { port, tls })
    }

    pub(crate) fn local_address(&self) -> Option<SocketAddr> {
        self.port.address().ok()
    }

    /// Serves peer calls until `stop` is canceled, then waits for in-flight calls.
    pub(crate) async fn serve(
        self,
        service: Arc<PeerPortService>,
        clock: Clock,
        stop: CancellationToken,
    ) {
        let address = self.local_address();
        let service = PeerServiceServer::from_arc(service)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        let incoming = stream::unfold(self.port, async |port| {
            let accepted = port.accept().await.map(|(stream, _)| PeerStream(stream));
            Some((accepted, port))
        });
        let incoming = match self.tls {
            Some(tls) => accept_tls(incoming.boxed(), tls, clock),
            None => incoming.boxed(),
        };
        let served = server_builder()
            .add_service(service)
            .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
            .await;
        match served {
            Ok(()) => tracing::debug!(?address, "the peer port is closed"),
            Err(error) => {
                let reason = crate::tls::describe(&error);
                tracing::error!(?address, %reason, "the peer port failed");
            }
        }
    }
}

/// Performs TLS handshakes concurrently, so that a slow client does not block others.
fn accept_tls(
    incoming: BoxStream<'static, io::Result<PeerStream>>,
    tls: Arc<PeerTls>,
    clock: Clock,
) -> BoxStream<'static, io::Result<PeerStream>> {
    let handshakes = incoming.map(move |accepted| {
        let (tls, clock) = (Arc::clone(&tls), clock.clone());
        async move {
            let PeerStream(stream) = match accepted {
                Ok(stream) => stream,
                Err(error) => return Some(Err(error)),
            };
            match clock.timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await {
                Ok(Ok(stream)) => Some(Ok(PeerStream(stream))),
                Ok(Err(error)) => {
                    tracing::debug!(%error, "a TLS handshake at the peer port failed");
                    None
                }
                Err(_) => None,
            }
        }
    });
    handshakes.buffer_unordered(HANDSHAKES).filter_map(future::ready).boxed()
}

/// Adapts a connection to tonic's server.
struct PeerStream(Stream);

impl Connected for PeerStream {
    /// No connection info is needed, because each message identifies its sender.
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for PeerStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
