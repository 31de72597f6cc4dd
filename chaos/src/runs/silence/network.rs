use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use navarch_host::{Mutex, MutexGuard, Network, ServerSocket, Stream, SystemNetwork};
use tokio::io::{AsyncRead, ReadBuf, ReadHalf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// The agents' network. While it is cut, open connections are reset and new ones fail.
///
/// Agents connect directly to the replicas, because a proxy on the agents' thread would accept
/// connections too slowly when all agents reconnect.
#[derive(Debug, Default)]
pub(super) struct AgentNetwork {
    cut: Mutex<CancellationToken>,
    opened: Arc<AtomicU64>,
}

impl AgentNetwork {
    pub(super) fn cut(&self) {
        self.token().cancel();
    }

    pub(super) fn heal(&self) {
        *self.token() = CancellationToken::new();
    }

    /// Returns the number of connections opened so far.
    pub(super) fn opened(&self) -> u64 {
        self.opened.load(Ordering::Relaxed)
    }

    fn token(&self) -> MutexGuard<'_, CancellationToken> {
        self.cut.lock()
    }
}

impl Network for AgentNetwork {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        SystemNetwork.listen(address)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let cut = self.token().child_token();
        let connecting = SystemNetwork.connect(host, port);
        let opened = Arc::clone(&self.opened);
        Box::pin(async move {
            if cut.is_cancelled() {
                return Err(io::ErrorKind::NetworkUnreachable.into());
            }
            let (reader, writer) = tokio::io::split(connecting.await?);
            opened.fetch_add(1, Ordering::Relaxed);
            let reader = UntilCut { reader, cut: Box::pin(cut.cancelled_owned()) };
            Ok(Stream::Other(Box::new(tokio::io::join(reader, writer))))
        })
    }
}

/// A reader that fails when the network is cut, which makes the client close the connection.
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
