use std::{
    fmt,
    io::{self, IoSlice},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use futures::{TryFutureExt as _, future::BoxFuture};
use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpSocket, TcpStream, lookup_host},
};

use crate::{
    Clock, happy_eyeballs,
    resolver::{is_resolving, resolve},
};

/// The listen backlog. It is large enough for a whole fleet reconnecting after a failover.
const BACKLOG: u32 = 4_096;

/// Abstracts listening and connecting, so that a simulation can substitute its network.
pub trait Network: fmt::Debug + Send + Sync + 'static {
    /// Listens on `address`. With port 0, the network chooses the port.
    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>>;

    /// Connects to `host` (a name or an address without brackets) at `port`. The error for a name
    /// that does not resolve is [`io::ErrorKind::NotFound`].
    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>>;

    /// Like [`Network::connect`], but tries the `avoided` addresses of a name last. Also returns the
    /// address that answered, if the name has others.
    #[doc(hidden)]
    fn connect_avoiding(
        &self,
        host: &str,
        port: u16,
        _avoided: Vec<IpAddr>,
    ) -> BoxFuture<'static, io::Result<(Stream, Option<IpAddr>)>> {
        Box::pin(self.connect(host, port).map_ok(|stream| (stream, None)))
    }

    /// Returns whether connections to `host` are waiting for DNS.
    fn is_resolving(&self, _host: &str) -> bool {
        false
    }
}

impl dyn Network {
    /// Resolves `name` (`HOST:PORT`, or `:PORT` for all interfaces in both address families) and
    /// listens on the first address that can be bound.
    ///
    /// # Errors
    ///
    /// Fails if the name does not resolve, or returns the last address's bind error.
    pub async fn listen_at(&self, name: &str) -> io::Result<ServerSocket> {
        let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for address in listen_addresses(name).await? {
            match self.listen(address).await {
                Ok(port) => return Ok(port),
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

/// Resolves `HOST:PORT` or `:PORT` to the addresses to listen on, in the order in which to try them.
///
/// # Errors
///
/// Fails if the port is invalid or the name does not resolve.
#[doc(hidden)]
pub async fn listen_addresses(name: &str) -> io::Result<Vec<SocketAddr>> {
    let Some(port) = name.strip_prefix(':').filter(|rest| !rest.contains(':')) else {
        return Ok(lookup_host(name).await?.collect());
    };
    let port = port.parse().map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    // The IPv6 wildcard also accepts IPv4. The IPv4 wildcard is for machines without IPv6.
    Ok(vec![(Ipv6Addr::UNSPECIFIED, port).into(), (Ipv4Addr::UNSPECIFIED, port).into()])
}

/// A byte stream of a custom network, such as a simulated one.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// A listening socket of a custom network, such as a simulated one.
pub trait Acceptor: Send + Sync {
    /// Accepts the next connection and returns it with the peer's address.
    fn accept(&self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>>;

    /// Returns the local address.
    fn address(&self) -> io::Result<SocketAddr>;
}

/// A listening socket.
pub enum ServerSocket {
    /// A TCP listener.
    Tcp(TcpListener),
    /// A listener of a custom network.
    Other(Box<dyn Acceptor>),
}

impl ServerSocket {
    /// Accepts the next connection and returns it with the peer's address.
    ///
    /// # Errors
    ///
    /// Returns the network's I/O error.
    pub async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        match self {
            Self::Tcp(socket) => {
                let (stream, from) = socket.accept().await?;
                Ok((Stream::tcp(stream), from))
            }
            Self::Other(port) => port.accept().await,
        }
    }

    /// Returns the local address, with the port that was actually bound.
    ///
    /// # Errors
    ///
    /// Returns the network's I/O error.
    pub fn address(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(socket) => socket.local_addr(),
            Self::Other(port) => port.address(),
        }
    }
}

impl fmt::Debug for ServerSocket {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("ServerSocket").field(&self.address()).finish()
    }
}

/// A connection.
pub enum Stream {
    /// A TCP connection.
    Tcp(TcpStream),
    /// A connection of a custom network.
    Other(Box<dyn ByteStream>),
}

impl Stream {
    fn tcp(stream: TcpStream) -> Self {
        // Nagle's algorithm is disabled because messages are written whole, so it would only delay
        // them (by 40 ms with delayed ACKs). An error is ignored because it only adds latency.
        let _ = stream.set_nodelay(true);
        Self::Tcp(stream)
    }

    /// Detaches the connection from its runtime so that it can move to another.
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot be deregistered.
    pub fn detach(self) -> io::Result<Detached> {
        match self {
            Self::Tcp(stream) => stream.into_std().map(Detached::Tcp),
            Self::Other(stream) => Ok(Detached::Other(stream)),
        }
    }

    fn inner(&mut self) -> Pin<&mut dyn ByteStream> {
        match self {
            Self::Tcp(stream) => Pin::new(stream),
            Self::Other(stream) => Pin::new(&mut **stream),
        }
    }
}

/// A connection that is being moved between runtimes.
pub enum Detached {
    /// A TCP connection.
    Tcp(std::net::TcpStream),
    /// A connection of a custom network.
    Other(Box<dyn ByteStream>),
}

impl Detached {
    /// Attaches the connection to the calling runtime.
    ///
    /// # Errors
    ///
    /// Fails if the runtime cannot register the socket.
    pub fn attach(self) -> io::Result<Stream> {
        match self {
            Self::Tcp(stream) => TcpStream::from_std(stream).map(Stream::Tcp),
            Self::Other(stream) => Ok(Stream::Other(stream)),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.inner().poll_read(context, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.inner().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.inner().poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Self::Tcp(stream) => stream.is_write_vectored(),
            Self::Other(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_shutdown(context)
    }
}

/// The operating system's network.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemNetwork;

impl SystemNetwork {
    /// Returns the system network as a shared trait object.
    pub fn shared() -> Arc<dyn Network> {
        Arc::new(Self)
    }
}

impl Network for SystemNetwork {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        Box::pin(std::future::ready(open(address).map(ServerSocket::Tcp)))
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        Box::pin(self.connect_avoiding(host, port, Vec::new()).map_ok(|(stream, _)| stream))
    }

    fn connect_avoiding(
        &self,
        host: &str,
        port: u16,
        avoided: Vec<IpAddr>,
    ) -> BoxFuture<'static, io::Result<(Stream, Option<IpAddr>)>> {
        let addresses = resolve(host.to_owned(), port);
        Box::pin(async move {
            let mut addresses = addresses.await?;
            happy_eyeballs::sort(&mut addresses, &avoided);
            let has_others = addresses.len() > 1;
            let attempt = |address: SocketAddr| {
                let ip = has_others.then(|| address.ip());
                TcpStream::connect(address).map_ok(move |stream| (Stream::tcp(stream), ip))
            };
            happy_eyeballs::connect(&Clock::system(), addresses, attempt).await
        })
    }

    fn is_resolving(&self, host: &str) -> bool {
        is_resolving(host)
    }
}

fn open(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv6() { TcpSocket::new_v6()? } else { TcpSocket::new_v4()? };
    // `SO_REUSEADDR` lets a restarted process bind its port immediately.
    socket.set_reuseaddr(true)?;
    if address.is_ipv6() {
        // The default depends on the setting net.ipv6.bindv6only; see ipv6(7).
        SockRef::from(&socket).set_only_v6(false)?;
    }
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn tcp_connection_is_readable_after_being_detached_from_and_attached_to_a_runtime() {
        let port = SystemNetwork.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
        let at = port.address().unwrap();
        let dialled = SystemNetwork.connect("127.0.0.1", at.port());
        let (accepted, dialled) = tokio::join!(port.accept(), dialled);
        let (mut near, mut far) =
            (accepted.unwrap().0.detach().unwrap().attach().unwrap(), dialled.unwrap());
        far.write_all(b"over").await.unwrap();
        let mut received = [0; 4];
        near.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"over");
    }
}
