//! Tests of heartbeat timing. They run the real loop with a fake clock and simulated outages.

use std::{
    cell::RefCell,
    collections::BTreeSet,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use futures::{
    FutureExt as _,
    future::{self, BoxFuture, join_all},
};
use navarch_client::{Client, ClientOptions};
use navarch_host::{Clock, FakeClock, Instant, Network, ServerSocket, Stream, SystemSpawner};
use navarch_proto::api::NodeConfig;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::{
    AgentConfig, OutboxBounds, client_options,
    credential::Credential,
    gpu::{GpuMap, GpuProbe, NoGpus},
    kernel_log::KernelLog,
    outbox::Outbox,
    shared::Parts,
};

const NODES: u32 = 1_000;
const INTERVAL: Duration = Duration::from_secs(10);

/// A network on which connections hang, as if all hosts were powered off. It records the ports that
/// were dialed.
#[derive(Debug, Default)]
struct BlackholeNetwork(Mutex<Vec<u16>>);

impl Network for BlackholeNetwork {
    fn listen(&self, _: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        future::pending().boxed()
    }

    fn connect(&self, _: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        self.0.lock().unwrap().push(port);
        future::pending().boxed()
    }
}

/// Returns the state of a registered node that cannot reach any replica.
pub(crate) fn node(clock: &Clock, stop: &CancellationToken) -> Shared {
    node_in(Arc::new(BlackholeNetwork::default()), clock, stop)
}

fn node_in(network: Arc<dyn Network>, clock: &Clock, stop: &CancellationToken) -> Shared {
    let spawner = SystemSpawner::current();
    let replicas = [1, 2, 3].map(|port| format!("127.0.0.1:{port}"));
    let options = client_options(clock.clone(), Arc::clone(&spawner));
    let options = ClientOptions { network, ..options };
    let outbox = Outbox::open(None, OutboxBounds::default(), clock, &*spawner).unwrap();
    let source = Arc::new(NoGpus::default());
    let shared = Shared::new(Parts {
        machine: None,
        config: AgentConfig::new("n1"),
        credential: Credential::open(Client::new(&replicas, options).unwrap(), "n", None).unwrap(),
        clock: clock.clone(),
        probe: GpuProbe::start(source, clock.clone(), &*spawner).unwrap(),
        gpus: Arc::new(GpuMap::default()),
        outbox: Arc::new(outbox),
        kernel_log: KernelLog::off(),
        notices: None,
        dcgm: None,
        stop: stop.clone(),
    });
    let node_config = NodeConfig {
        heartbeat_interval_seconds: i32::try_from(INTERVAL.as_secs()).unwrap(),
        ..NodeConfig::default()
    };
    shared.registered(&node_config, 0);
    shared
}

/// Runs `work` while advancing the fake clock by `duration`, and then cancels it.
async fn over<F: Future>(
    fake: &FakeClock,
    stop: &CancellationToken,
    duration: Duration,
    work: F,
) -> F::Output {
    let time = async {
        fake.advance(duration).await;
        stop.cancel();
        fake.advance(Duration::ZERO).await;
    };
    tokio::join!(work, time).0
}

#[tokio::test(flavor = "current_thread")]
async fn heartbeats_follow_the_configured_interval_and_missed_heartbeats_are_not_sent_later() {
    let fake = FakeClock::new(0);
    let (clock, stop) = (Clock::fake(Arc::clone(&fake)), CancellationToken::new());
    let shared = node(&clock, &stop);
    let origin = clock.now();
    let heartbeats = RefCell::new(Vec::new());
    let (shared, heartbeats, clock) = (&shared, &heartbeats, &clock);
    let send_heartbeat = |failures: u32| async move {
        let number = heartbeats.borrow().len();
        heartbeats.borrow_mut().push((clock.now().since(origin).as_secs_f64(), failures));
        match number {
            // The control plane is unreachable for two heartbeats, each of which times out after
            // one second.
            3 | 4 => {
                clock.sleep(LONGEST_CALL).await;
                false
            }
            6 => {
                shared.next_interval(3_000);
                true
            }
            // This response takes longer than three heartbeat intervals.
            8 => {
                clock.sleep(Duration::from_secs(10)).await;
                true
            }
            // Set a one-hour heartbeat interval, then simulate a replica answering "unknown node"
            // to a call other than a heartbeat.
            10 => {
                shared.next_interval(3_600_000);
                shared.may_be_forgotten(1, None);
                true
            }
            _ => true,
        }
    };
    over(&fake, &stop, Duration::from_secs(200), run_schedule(shared, send_heartbeat)).await;
    let heartbeats = heartbeats.take();
    let failures: Vec<u32> = heartbeats.iter().map(|(_, failures)| *failures).collect();
    assert_eq!(failures, [0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0], "{heartbeats:?}");
    let gaps: Vec<f64> = heartbeats.windows(2).map(|two| two[1].0 - two[0].0).collect();
    assert_eq!(heartbeats[0].0, 0.0, "the first heartbeat should be immediate");
    assert!(
        (5.0..=10.0).contains(&gaps[0]),
        "the first gap should be a random part of the interval: {gaps:?}"
    );
    let about = |gap: f64, expected: f64| assert!((gap - expected).abs() < 1e-3, "{gaps:?}");
    [1, 2, 5].into_iter().for_each(|index| about(gaps[index], 10.0));
    [3, 4].into_iter().for_each(|index| assert!((8.5..=10.01).contains(&gaps[index]), "{gaps:?}"));
    [6, 7].into_iter().for_each(|index| about(gaps[index], 3.0));
    about(gaps[8], 10.0);
    about(gaps[9], 3.0);
    assert!(gaps[10] <= REGISTRATION_CHECK_DELAY.as_secs_f64(), "{gaps:?}");
}

/// A node whose replica is down or frozen must switch replicas before it is declared lost.
#[tokio::test(flavor = "current_thread")]
async fn after_a_failed_heartbeat_the_agent_tries_every_replica_for_the_next_heartbeat() {
    let fake = FakeClock::new(0);
    let (clock, stop) = (Clock::fake(Arc::clone(&fake)), CancellationToken::new());
    let blackhole = Arc::new(BlackholeNetwork::default());
    let shared = node_in(Arc::clone(&blackhole) as Arc<dyn Network>, &clock, &stop);
    let called = async |failures: u32| {
        blackhole.0.lock().unwrap().clear();
        let time = fake.advance(LONGEST_CALL + Duration::from_millis(200));
        let (succeeded, ()) = tokio::join!(send_heartbeat(&shared, 0.0, 0.0, failures), time);
        assert!(!succeeded);
        blackhole.0.lock().unwrap().clone()
    };
    let first = called(0).await;
    assert_eq!(first.len(), 1, "expected one call per heartbeat before any failure: {first:?}");
    // Wait longer than the typical heartbeat interval.
    fake.advance(Duration::from_secs(30)).await;
    let second = called(1).await;
    assert_eq!(second.iter().collect::<BTreeSet<_>>().len(), 3, "{second:?}");
    assert_ne!(second[0], first[0], "the unresponsive replica should not be tried first");
}

/// Returns the times at which heartbeats reach the leader. The nodes start within `spread`, and the
/// control plane has no leader from `begin` to `healed`.
async fn arrivals(spread: Duration, (begin, healed): (Duration, Duration)) -> Vec<Instant> {
    let fake = FakeClock::settling(0, 3);
    let (clock, stop) = (Clock::fake(Arc::clone(&fake)), CancellationToken::new());
    let (begin, healed) = (clock.now() + begin, clock.now() + healed);
    let arrived = RefCell::new(Vec::new());
    let nodes = (0..NODES).map(|number| {
        let (shared, clock, arrived) = (node(&clock, &stop), clock.clone(), &arrived);
        async move {
            clock.sleep(spread.mul_f64(f64::from(number) / f64::from(NODES))).await;
            let clock = &clock;
            let send_heartbeat = |_| async move {
                let away = (begin..healed).contains(&clock.now());
                if away
                    && clock
                        .timeout_at(clock.now() + LONGEST_CALL, clock.sleep_until(healed))
                        .await
                        .is_err()
                {
                    return false;
                }
                arrived.borrow_mut().push(clock.now());
                true
            };
            run_schedule(&shared, send_heartbeat).await;
        }
    });
    let end = healed + 3 * INTERVAL;
    over(&fake, &stop, end.since(clock.now()), join_all(nodes)).await;
    arrived.into_inner()
}

/// Returns the peak per-second heartbeat rate after `from`, as a multiple of the fleet's average
/// rate.
fn peak(arrivals: &[Instant], from: Instant) -> f64 {
    let starts = (0..3 * INTERVAL.as_secs() * 4 - 4)
        .map(|quarter| from + Duration::from_millis(quarter * 250));
    let second = Duration::from_secs(1);
    let busiest = starts
        .map(|at| arrivals.iter().filter(|time| (at..at + second).contains(*time)).count())
        .max();
    busiest.unwrap() as f64 * INTERVAL.as_secs_f64() / f64::from(NODES)
}

/// Heartbeats that waited for a leader arrive together with the regular heartbeats of the next
/// second, which doubles the rate. The limit of three times the normal rate leaves room for random
/// variation.
#[tokio::test(flavor = "current_thread")]
async fn heartbeat_rate_after_outage_peaks_below_three_times_the_normal_rate() {
    let origin = Clock::fake(FakeClock::new(0)).now();
    for outage_ms in [700, 15_000, 45_000] {
        let begin = Duration::from_secs(25);
        let healed = begin + Duration::from_millis(outage_ms);
        let arrivals = arrivals(INTERVAL, (begin, healed)).await;
        let peak = peak(&arrivals, origin + healed);
        assert!(peak <= 2.7, "{peak:.2} times the rate after {outage_ms} ms");
        let after = arrivals.iter().filter(|at| **at >= origin + healed).count();
        assert!(after > 2 * NODES as usize, "all nodes should resume heartbeats: {after}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn heartbeats_of_nodes_started_together_spread_out() {
    let origin = Clock::fake(FakeClock::new(0)).now();
    let never = (INTERVAL, INTERVAL);
    let arrivals = arrivals(Duration::ZERO, never).await;
    // Skip the first heartbeats, which are immediate. Later ones are spread over half the interval.
    let peak = peak(&arrivals, origin + Duration::from_secs(1));
    assert!(peak <= 2.7, "{peak:.2} times the rate");
}
