//! Limits the connections of the peer port, so that strangers can neither use up the replica's file
//! descriptors nor keep its members out.
//!
//! A connection is a *guest* until its first call, which with TLS proves that it has a replica's
//! certificate. A new guest displaces another one, and never a connection that has made a call.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    io::{self, IoSlice},
    net::IpAddr,
    pin::Pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use futures::task::AtomicWaker;
use navarch_host::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

/// The interval at which [`Connections::close_silent`] must be called.
pub(super) const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// After this many sweeps without data, a connection is dead. A live one answers a ping each second,
/// or sends the data behind which that answer waits.
const SILENT_SWEEPS: u32 = 4;
/// The limit on connections that have made a call. A member opens five.
const MAX_CALLERS: usize = 256;

/// The open connections, oldest first.
#[derive(Default)]
pub(super) struct Connections(Vec<Entry>);

struct Entry {
    from: IpAddr,
    state: Weak<ConnectionState>,
    /// The bytes that had arrived at the last sweep, and for how many sweeps that has not changed.
    swept: (u64, u32),
}

/// What a connection shares with the list of connections, and with its calls.
#[derive(Default)]
pub(super) struct ConnectionState {
    received: AtomicU64,
    has_called: AtomicBool,
    is_closed: AtomicBool,
    waker: AtomicWaker,
}

impl ConnectionState {
    pub(super) fn record_call(&self) {
        self.has_called.store(true, Ordering::Relaxed);
    }

    fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.waker.wake();
    }

    fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }
}

impl Connections {
    /// Adds a connection. Returns whether another one had to be closed. `open_files` is the process's
    /// limit, of which the API port leaves a quarter.
    pub(super) fn add(
        &mut self,
        from: IpAddr,
        state: &Arc<ConnectionState>,
        open_files: usize,
    ) -> bool {
        self.0.retain(|entry| entry.state.upgrade().is_some_and(|state| !state.is_closed()));
        let open = self.0.iter().filter_map(|entry| Some((entry.from, entry.state.upgrade()?)));
        let (callers, guests): (Vec<_>, Vec<_>) =
            open.partition(|(_, state)| state.has_called.load(Ordering::Relaxed));
        // Without TLS, any local program can make a call. The oldest callers are the likeliest members.
        let surplus = callers.get(MAX_CALLERS.min(open_files / 4)..).unwrap_or_default();
        let is_full = guests.len() >= (open_files / 16).clamp(8, 256);
        let displaced = is_full.then(|| least_promising(&guests)).flatten();
        let closed = surplus.iter().map(|(_, state)| state).chain(displaced);
        let count = closed.inspect(|state| state.close()).count();
        self.0.push(Entry { from, state: Arc::downgrade(state), swept: (0, 0) });
        count > 0
    }

    /// Closes the connections on which nothing has arrived for a while.
    pub(super) fn close_silent(&mut self) {
        self.0.retain_mut(|entry| {
            let Some(state) = entry.state.upgrade() else { return false };
            let received = state.received.load(Ordering::Relaxed);
            let sweeps = if received == entry.swept.0 { entry.swept.1 + 1 } else { 0 };
            entry.swept = (received, sweeps);
            if sweeps >= SILENT_SWEEPS {
                state.close();
            }
            !state.is_closed()
        });
    }
}

/// Returns a guest of the address that has the most: the oldest that has sent nothing, or the oldest.
fn least_promising(guests: &[(IpAddr, Arc<ConnectionState>)]) -> Option<&Arc<ConnectionState>> {
    let mut counts = BTreeMap::<IpAddr, usize>::new();
    guests.iter().for_each(|(from, _)| *counts.entry(*from).or_default() += 1);
    let rank = |(from, state): &&(IpAddr, Arc<ConnectionState>)| {
        (Reverse(counts.get(from).copied()), state.received.load(Ordering::Relaxed) > 0)
    };
    guests.iter().min_by_key(rank).map(|(_, state)| state)
}

/// A connection that counts what it receives, and fails once it is closed through its state.
pub(super) struct PeerStream {
    pub(super) stream: Stream,
    pub(super) state: Arc<ConnectionState>,
}

impl PeerStream {
    fn open(&mut self, context: &Context<'_>) -> io::Result<Pin<&mut Stream>> {
        self.state.waker.register(context.waker());
        match self.state.is_closed() {
            true => Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "the connection was silent for too long, or had to make room for another",
            )),
            false => Ok(Pin::new(&mut self.stream)),
        }
    }
}

impl Connected for PeerStream {
    type ConnectInfo = Arc<ConnectionState>;

    fn connect_info(&self) -> Self::ConnectInfo {
        Arc::clone(&self.state)
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = self.open(context)?.poll_read(context, buffer);
        self.state.received.fetch_add((buffer.filled().len() - before) as u64, Ordering::Relaxed);
        read
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.open(context)?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.open(context)?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.open(context)?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.open(context)?.poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connect(all: &mut Connections, host: u8) -> Arc<ConnectionState> {
        let state = Arc::default();
        all.add([10, 0, 0, host].into(), &state, 256);
        state
    }

    #[test]
    fn flood_displaces_neither_a_member_nor_a_handshake_from_elsewhere_or_with_data() {
        let mut all = Connections::default();
        let [member, elsewhere, with_data] = [9, 1, 9].map(|host| connect(&mut all, host));
        member.record_call();
        with_data.received.store(1, Ordering::Relaxed);
        let flood: Vec<_> = (0..1_000).map(|_| connect(&mut all, 9)).collect();
        assert!([member, elsewhere, with_data].iter().all(|one| !one.is_closed()));
        assert_eq!(flood.iter().filter(|one| !one.is_closed()).count(), 14);
    }

    #[test]
    fn connection_is_closed_only_if_nothing_arrives_for_several_sweeps() {
        let mut all = Connections::default();
        let [silent, slow] = [1, 2].map(|host| connect(&mut all, host));
        for sweep in 1..20 {
            slow.received.store(u64::from(sweep / 3), Ordering::Relaxed);
            all.close_silent();
            assert_eq!((silent.is_closed(), slow.is_closed()), (sweep >= SILENT_SWEEPS, false));
        }
    }
}
