//! Resolves host names for callers that may time out before DNS answers. For example, every lookup
//! takes five seconds while the first name server is down (`timeout` in resolv.conf(5)).

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr, ToSocketAddrs as _},
    sync::Arc,
    time::Duration,
};

use tokio::sync::watch;

use crate::{Clock, Mutex};

/// How long a caller waits for a new answer before it uses the previous one, as in RFC 8767. This
/// leaves most of a connection's timeout of one second.
const PATIENCE: Duration = Duration::from_millis(200);
/// A process connects to few names, so this limit only bounds the memory.
const MAX_NAMES: usize = 1_024;

type Addresses = Arc<[SocketAddr]>;
type Answer = Result<Addresses, Arc<io::Error>>;
type Lookup = watch::Receiver<Option<Answer>>;

static NAMES: Mutex<BTreeMap<String, Name>> = Mutex::new(BTreeMap::new());

/// Returns the addresses of `host`, which is a name or an IP address.
pub(crate) async fn resolve(host: String, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    let name = {
        let mut names = NAMES.lock();
        if names.len() >= MAX_NAMES {
            names.clear();
        }
        names.entry(host.clone()).or_default().clone()
    };
    let mut addresses =
        name.resolve(move || Ok((host, 0).to_socket_addrs()?.collect())).await?.to_vec();
    for address in &mut addresses {
        address.set_port(port);
    }
    Ok(addresses)
}

/// Returns whether the first lookup of `host` is running.
pub(crate) fn is_resolving(host: &str) -> bool {
    NAMES.lock().get(host).is_some_and(|name| {
        let state = name.0.lock();
        state.running.is_some() && state.previous.is_none()
    })
}

#[derive(Clone, Default)]
struct Name(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    running: Option<Lookup>,
    /// The last addresses, or the last error if the name has never resolved.
    previous: Option<Answer>,
}

impl Name {
    async fn resolve(
        &self,
        look_up: impl FnOnce() -> io::Result<Addresses> + Send + 'static,
    ) -> io::Result<Addresses> {
        let previous = self.0.lock().previous.clone();
        let answer = answer_of(self.start(look_up));
        let answer = match previous {
            Some(previous) => Clock::system().timeout(PATIENCE, answer).await.unwrap_or(previous),
            None => answer.await,
        };
        answer.map_err(|error| io::Error::new(io::ErrorKind::NotFound, error))
    }

    /// Starts a lookup, unless one is running. A lookup cannot be canceled, so retries would
    /// otherwise pile up at a name server that is already slow.
    fn start(&self, look_up: impl FnOnce() -> io::Result<Addresses> + Send + 'static) -> Lookup {
        let mut state = self.0.lock();
        // A runtime that shuts down drops the lookups that have not begun.
        if let Some(running) = state.running.as_ref().filter(|one| one.has_changed().is_ok()) {
            return running.clone();
        }
        let (name, (sender, lookup)) = (self.clone(), watch::channel(None));
        tokio::task::spawn_blocking(move || {
            let answer = look_up().map_err(Arc::new);
            let mut state = name.0.lock();
            state.running = None;
            if answer.is_ok() || !matches!(state.previous, Some(Ok(_))) {
                state.previous = Some(answer.clone());
            }
            sender.send_replace(Some(answer));
        });
        state.running.insert(lookup).clone()
    }
}

async fn answer_of(mut lookup: Lookup) -> Answer {
    match lookup.wait_for(Option::is_some).await.as_deref() {
        Ok(Some(answer)) => answer.clone(),
        Ok(None) | Err(_) => {
            Err(io::Error::other("the lookup of the host name was canceled").into())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures::FutureExt as _;

    use super::*;

    fn at(port: u16) -> Addresses {
        Arc::new([([127, 0, 0, 1], port).into()])
    }

    /// Starts a lookup whose caller gives up, and returns the sender of its answer.
    fn abandon_lookup(name: &Name) -> mpsc::Sender<io::Result<Addresses>> {
        let (sender, answer) = mpsc::channel();
        assert!(name.resolve(move || answer.recv().unwrap()).now_or_never().is_none());
        sender
    }

    #[tokio::test]
    async fn late_answer_serves_callers_while_later_lookups_are_slow() {
        let name = Name::default();
        let mut sender = abandon_lookup(&name);
        let error = |text| Err(io::Error::other(text));
        for (late, expected) in [
            (error("no such name"), Err("no such name".to_owned())),
            (Ok(at(1)), Ok(at(1))),
            (error("no name server responds"), Ok(at(1))),
            (Ok(at(2)), Ok(at(2))),
        ] {
            let (running, is_ok) = (name.start(|| panic!("a second lookup")), late.is_ok());
            sender.send(late).unwrap();
            assert_eq!(answer_of(running).await.is_ok(), is_ok);
            sender = abandon_lookup(&name);
            let served = name.resolve(|| panic!("a second lookup")).await;
            assert_eq!(served.map_err(|error| error.to_string()), expected);
        }
        sender.send(Ok(at(2))).unwrap();
    }

    #[tokio::test]
    async fn error_of_the_first_lookup_reaches_the_caller() {
        let name = Name::default();
        let error = name.resolve(|| Err(io::Error::other("no such name"))).await.unwrap_err();
        assert_eq!((error.kind(), &*error.to_string()), (io::ErrorKind::NotFound, "no such name"));
    }
}
