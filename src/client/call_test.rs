//! What a call that timed out does to its connection, with an agent's patience and a clock that does not wait.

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

use crate::{CallOptions, Client, ClientOptions, Failure, rpc::Heartbeat};

const SECOND: Duration = Duration::from_secs(1);

/// A replica that answers no call. It answers pings until it is frozen.
#[derive(Debug)]
struct SlowReplica {
    clock: Clock,
    /// How long connecting takes.
    distance: Duration,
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
        let (clock, distance) = (self.clock.clone(), self.distance);
        Box::pin(async move {
            clock.sleep(distance).await;
            Ok(Stream::Other(Box::new(near)))
        })
    }
}

struct World {
    time: Arc<FakeClock>,
    replica: Arc<SlowReplica>,
    client: Client,
}

impl World {
    fn new() -> Self {
        Self::at_a_distance(Duration::ZERO)
    }

    fn at_a_distance(distance: Duration) -> Self {
        let time = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&time));
        let replica = Arc::new(SlowReplica {
            clock: clock.clone(),
            distance,
            connections: AtomicUsize::new(0),
            frozen: CancellationToken::new(),
        });
        let options = ClientOptions {
            network: Arc::clone(&replica) as Arc<dyn Network>,
            keepalive: 7 * SECOND,
            ..ClientOptions::new(clock, SystemSpawner::current())
        };
        Self { time, replica, client: Client::new(&["replica:1".to_owned()], options).unwrap() }
    }

    /// Makes a call that times out after `limit`; how many connections were opened so far.
    async fn time_out(&self, limit: Duration) -> usize {
        let options = CallOptions::within(limit);
        let call = self.client.call::<Heartbeat>(HeartbeatRequest::default(), &options);
        let time = async {
            // Ten steps until the limit, and one more for the ping.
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

/// Without it calls with little time left would each begin to connect and give up, and a fleet could never return.
#[tokio::test]
async fn a_dial_outlives_the_call_that_began_it() {
    let world = World::at_a_distance(SECOND / 2);
    for _ in 0..20 {
        assert_eq!(world.time_out(SECOND / 10).await, 1);
    }
}

/// Without it each heartbeat that an overloaded replica is late for would cost it a new handshake as well.
#[tokio::test]
async fn a_slow_replica_keeps_its_connection() {
    let world = World::new();
    for _ in 0..20 {
        assert_eq!(world.time_out(SECOND).await, 1);
    }
}

/// Without it an agent behind a load balancer would send heartbeats into a dead connection until its node is lost.
#[tokio::test]
async fn the_next_call_replaces_a_connection_that_answers_no_ping() {
    let world = World::new();
    assert_eq!(world.time_out(SECOND).await, 1);
    world.replica.frozen.cancel();
    assert_eq!(world.time_out(SECOND).await, 1, "nothing told of the freeze before this call");
    assert_eq!(world.time_out(SECOND).await, 2);
}

/// Without it a try that had only milliseconds left would end the connection of all other calls.
#[tokio::test]
async fn short_silences_count_once_they_add_up_to_a_second() {
    let world = World::new();
    assert_eq!(world.time_out(SECOND).await, 1);
    world.replica.frozen.cancel();
    let mut opened = Vec::new();
    for _ in 0..4 {
        opened.push(world.time_out(SECOND * 4 / 10).await);
    }
    assert_eq!(opened, [1, 1, 1, 2]);
}
