//! The network of a load generator process, which has its own source IP and can be disconnected.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use navarch_host::{Network, ServerSocket, Stream, SystemNetwork};
use rand::seq::SliceRandom as _;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpSocket, TcpStream},
};

/// The port of a simulated load balancer. A connection to it goes to a random available replica.
pub(super) const BALANCER_PORT: u16 = 1;

#[derive(Clone, Debug)]
pub(super) struct AgentNetwork {
    pub(super) source: Ipv4Addr,
    pub(super) replicas: Vec<SocketAddr>,
    pub(super) is_down: Arc<AtomicBool>,
}

fn require_up(is_down: &AtomicBool) -> io::Result<()> {
    match is_down.load(Ordering::Relaxed) {
        true => Err(io::ErrorKind::NetworkUnreachable.into()),
        false => Ok(()),
    }
}

impl Network for AgentNetwork {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        SystemNetwork.listen(address)
    }

    fn connect(&self, _: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let Self { source, mut replicas, is_down } = self.clone();
        replicas.retain(|replica| port == BALANCER_PORT || port == replica.port());
        replicas.shuffle(&mut rand::rng());
        Box::pin(async move {
            require_up(&is_down)?;
            for replica in replicas {
                let socket = TcpSocket::new_v4()?;
                socket.bind((source, 0).into())?;
                if let Ok(stream) = socket.connect(replica).await {
                    stream.set_nodelay(true)?;
                    return Ok(Stream::Other(Box::new(Link { stream, is_down })));
                }
            }
            Err(io::ErrorKind::ConnectionRefused.into())
        })
    }
}

/// An agent's TCP connection, on which writes fail during a simulated network outage.
struct Link {
    stream: TcpStream,
    is_down: Arc<AtomicBool>,
}

impl AsyncRead for Link {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Link {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        require_up(&self.is_down)?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
