use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::stream::{self, StreamExt as _};
use navarch_agent::{
    client_options,
    heartbeat::{LONGEST_CALL, next_heartbeat_delay},
};
use navarch_client::{
    CallOptions, Client, Failure,
    rpc::{Heartbeat, RegisterNode},
};
use navarch_host::{Instant, TaskHandle};
use navarch_proto::api;

use super::SilenceOptions;
use crate::{error::ChaosError, host::Host, report::millis_of};

/// Number of GPUs per simulated node.
const GPUS: i32 = 8;
/// Number of concurrent registrations.
const REGISTRATIONS: usize = 256;
/// Length of the time buckets in which heartbeats are counted.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// Number of time buckets in which heartbeats are counted, enough for 24 hours.
const TICKS: usize = 24 * 36_000;

/// Simulated agents that only send heartbeats. They use the real agent's client options and
/// schedule: one call per interval, retried for a second, with no catch-up for missed calls.
/// Several agents may share a connection.
pub(super) struct Agents {
    shared: Arc<Shared>,
    tasks: Vec<TaskHandle>,
}

struct Shared {
    host: Host,
    interval: Duration,
    origin: Instant,
    /// The number of acknowledged heartbeats in each time bucket since `origin`.
    answered: Vec<AtomicU64>,
    /// Each node's last acknowledged heartbeat, in milliseconds since `origin`, or 0 if there was
    /// none.
    last_ms: Vec<AtomicU64>,
    failed: AtomicU64,
    forgotten: AtomicU64,
}

impl Agents {
    /// Registers the nodes and starts their heartbeats.
    pub(super) async fn start(
        host: &Host,
        addresses: &[String],
        options: SilenceOptions,
    ) -> Result<Self, ChaosError> {
        let SilenceOptions { nodes, interval, .. } = options;
        let sharing = options.agents_per_connection.get();
        let clients: Vec<Client> = (0..nodes.div_ceil(sharing))
            .map(|_| {
                let mut options = client_options(host.clock.clone(), Arc::clone(&host.spawner));
                options.network = Arc::clone(&host.network);
                Ok(Client::new(addresses, options)?)
            })
            .collect::<Result<_, ChaosError>>()?;
        // An operator's registrations are never deferred.
        let operator = host.client(addresses)?;
        let mut registering = stream::iter(0..nodes)
            .map(|number| register(&operator, number))
            .buffer_unordered(REGISTRATIONS);
        while let Some(registered) = registering.next().await {
            registered?;
        }
        drop(registering);
        let shared = Arc::new(Shared {
            host: host.clone(),
            interval,
            origin: host.clock.now(),
            answered: (0..TICKS).map(|_| AtomicU64::default()).collect(),
            last_ms: (0..nodes).map(|_| AtomicU64::default()).collect(),
            failed: AtomicU64::default(),
            forgotten: AtomicU64::default(),
        });
        let tasks = (0..nodes).map(|number| {
            let (shared, client) = (Arc::clone(&shared), clients[number / sharing].clone());
            host.spawner
                .spawn("agent", async move { shared.send_heartbeats(&client, number).await })
        });
        let tasks = tasks.collect();
        Ok(Self { shared, tasks })
    }

    /// Returns the number of acknowledged heartbeats in each of `ticks` time buckets, starting at
    /// `since`.
    pub(super) fn answered(&self, since: Instant, ticks: usize) -> Vec<u64> {
        let first = self.shared.tick(since);
        let last = (first + ticks).min(TICKS);
        self.shared.answered[first.min(last)..last]
            .iter()
            .map(|count| count.load(Ordering::Relaxed))
            .collect()
    }

    /// Returns the number of nodes without an acknowledged heartbeat since `since`.
    pub(super) fn silent_since(&self, since: Instant) -> usize {
        let since_ms = self.shared.ms(since);
        let is_silent = |at: &&AtomicU64| at.load(Ordering::Relaxed) < since_ms;
        self.shared.last_ms.iter().filter(is_silent).count()
    }

    /// Returns the number of failed heartbeats.
    pub(super) fn failed(&self) -> u64 {
        self.shared.failed.load(Ordering::Relaxed)
    }

    /// Returns the number of heartbeats rejected with `not_found`.
    pub(super) fn forgotten(&self) -> u64 {
        self.shared.forgotten.load(Ordering::Relaxed)
    }
}

impl Drop for Agents {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

impl Shared {
    async fn send_heartbeats(&self, client: &Client, number: usize) {
        let mut interval = self.interval;
        // A random offset spreads the agents' heartbeats over the interval.
        let phase = interval.mul_f64(rand::random_range(0.0..=1.0));
        let mut due = self.host.clock.now() + phase;
        loop {
            self.host.clock.sleep_until(due).await;
            let options = CallOptions::within(LONGEST_CALL);
            let mut failed = false;
            match client.call::<Heartbeat>(heartbeat(number), &options).await {
                Ok(answer) => {
                    self.record(number);
                    let next_ms = answer.message.next_interval_ms;
                    if next_ms > 0 {
                        interval = Duration::from_millis(u64::from(next_ms));
                    }
                }
                Err(error) => {
                    failed = error.failure() != Failure::NotFound;
                    self.failed.fetch_add(1, Ordering::Relaxed);
                    if error.failure() == Failure::NotFound {
                        self.forgotten.fetch_add(1, Ordering::Relaxed);
                    }
                }
            }
            let now = self.host.clock.now();
            due = (due.min(now) + next_heartbeat_delay(interval, failed, rand::random())).max(now);
        }
    }

    fn record(&self, number: usize) {
        let now = self.host.clock.now();
        self.last_ms[number].store(self.ms(now).max(1), Ordering::Relaxed);
        if let Some(count) = self.answered.get(self.tick(now)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn ms(&self, at: Instant) -> u64 {
        millis_of(at.since(self.origin))
    }

    fn tick(&self, at: Instant) -> usize {
        usize::try_from(at.since(self.origin).as_millis() / TICK.as_millis()).unwrap_or(TICKS)
    }
}

async fn register(client: &Client, number: usize) -> Result<(), ChaosError> {
    let gpus = (0..GPUS).map(|index| api::GpuInfo {
        index,
        uuid: format!("GPU-{number:08x}-silence-{index}"),
        name: "NVIDIA H100 80GB HBM3".to_owned(),
        ..api::GpuInfo::default()
    });
    let request = api::RegisterNodeRequest {
        node_id: node_id(number),
        provider: "silence".to_owned(),
        region: "r1".to_owned(),
        zone: format!("z{}", number % 10),
        instance_type: "h100-8x".to_owned(),
        gpus: gpus.collect(),
        metadata: Some(api::NodeMetadata { hostname: node_id(number), ..Default::default() }),
        ..api::RegisterNodeRequest::default()
    };
    let options = CallOptions::within(Duration::from_secs(60));
    let answer = client.call::<RegisterNode>(request, &options).await;
    let answer = answer.map_err(ChaosError::call(format!("register {}", node_id(number))))?;
    match answer.message.success {
        true => Ok(()),
        false => Err(ChaosError::Tool {
            program: "the group".to_owned(),
            problem: format!(
                "registration of {} was rejected: {}",
                node_id(number),
                answer.message.message
            ),
        }),
    }
}

fn node_id(number: usize) -> String {
    format!("silence-{number:07}")
}

fn heartbeat(number: usize) -> api::HeartbeatRequest {
    let gpu_metrics = (0..GPUS).map(|gpu_index| api::GpuMetrics {
        gpu_index,
        temperature: 55,
        power_usage: 400,
        utilization_percent: 60.0,
        memory_used: 64 << 30,
    });
    api::HeartbeatRequest {
        node_id: node_id(number),
        timestamp: None,
        metrics: Some(api::NodeMetrics {
            cpu_usage_percent: 20.0,
            memory_usage_percent: 40.0,
            gpu_metrics: gpu_metrics.collect(),
        }),
        ..api::HeartbeatRequest::default()
    }
}
