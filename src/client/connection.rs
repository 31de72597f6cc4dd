use std::{
    future::Future,
    pin::pin,
    sync::Arc,
    sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    time::Duration,
};

use bytes::Bytes;
use h2::{Ping, PingPong, client};
use navarch_host::{Clock, Instant, Mutex, MutexGuard, Spawner, Unvectored};
use navarch_util::doubled;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::Notify,
};

/// HTTP/2 flow-control window per stream, in bytes.
const STREAM_WINDOW: u32 = 1 << 20;
/// HTTP/2 flow-control window per connection, in bytes.
const CONNECTION_WINDOW: u32 = 8 << 20;
/// Maximum size in bytes of response headers, which include metadata and error messages.
const MAX_HEADERS: u32 = 64 << 10;
/// Size in bytes of the compression table for response headers. Even a small one would cost the
/// replica over 1 KiB for each connection, mostly for dates and log indexes that never repeat.
const HEADER_TABLE: u32 = 0;
/// Upper bound on the adaptive ping timeout, unless [`Keepalive::least`] is greater.
const MAX_PING_TIMEOUT: Duration = Duration::from_secs(8);
/// Minimum time without any data before a connection is replaced. A timeout alone is not enough,
/// because a call's last attempt may have only milliseconds left.
const MIN_SILENCE: Duration = Duration::from_secs(1);
/// Number of concurrent streams allowed until the replica announces its limit.
const FIRST_STREAMS: usize = 256;

/// An open HTTP/2 connection. It uses `h2` directly, because hyper's client spawns a task per call
/// and tonic's channel adds a queue.
#[derive(Clone)]
pub(super) struct Connection {
    sender: client::SendRequest<Bytes>,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    closed: AtomicBool,
    /// Whether the connection was closed for being unresponsive, as opposed to an I/O error.
    abandoned: AtomicBool,
    /// Number of ping acknowledgments received.
    pongs: AtomicU64,
    in_flight: AtomicUsize,
    /// Number of response headers and data chunks received.
    data_count: AtomicU64,
    /// Start of the first attempt that timed out without receiving anything.
    silence: Mutex<Option<Silence>>,
    /// Requests an immediate ping from the keepalive task.
    ping: Notify,
}

/// The start of a period in which nothing was received, with the connection's receive counter at
/// that time.
#[derive(Clone, Copy)]
struct Silence {
    since: Instant,
    received: u64,
}

/// Ping timing for detecting a dead connection.
#[derive(Clone, Copy)]
pub(super) struct Keepalive {
    /// How long calls may be in flight without any data arriving before a ping is sent.
    pub(super) period: Duration,
    /// Timeout for the first ping, which is sent as soon as the connection opens.
    pub(super) first: Duration,
    /// How long the connection stays open without calls.
    pub(super) idle_limit: Option<Duration>,
}

impl Keepalive {
    /// Returns the keepalive for a new connection. The first ping's timeout doubles for each
    /// consecutive connection that was abandoned before its first ping was acknowledged, so that a
    /// busy replica is not repeatedly mistaken for a dead one.
    pub(super) fn after(period: Duration, early_closes: u32) -> Self {
        let first = doubled(Self::least(period), early_closes.min(8)).min(Self::most(period));
        Self { period, first, idle_limit: None }
    }

    fn least(period: Duration) -> Duration {
        period.saturating_mul(2)
    }

    fn most(period: Duration) -> Duration {
        MAX_PING_TIMEOUT.max(Self::least(period))
    }

    /// Returns the next ping's timeout, given the slowest recent round trip. Failures of earlier
    /// connections lengthen only the first ping's timeout, because a replica that was frozen may
    /// have recovered.
    fn ping_timeout(self, slow: Option<Duration>) -> Duration {
        let Some(slow) = slow else { return self.first };
        slow.saturating_mul(4).clamp(Self::least(self.period), Self::most(self.period))
    }
}

/// A guard that marks a call as in flight, so that the keepalive monitors its connection.
pub(super) struct InFlight(Arc<State>);

impl InFlight {
    /// Records that response data was received.
    pub(super) fn record_data(&self) {
        self.0.data_count.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns whether any response data was ever received on the connection.
    pub(super) fn has_received_data(&self) -> bool {
        self.0.data_count.load(Ordering::Relaxed) > 0
    }

    /// Marks the connection as closed, so that no new call uses it.
    pub(super) fn close_connection(&self) {
        self.0.closed.store(true, Ordering::Release);
    }
}

impl State {
    fn received(&self) -> u64 {
        self.data_count.load(Ordering::Relaxed) + self.pongs.load(Ordering::Relaxed)
    }

    /// Locks the record of the current silent period, clearing it if data has arrived since it
    /// began.
    fn silence(&self) -> MutexGuard<'_, Option<Silence>> {
        let mut silence = self.silence.lock();
        silence.take_if(|silence| silence.received != self.received());
        silence
    }

    fn abandon(&self) {
        self.abandoned.store(true, Ordering::Release);
        self.closed.store(true, Ordering::Release);
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Detects whether a connection received anything during an attempt.
pub(super) struct ActivityProbe {
    state: Arc<State>,
    start: Silence,
}

impl ActivityProbe {
    /// Sends a ping if nothing has arrived since the attempt began. A slow replica acknowledges the
    /// ping and keeps its connection, which avoids a new handshake. See [`Connection::is_usable`]
    /// for how a dead replica is handled.
    pub(super) fn ping_if_silent(&self) {
        let mut silence = self.state.silence();
        if silence.is_none() && self.state.received() == self.start.received {
            *silence = Some(self.start);
            self.state.ping.notify_one();
        }
    }
}

impl Connection {
    /// Performs the HTTP/2 handshake on `io` and spawns a task that drives the connection until it
    /// fails or is no longer used.
    pub(super) async fn open<T>(
        io: T,
        keepalive: Keepalive,
        clock: Clock,
        spawner: &dyn Spawner,
    ) -> Result<Self, h2::Error>
    where
        T: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let (sender, mut driver) = client::Builder::new()
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_header_list_size(MAX_HEADERS)
            .initial_max_send_streams(FIRST_STREAMS)
            .header_table_size(HEADER_TABLE)
            .enable_push(false)
            .handshake(Unvectored(io))
            .await?;
        let state = Arc::new(State::default());
        let ping_pong = driver.ping_pong();
        let closing = Arc::clone(&state);
        spawner.spawn("client connection", async move {
            let alive = keep_alive(ping_pong, keepalive, clock, Arc::clone(&closing));
            drive(driver, alive).await;
            // Mark the connection as closed. Its remaining streams ended when the HTTP/2 connection
            // future was dropped.
            closing.closed.store(true, Ordering::Release);
        });
        Ok(Self { sender, state })
    }

    /// Returns whether the connection can take a new call. Abandons the connection if an attempt
    /// timed out and nothing has arrived since, not even a ping acknowledgment. An agent cannot
    /// afford to lose another heartbeat while waiting for the ping timeout.
    pub(super) fn is_usable(&self, clock: &Clock) -> bool {
        let silence = *self.state.silence();
        if silence.is_some_and(|silence| clock.now().since(silence.since) >= MIN_SILENCE) {
            self.state.abandon();
        }
        !self.state.closed.load(Ordering::Acquire)
    }

    /// Returns whether the connection was abandoned before its first ping was acknowledged, which
    /// suggests that the timeout was too short.
    pub(super) fn was_abandoned_early(&self) -> bool {
        let abandoned = self.state.abandoned.load(Ordering::Acquire);
        abandoned && self.state.pongs.load(Ordering::Relaxed) == 0
    }

    /// Returns an activity probe for an attempt that began at `since`.
    pub(super) fn activity_probe(&self, since: Instant) -> ActivityProbe {
        let start = Silence { since, received: self.state.received() };
        ActivityProbe { start, state: Arc::clone(&self.state) }
    }

    /// Returns a sender for one request, and a guard that marks the call as in flight until it is
    /// dropped.
    pub(super) fn begin(self) -> (client::SendRequest<Bytes>, InFlight) {
        self.state.in_flight.fetch_add(1, Ordering::Relaxed);
        (self.sender, InFlight(self.state))
    }
}

/// Drives the connection until it closes or the keepalive future `alive` completes.
async fn drive<T>(driver: client::Connection<T, Bytes>, alive: impl Future<Output = ()>)
where
    T: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let alive = pin!(alive);
    tokio::select! {
        result = driver => match result {
            Ok(()) => tracing::trace!("connection closed"),
            Err(error) => tracing::debug!(%error, "connection lost"),
        },
        () = alive => tracing::debug!("connection closed because it was idle or a ping timed out"),
    }
}

/// Pings the replica and returns when a ping times out or the idle limit is reached. Pings are sent
/// when the connection opens, when in-flight calls receive nothing, and on request.
async fn keep_alive(
    ping_pong: Option<PingPong>,
    keepalive: Keepalive,
    clock: Clock,
    state: Arc<State>,
) {
    let Some(mut ping_pong) = ping_pong else {
        return std::future::pending().await;
    };
    let (mut data_count, mut slow) = (0, None::<Duration>);
    loop {
        let sent_at = clock.now();
        let ping_timeout = keepalive.ping_timeout(slow);
        match clock.timeout(ping_timeout, ping_pong.ping(Ping::opaque())).await {
            Ok(Ok(_)) => {
                state.pongs.fetch_add(1, Ordering::Relaxed);
                let took = clock.now().since(sent_at);
                // The recorded slowest round-trip time decays gradually when later pings are
                // faster.
                slow = Some(slow.map_or(took, |before| took.max(before / 2)));
            }
            // The ping failed because the connection broke. Wait for the HTTP/2 connection future
            // to report the cause.
            Ok(Err(_)) => return std::future::pending().await,
            Err(_) => return state.abandon(),
        }
        let mut used = clock.now();
        loop {
            if clock.timeout(keepalive.period, state.ping.notified()).await.is_ok() {
                break;
            }
            let current_count = state.data_count.load(Ordering::Relaxed);
            let silent = current_count == data_count;
            data_count = current_count;
            if !silent {
                used = clock.now();
            } else if state.in_flight.load(Ordering::Relaxed) > 0 {
                break;
            } else if keepalive.idle_limit.is_some_and(|limit| clock.now().since(used) >= limit) {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use navarch_host::{FakeClock, SystemSpawner};
    use tokio::sync::oneshot;

    use super::*;

    const PERIOD: Duration = Duration::from_millis(250);
    const FIRST: Duration = Duration::from_secs(1);

    #[tokio::test]
    async fn only_the_first_ping_on_a_new_connection_gets_a_longer_timeout() {
        for answers in [false, true] {
            let fake = FakeClock::new(0);
            let (near, far) = tokio::io::duplex(1 << 16);
            let (freeze, frozen) = oneshot::channel::<()>();
            tokio::spawn(async move {
                if !answers {
                    pending::<()>().await;
                }
                let mut replica = h2::server::handshake(far).await.unwrap();
                tokio::select! {
                    _ = replica.accept() => {}
                    _ = frozen => {}
                }
                pending::<()>().await;
            });
            let clock = Clock::fake(Arc::clone(&fake));
            let spawner = SystemSpawner::current();
            let keepalive = Keepalive { period: PERIOD, first: FIRST, idle_limit: None };
            let connection =
                Connection::open(near, keepalive, clock.clone(), &*spawner).await.unwrap();
            let (_requests, _in_flight) = connection.clone().begin();
            if answers {
                pass(&fake, FIRST * 4).await;
                assert!(connection.is_usable(&clock), "the replica acknowledges pings");
                freeze.send(()).unwrap();
            }
            let ping_timeout = if answers { 2 * PERIOD } else { FIRST - PERIOD };
            pass(&fake, ping_timeout).await;
            assert!(connection.is_usable(&clock), "the ping should not have timed out yet");
            pass(&fake, 2 * PERIOD).await;
            assert!(!connection.is_usable(&clock), "the ping should have timed out");
            assert_eq!(connection.was_abandoned_early(), !answers);
        }
    }

    #[test]
    fn ping_timeout_adapts_to_round_trip_time_within_bounds() {
        let of = |period, slow_ms| {
            Keepalive::after(period, 0)
                .ping_timeout(Some(Duration::from_millis(slow_ms)))
                .as_millis()
        };
        let table = [(1, 500), (200, 800), (3_000, 8_000), (3_600_000, 8_000)];
        for (slow_ms, expected_ms) in table {
            assert_eq!(of(PERIOD, slow_ms), expected_ms, "after {slow_ms} ms");
        }
        let first =
            |early_closes| Keepalive::after(PERIOD, early_closes).ping_timeout(None).as_millis();
        assert_eq!([0, 1, 2, 5, 99].map(first), [500, 1_000, 2_000, 8_000, 8_000]);
        assert_eq!(of(Duration::from_secs(7), 1), 14_000, "agents should use a longer timeout");
        assert_eq!(Keepalive::after(Duration::MAX, 3).ping_timeout(None), Duration::MAX);
    }

    /// Advances the fake clock in small steps and lets woken tasks run.
    async fn pass(fake: &FakeClock, time: Duration) {
        let step = Duration::from_millis(50);
        for _ in 0..time.as_millis() / step.as_millis() {
            fake.advance(step).await;
            for _ in 0..20 {
                tokio::task::yield_now().await;
            }
        }
    }
}
