use std::{io, net::IpAddr, sync::Arc, time::Duration};

use futures::{FutureExt as _, future::Shared};
use navarch_host::{ClientKind, Clock, Mutex, MutexGuard, Network, Spawner, Stream};
use rustls::{AlertDescription, InvalidMessage, pki_types::ServerName};
use tokio::sync::oneshot;
use tokio_rustls::TlsConnector;

use super::{
    Balance,
    address::Address,
    connection::{Connection, Keepalive},
    error::TryError,
    tls::ClientTls,
};

/// How many failed addresses of a name are remembered.
const MAX_AVOIDED: usize = 16;

/// The settings and resources for connecting to replicas.
pub(super) struct Dialler {
    pub(super) tls: Option<ClientTls>,
    pub(super) clock: Clock,
    pub(super) spawner: Arc<dyn Spawner>,
    pub(super) network: Arc<dyn Network>,
    pub(super) connect_timeout: Duration,
    pub(super) keepalive: Duration,
    pub(super) balance: Balance,
}

/// A pending connection attempt, shared by all calls that wait for it.
type Dial = Shared<oneshot::Receiver<Result<Connection, TryError>>>;

/// Holds at most one connection to a replica, and reconnects on demand.
#[derive(Clone, Default)]
pub(super) struct Slot(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    connection: Option<Connection>,
    dial: Option<Dial>,
    /// Number of consecutive connections that were abandoned before their first ping was
    /// acknowledged.
    early_closes: u32,
    /// The address of the connection or handshake, if the replica's name has several.
    peer: Option<IpAddr>,
    /// The addresses of the name at which calls have failed, oldest first.
    avoided: Vec<IpAddr>,
    /// The number of the latest dial. An earlier one may still be running.
    dials: u64,
}

impl State {
    /// Returns the keepalive settings for a new connection, based on how the previous one ended.
    fn next_keepalive(&mut self, period: Duration) -> Keepalive {
        self.early_closes = match self.connection.take() {
            Some(before) if before.was_abandoned_early() => self.early_closes.saturating_add(1),
            Some(_) => 0,
            // No connection was established last time, so none can have been closed early.
            None => self.early_closes,
        };
        Keepalive::after(period, self.early_closes)
    }
}

impl Slot {
    /// Returns the slot's open connection, connecting first if needed.
    pub(super) async fn connection(
        &self,
        address: &Address,
        dialler: &Arc<Dialler>,
        kind: ClientKind,
    ) -> Result<Connection, TryError> {
        let dial = {
            let mut state = self.state();
            let open = state.connection.as_ref();
            if let Some(connection) = open.filter(|open| open.is_usable(&dialler.clock)) {
                return Ok(connection.clone());
            }
            match &state.dial {
                Some(dial) => dial.clone(),
                None => {
                    let idle_limit = dialler.balance.idle_limit();
                    let keepalive =
                        Keepalive { idle_limit, ..state.next_keepalive(dialler.keepalive) };
                    state.dials += 1;
                    state.peer = None;
                    let (address, dialler) = (address.clone(), Arc::clone(dialler));
                    let dial = self.start_dial(address, dialler, keepalive, kind, state.dials);
                    state.dial.insert(dial).clone()
                }
            }
        };
        dial.await.unwrap_or_else(|_| {
            Err(TryError::Connect("the client's async runtime has shut down".into()))
        })
    }

    /// Connects in a separate task that outlives the triggering call. If that call's deadline
    /// canceled the dial, the next waiting call would start over with even less time, and under
    /// load none would ever connect.
    fn start_dial(
        &self,
        address: Address,
        dialler: Arc<Dialler>,
        keepalive: Keepalive,
        kind: ClientKind,
        number: u64,
    ) -> Dial {
        let (sender, receiver) = oneshot::channel();
        let (slot, spawner) = (self.clone(), Arc::clone(&dialler.spawner));
        spawner.spawn("client dial", async move {
            let limit = dialler.connect_timeout + dialler.balance.handshake_grace();
            let mut peer = None;
            let dial = async {
                let stream;
                (stream, peer) = slot.connect(&address, &dialler, number).await?;
                handshake(stream, &address, &dialler, keepalive, kind).await
            };
            let dialled = dialler.clock.timeout(limit, dial).await;
            let result = dialled.unwrap_or_else(|_| Err(timed_out(limit)));
            let mut state = slot.state();
            if state.dials == number {
                state.dial = None;
            }
            // Under load, a handshake that was given up may be the only one that finishes.
            if let (Ok(connection), None) = (&result, &state.connection) {
                (state.connection, state.peer) = (Some(connection.clone()), peer);
            }
            drop(state);
            // Keep the new connection for the next call, even if all calls that waited for it have
            // timed out.
            let _ = sender.send(result);
        });
        receiver.shared()
    }

    /// Opens the TCP connection of dial `number`.
    async fn connect(
        &self,
        address: &Address,
        dialler: &Dialler,
        number: u64,
    ) -> Result<(Stream, Option<IpAddr>), TryError> {
        let (port, limit) = (address.authority.port_u16(), dialler.connect_timeout);
        let avoided = self.state().avoided.clone();
        let connecting =
            dialler.network.connect_avoiding(address.host(), port.unwrap_or_default(), avoided);
        let connected = dialler.clock.timeout(limit, connecting).await;
        let (stream, peer) = connected.map_err(|_| timed_out(limit))??;
        let mut state = self.state();
        if state.dials == number && state.connection.is_none() {
            state.peer = peer;
        }
        Ok((stream, peer))
    }

    /// Makes the next call try another address, if the replica's name has one. The replica at this
    /// address may accept connections although it is frozen, or cut off from its group.
    pub(super) fn avoid_peer(&self) {
        let mut state = self.state();
        let Some(peer) = state.peer.take() else { return };
        state.avoided.retain(|other| *other != peer);
        if state.avoided.len() == MAX_AVOIDED {
            state.avoided.remove(0);
        }
        state.avoided.push(peer);
        (state.connection, state.dial) = (None, None);
    }

    pub(super) fn release(&self) {
        let mut state = self.state();
        if state.connection.take().is_some() {
            state.peer = None;
        }
    }

    pub(super) fn disconnect(&self) {
        let mut state = self.state();
        (state.connection, state.peer, state.avoided) = (None, None, Vec::new());
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

async fn handshake(
    stream: Stream,
    address: &Address,
    dialler: &Dialler,
    keepalive: Keepalive,
    kind: ClientKind,
) -> Result<Connection, TryError> {
    let clock = dialler.clock.clone();
    let opened = match &dialler.tls {
        Some(config) if address.tls => {
            let name = ServerName::try_from(address.host().to_owned()).map_err(io::Error::other)?;
            let connector = TlsConnector::from(config.for_new_connection());
            let protocols = [&b"h2"[..]].into_iter().chain(kind.protocol());
            let connector = connector.with_alpn(protocols.map(<[u8]>::to_vec).collect());
            let stream = connector.connect(name, stream).await.map_err(refused_by_tls)?;
            Connection::open(stream, keepalive, clock, &*dialler.spawner).await
        }
        _ => Connection::open(stream, keepalive, clock, &*dialler.spawner).await,
    };
    opened.map_err(|error| TryError::Connect(error.to_string().into()))
}

fn timed_out(limit: Duration) -> TryError {
    TryError::Connect(format!("no connection within {limit:.1?}").into())
}

/// Converts a TLS handshake error, identifying overload and the permanent cases: an untrusted
/// certificate and a plaintext port.
fn refused_by_tls(error: io::Error) -> TryError {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    match cause {
        Some(rustls::Error::InvalidCertificate(reason)) => {
            TryError::Untrusted(format!("{reason:?}").into())
        }
        Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            TryError::WrongScheme(
                "the server does not use TLS: prefix its address with http://, or omit the scheme",
            )
        }
        Some(rustls::Error::AlertReceived(AlertDescription::UserCanceled)) => TryError::Overloaded,
        _ => error.into(),
    }
}
