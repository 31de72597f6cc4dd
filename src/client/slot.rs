use std::{
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::{FutureExt as _, future::Shared};
use navarch_host::{Clock, Network, Spawner};
use rustls::{ClientConfig, InvalidMessage, pki_types::ServerName};
use tokio::sync::oneshot;
use tokio_rustls::TlsConnector;

use super::{
    address::Address,
    connection::{Connection, Keepalive},
    error::TryError,
};

/// What is needed to connect to any replica.
pub(super) struct Dialler {
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) clock: Clock,
    pub(super) spawner: Arc<dyn Spawner>,
    pub(super) network: Arc<dyn Network>,
    pub(super) connect_timeout: Duration,
    pub(super) keepalive: Duration,
}

/// The result of a dial, for all calls that wait for it.
type Dial = Shared<oneshot::Receiver<Result<Connection, TryError>>>;

/// Room for one connection.
#[derive(Clone, Default)]
pub(super) struct Slot(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    connection: Option<Connection>,
    dial: Option<Dial>,
    /// How often in a row a connection was given up before its first answer.
    hasty: u32,
}

impl State {
    /// What the connection to be opened gets, by what became of the one before.
    fn next_keepalive(&mut self, period: Duration) -> Keepalive {
        self.hasty = match self.connection.take() {
            Some(before) if before.was_hasty() => self.hasty.saturating_add(1),
            Some(_) => 0,
            // The dial before this one did not connect.
            None => self.hasty,
        };
        Keepalive::after(period, self.hasty)
    }
}

impl Slot {
    /// An open connection, opened now if there is none.
    pub(super) async fn connection(
        &self,
        address: &Address,
        dialler: &Arc<Dialler>,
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
                    let keepalive = state.next_keepalive(dialler.keepalive);
                    let dial = self.start_dial(address.clone(), Arc::clone(dialler), keepalive);
                    state.dial.insert(dial).clone()
                }
            }
        };
        dial.await.unwrap_or_else(|_| Err(TryError::Connect("the runtime has ended".into())))
    }

    /// Dials in a task of its own, which outlives the call that needed the connection. If that call's deadline ended the
    /// dial, the next call in line would begin anew with even less time, and under load none would ever connect.
    fn start_dial(&self, address: Address, dialler: Arc<Dialler>, keepalive: Keepalive) -> Dial {
        let (sender, receiver) = oneshot::channel();
        let (slot, spawner) = (self.clone(), Arc::clone(&dialler.spawner));
        spawner.spawn("client dial", async move {
            let limit = dialler.connect_timeout;
            let dialled = dialler.clock.timeout(limit, dial(&address, &dialler, keepalive)).await;
            let result = dialled.unwrap_or_else(|_| {
                Err(TryError::Connect(format!("no connection within {limit:?}").into()))
            });
            let mut state = slot.state();
            (state.connection, state.dial) = (result.as_ref().ok().cloned(), None);
            drop(state);
            // No call may be waiting any more: the connection is there for the next one.
            let _ = sender.send(result);
        });
        receiver.shared()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn dial(
    address: &Address,
    dialler: &Dialler,
    keepalive: Keepalive,
) -> Result<Connection, TryError> {
    let port = address.authority.port_u16().unwrap_or_default();
    let stream = dialler.network.connect(address.host(), port).await?;
    let clock = dialler.clock.clone();
    let opened = match &dialler.tls {
        Some(config) if address.tls => {
            let name = ServerName::try_from(address.host().to_owned()).map_err(io::Error::other)?;
            let connector = TlsConnector::from(Arc::clone(config));
            let stream = connector.connect(name, stream).await.map_err(refused_by_tls)?;
            Connection::open(stream, keepalive, clock, &*dialler.spawner).await
        }
        _ => Connection::open(stream, keepalive, clock, &*dialler.spawner).await,
    };
    opened.map_err(|error| TryError::Connect(error.to_string().into()))
}

/// Tells what no further try will make better: a certificate, and a port that speaks no TLS.
fn refused_by_tls(error: io::Error) -> TryError {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    match cause {
        Some(rustls::Error::InvalidCertificate(reason)) => {
            TryError::Untrusted(format!("{reason:?}").into())
        }
        Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            TryError::WrongScheme("it speaks no TLS: write http:// before the address, or nothing")
        }
        _ => error.into(),
    }
}
