use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use navarch_host::{Network, ServerSocket, Stream, SystemNetwork};
use tokio::io::{AsyncRead, ReadBuf, ReadHalf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// The agents' network. While it is cut, open connections end and new ones fail.
///
/// Agents connect straight to the replicas. A proxy on the agents' thread accepts too slowly when all of them return.
#[derive(Debug, Default)]
pub(super) struct AgentNetwork(Mutex<CancellationToken>);

impl AgentNetwork {
    pub(super) fn cut(&self) {
        self.token().cancel();
    }

    pub(super) fn heal(&self) {
        *self.token() = CancellationToken::new();
    }

    fn token(&self) -> MutexGuard<'_, CancellationToken> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Network for AgentNetwork {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        SystemNetwork.listen(address)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let cut = self.token().child_token();
        let connecting = SystemNetwork.connect(host, port);
        Box::pin(async move {
            if cut.is_cancelled() {
                return Err(io::ErrorKind::NetworkUnreachable.into());
            }
            let (reader, writer) = tokio::io::split(connecting.await?);
            let reader = UntilCut { reader, cut: Box::pin(cut.cancelled_owned()) };
            Ok(Stream::Other(Box::new(tokio::io::join(reader, writer))))
        })
    }
}

/// Fails at the cut, so that its client closes the connection.
struct UntilCut {
    reader: ReadHalf<Stream>,
    cut: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl AsyncRead for UntilCut {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.cut.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Pin::new(&mut self.reader).poll_read(context, buffer)
    }
}
