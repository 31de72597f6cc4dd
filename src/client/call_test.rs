//! Tests of how a timed-out call affects its connection. They use an agent's keepalive and a fake
//! clock.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{
    FutureExt as _,
    future::{self, BoxFuture},
};
use navarch_host::{Clock, FakeClock, Network, ServerSocket, Stream, SystemSpawner};
use navarch_proto::api::HeartbeatRequest;
use tokio_util::sync::CancellationToken;

use crate::{Balance, CallError, CallOptions, Client, ClientOptions, Failure, rpc::Heartbeat};

const SECOND: Duration = Duration::from_secs(1);

/// A replica that never responds to calls, but responds to pings until it is frozen.
#[derive(Debug)]
struct SlowReplica {
    clock: Clock,
    /// Time needed to establish a connection.
    latency: Duration,
    connections: AtomicUsize,
    frozen: CancellationToken,
}

impl Network for SlowReplica {
    fn listen(&self, _: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        future::pending().boxed()
    }

    fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
        self.connections.fetch_add(1, Ordering::Relaxed);
        let (near, far) = tokio::io::duplex(1 << 16);
        let frozen = self.frozen.clone();
        tokio::spawn(async move {
            let mut replica = h2::server::handshake(far).await.unwrap();
            let mut calls = Vec::new();
            while let Some(Some(call)) = frozen.run_until_cancelled(replica.accept()).await {
                calls.push(call);
            }
            future::pending::<()>().await;
        });
        let (clock, latency) = (self.clock.clone(), self.latency);
        Box::pin(async move {
            clock.sleep(latency).await;
            Ok(Stream::Other(Box::new(near)))
        })
    }
}

struct Fixture {
    time: Arc<FakeClock>,
    replica: Arc<SlowReplica>,
    client: Client,
}

impl Fixture {
    fn new() -> Self {
        Self::with_latency(Duration::ZERO)
    }

    fn with_latency(latency: Duration) -> Self {
        Self::with(latency, Balance::EachCall)
    }

    fn with(latency: Duration, balance: Balance) -> Self {
        let time = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&time));
        let replica = Arc::new(SlowReplica {
            clock: clock.clone(),
            latency,
            connections: AtomicUsize::new(0),
            frozen: CancellationToken::new(),
        });
        let options = ClientOptions {
            network: Arc::clone(&replica) as Arc<dyn Network>,
            keepalive: 7 * SECOND,
            balance,
            ..ClientOptions::new(clock, SystemSpawner::current())
        };
        Self { time, replica, client: Client::new(&["replica:1".to_owned()], options).unwrap() }
    }

    /// Makes a call that times out after `limit`, and returns the number of connections opened so
    /// far.
    async fn time_out(&self, limit: Duration) -> usize {
        let options = CallOptions::within(limit);
        let call = self.client.call::<Heartbeat>(HeartbeatRequest::default(), &options);
        let time = async {
            // Advance the fake clock by ten steps to reach the call's timeout, and by one more for
            // the ping that follows.
            for _ in 0..11 {
                for _ in 0..20 {
                    tokio::task::yield_now().await;
                }
                self.time.advance(limit / 10).await;
            }
        };
        let (answer, ()) = tokio::join!(call, time);
        let failure = answer.unwrap_err().failure();
        assert!(matches!(failure, Failure::TimedOut | Failure::Unreachable), "{failure:?}");
        self.replica.connections.load(Ordering::Relaxed)
    }
}

/// If a call's timeout canceled the connection attempt, calls with short timeouts could never
/// connect to a distant replica.
#[tokio::test]
async fn connection_attempt_continues_after_its_call_times_out() {
    let fixture = Fixture::with_latency(SECOND / 2);
    for _ in 0..20 {
        assert_eq!(fixture.time_out(SECOND / 10).await, 1);
    }
}

/// Reconnecting would add handshake load to a replica that is already overloaded.
#[tokio::test]
async fn client_keeps_its_connection_to_a_replica_that_responds_slowly() {
    let fixture = Fixture::new();
    for _ in 0..20 {
        assert_eq!(fixture.time_out(SECOND).await, 1);
    }
}

#[tokio::test]
async fn client_reconnects_on_the_next_call_if_a_ping_went_unanswered() {
    let fixture = Fixture::new();
    assert_eq!(fixture.time_out(SECOND).await, 1);
    fixture.replica.frozen.cancel();
    assert_eq!(
        fixture.time_out(SECOND).await,
        1,
        "the freeze should be undetected before this call"
    );
    assert_eq!(fixture.time_out(SECOND).await, 2);
}

/// An attempt with only milliseconds left must not close a connection that other calls share.
#[tokio::test]
async fn connection_is_replaced_only_after_one_second_without_response() {
    let fixture = Fixture::new();
    assert_eq!(fixture.time_out(SECOND).await, 1);
    fixture.replica.frozen.cancel();
    let mut opened = Vec::new();
    for _ in 0..4 {
        opened.push(fixture.time_out(SECOND * 4 / 10).await);
    }
    assert_eq!(opened, [1, 1, 1, 2]);
}

#[tokio::test]
async fn only_a_client_pinned_to_one_replica_closes_connections_that_are_idle_for_a_minute() {
    for (balance, idle_s, connections) in
        [(Balance::Sticky, 50, 1), (Balance::Sticky, 80, 2), (Balance::EachCall, 80, 1)]
    {
        let fixture = Fixture::with(Duration::ZERO, balance);
        fixture.time_out(SECOND).await;
        for _ in 0..idle_s {
            fixture.time.advance(SECOND).await;
            tokio::task::yield_now().await;
        }
        assert_eq!(fixture.time_out(SECOND).await, connections, "{balance:?} after {idle_s} s");
    }
}

/// A network whose name servers never answer.
#[derive(Debug)]
struct SilentDns;

impl Network for SilentDns {
    fn listen(&self, _: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        future::pending().boxed()
    }

    fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
        future::pending().boxed()
    }

    fn is_resolving(&self, _: &str) -> bool {
        true
    }
}

#[tokio::test]
async fn call_waits_for_dns_until_its_deadline_and_names_the_cause() {
    let time = FakeClock::new(0);
    let options = ClientOptions {
        network: Arc::new(SilentDns),
        ..ClientOptions::new(Clock::fake(Arc::clone(&time)), SystemSpawner::current())
    };
    let client = Client::new(&["replica:1".to_owned()], options).unwrap();
    let options = CallOptions::within(20 * SECOND);
    let advance = async {
        for _ in 0..21 {
            tokio::task::yield_now().await;
            time.advance(SECOND).await;
        }
    };
    let call = client.call::<Heartbeat>(HeartbeatRequest::default(), &options);
    let (answer, ()) = tokio::join!(call, advance);
    let Err(CallError::Unreachable { waited, last, .. }) = answer else { panic!("{answer:?}") };
    assert!(waited >= 20 * SECOND, "{waited:?}");
    assert!(last.contains("DNS has not answered"), "{last}");
}
