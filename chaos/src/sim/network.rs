use std::{
    fmt,
    io::{self, IoSlice},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures::future::BoxFuture;
use navarch_host::{Acceptor, Network, ServerSocket, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::{TcpListener, TcpStream};

use super::{
    firewall::{Firewall, PEER_PORT},
    trace::Trace,
};

/// Last octet of the first replica's address. Replicas use loopback addresses, where plaintext is
/// allowed.
const FIRST_HOST: u8 = 10;

/// Returns the configured IP address of replica `index`.
pub(super) fn address_of(index: usize) -> String {
    format!("127.0.0.{}", usize::from(FIRST_HOST) + index)
}

/// Returns the turmoil host name of replica `index`.
pub(super) fn replica_host(index: usize) -> String {
    format!("r{}", index + 1)
}

/// One host's view of turmoil's simulated network.
#[derive(Clone)]
pub(super) struct SimulatedNetwork {
    host: String,
    trace: Trace,
    firewall: Firewall,
}

impl SimulatedNetwork {
    pub(super) fn new(host: impl Into<String>, trace: Trace) -> Self {
        Self { host: host.into(), trace, firewall: Firewall::default() }
    }

    /// Puts the host's peer port behind `firewall`.
    pub(super) fn behind(self, firewall: Firewall) -> Self {
        Self { firewall, ..self }
    }

    fn watch(&self, stream: TcpStream, firewall: Option<Firewall>) -> Stream {
        Stream::Other(Box::new(TracedStream {
            stream,
            host: self.host.clone(),
            trace: self.trace.clone(),
            firewall,
            hangs: false,
        }))
    }
}

impl fmt::Debug for SimulatedNetwork {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "SimulatedNetwork({})", self.host)
    }
}

impl Network for SimulatedNetwork {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        let network = self.clone();
        Box::pin(async move {
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await?;
            Ok(ServerSocket::Other(Box::new(SimulatedPort { listener, address, network })))
        })
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let to = named(host);
        let network = self.clone();
        Box::pin(async move {
            let to = to?;
            let connected = TcpStream::connect((to.as_str(), port)).await;
            network.trace.record(format_args!(
                "{} -> {to}:{port} {}",
                network.host,
                connected.is_ok()
            ));
            connected.map(|stream| network.watch(stream, None))
        })
    }
}

/// Maps a replica's configured IP address to its turmoil host name.
fn named(host: &str) -> io::Result<String> {
    let unknown =
        || io::Error::new(io::ErrorKind::NotFound, format!("no simulated host at {host}"));
    let address: Ipv4Addr = host.parse().map_err(|_| unknown())?;
    let last = address.octets()[3].checked_sub(FIRST_HOST).ok_or_else(unknown)?;
    Ok(replica_host(usize::from(last)))
}

struct SimulatedPort {
    listener: TcpListener,
    address: SocketAddr,
    network: SimulatedNetwork,
}

impl Acceptor for SimulatedPort {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async {
            let (stream, from) = self.listener.accept().await?;
            let firewall =
                (self.address.port() == PEER_PORT).then(|| self.network.firewall.clone());
            Ok((self.network.watch(stream, firewall), from))
        })
    }

    fn address(&self) -> io::Result<SocketAddr> {
        Ok(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), self.address.port()))
    }
}

/// A connection that records its writes in the trace.
struct TracedStream {
    stream: TcpStream,
    host: String,
    trace: Trace,
    firewall: Option<Firewall>,
    /// Whether a packet was dropped. TCP delivers nothing after it.
    hangs: bool,
}

impl AsyncRead for TracedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            let before = buffer.filled().len();
            ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
            let count = buffer.filled().len() - before;
            self.hangs |= self.firewall.as_ref().is_some_and(|firewall| firewall.drops(count));
            if count == 0 || !self.hangs {
                return Poll::Ready(Ok(()));
            }
            buffer.set_filled(before);
        }
    }
}

impl AsyncWrite for TracedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        if let Poll::Ready(Ok(count)) = &written {
            self.trace.record(format_args!("{} writes {count}", self.host));
        }
        written
    }

    /// Sends all buffers as one TCP segment, because the turmoil network simulator would send each
    /// separately.
    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let whole: Vec<u8> = slices.iter().flat_map(|slice| slice.iter().copied()).collect();
        self.poll_write(context, &whole)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
