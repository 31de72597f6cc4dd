//! Tests the Prometheus source against mock servers and a real one.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod garbage;
mod process;
mod real;

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicUsize, Ordering},
};

use navarch_fleet::FleetState;
use navarch_host::{Clock, SystemSpawner, TaskHandle};
use navarch_proto::fleet::{PoolMetricsSpec, PoolSpec, PrometheusSpec};
use navarch_scaling::{
    Needs,
    metrics_source::{
        Environment, MetricValue, MetricsQuery, MetricsSource as _, PoolMetricValues, Prometheus,
    },
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};

/// The time of the first query on the replicated clock, and the default autoscale interval.
const START_MS: u64 = 1_700_000_000_000;
const INTERVAL_MS: u64 = 30_000;

const ALL: Needs =
    Needs { utilization: true, history: true, pending_jobs: true, queue_depth: true };

/// A Prometheus source and a pool that is configured to use it.
struct Fixture {
    source: Prometheus,
    pool: PoolSpec,
    fleet: FleetState,
}

impl Fixture {
    /// Creates a fixture in which each query's text is the name of its metric.
    fn new(url: &str) -> Self {
        let environment: Environment =
            Arc::new(|name| (name == "PROMETHEUS_TOKEN").then(|| "secret".to_owned()));
        let prometheus = PrometheusSpec {
            url: url.to_owned(),
            utilization_query: "utilization".to_owned(),
            pending_jobs_query: "pending_jobs".to_owned(),
            queue_depth_query: "queue_depth".to_owned(),
            timeout_ms: 5_000,
            ..PrometheusSpec::default()
        };
        let metrics =
            PoolMetricsSpec { prometheus: Some(prometheus), ..PoolMetricsSpec::default() };
        Self {
            source: Prometheus::new(Clock::system(), SystemSpawner::current(), environment),
            pool: PoolSpec { name: "a".to_owned(), metrics: Some(metrics), ..PoolSpec::default() },
            fleet: FleetState::default(),
        }
    }

    fn spec(&mut self) -> &mut PrometheusSpec {
        self.pool.metrics.as_mut().unwrap().prometheus.as_mut().unwrap()
    }

    async fn values(&self, needs: Needs, now_ms: u64) -> PoolMetricValues {
        let query = MetricsQuery { fleet: &self.fleet, pool: &self.pool, needs, now_ms };
        self.source.figures(query).await
    }

    async fn queue_depth(&self, now_ms: u64) -> MetricValue<u32> {
        let needs = Needs { queue_depth: true, ..Needs::default() };
        self.values(needs, now_ms).await.queue_depth
    }
}

/// A mock server that returns a fixed response and records requests.
struct MockServer {
    port: u16,
    requests: Arc<Mutex<Vec<String>>>,
    open: Arc<AtomicUsize>,
    task: TaskHandle,
}

impl Drop for MockServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl MockServer {
    /// Starts a server that returns the raw HTTP response `answer`, or hangs if it is empty.
    async fn start(answer: impl Into<String>) -> Self {
        let (listener, answer) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), answer.into());
        let port = listener.local_addr().unwrap().port();
        let (requests, open) =
            (Arc::<Mutex<Vec<String>>>::default(), Arc::<AtomicUsize>::default());
        let (kept, counted) = (Arc::clone(&requests), Arc::clone(&open));
        let spawner = SystemSpawner::current();
        let connections = Arc::clone(&spawner);
        let task = spawner.spawn("canned", async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let (answer, kept, open) =
                    (answer.clone(), Arc::clone(&kept), Arc::clone(&counted));
                connections.spawn("connection", async move {
                    open.fetch_add(1, Ordering::Relaxed);
                    let mut request = Vec::new();
                    while !request.ends_with(b"\r\n\r\n") {
                        let Ok(byte) = stream.read_u8().await else { break };
                        request.push(byte);
                    }
                    kept.lock().unwrap().push(String::from_utf8_lossy(&request).into_owned());
                    if answer.is_empty() {
                        // This read blocks until the client disconnects.
                        let _ = stream.read_u8().await;
                    } else {
                        let _ = stream.write_all(answer.as_bytes()).await;
                    }
                    open.fetch_sub(1, Ordering::Relaxed);
                });
            }
        });
        Self { port, requests, open, task }
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

/// Returns a raw HTTP response with the given status and body.
fn http(status: &str, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}")
}

/// Returns the JSON body of an instant query result with one series.
fn one_series(value: &str) -> String {
    let series = format!(r#"{{"metric":{{}},"value":[1700000000,"{value}"]}}"#);
    format!(r#"{{"status":"success","data":{{"resultType":"vector","result":[{series}]}}}}"#)
}
