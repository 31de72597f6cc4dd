//! The Prometheus metrics source.
//!
//! | module | purpose |
//! |---|---|
//! | `mod` | [`Prometheus`]: the source itself |
//! | `cached_query` | one pool's query and its cached result, with one request in flight at most |
//! | `server` | the HTTP client for a server, with size and concurrency limits |
//! | `response` | extracts a single number from a query response |

mod cached_query;
mod response;
mod server;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::future::join_all;
use navarch_config::SecretRules;
use navarch_fleet::{FleetState, limits::MAX_POOLS};
use navarch_host::{Clock, Environment, Mutex, Spawner};
use navarch_proto::fleet::PrometheusSpec;

use self::{
    cached_query::{CachedQuery, Outcome},
    server::Server,
};
use super::{
    MetricValue, MetricsQuery, MetricsSource, PoolMetricValues, TimedValue, histories::Histories,
};
use crate::Sample;

/// How long the autoscaler waits for a Prometheus response before it uses the previous result. The
/// query keeps running.
const RESPONSE_WAIT: Duration = Duration::from_secs(1);
/// The maximum number of cached Prometheus clients, one per pool. Any clients beyond this number
/// belong to outdated configurations.
const MAX_SERVERS: usize = MAX_POOLS;

/// A metrics source that runs each pool's queries against a Prometheus server. Any result other
/// than one finite number (no series, several series, NaN, an error or a timeout) counts as missing
/// data, never as zero.
pub struct Prometheus {
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    environment: Environment,
    rules: SecretRules,
    servers: Mutex<BTreeMap<ServerKey, Result<Arc<Server>, String>>>,
    queries: Mutex<BTreeMap<(String, Metric), CachedQuery>>,
    histories: Histories,
}

/// The cache key of a server: its URL, token variable, password variable and user name.
type ServerKey = [String; 4];

/// The metric that a query provides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Metric {
    Utilization,
    PendingJobs,
    QueueDepth,
}

impl Prometheus {
    /// Creates the source without connecting. Credentials are read from `environment`.
    pub fn new(clock: Clock, spawner: Arc<dyn Spawner>, environment: Environment) -> Self {
        Self {
            clock,
            spawner,
            environment,
            rules: SecretRules::default(),
            servers: Mutex::default(),
            queries: Mutex::default(),
            histories: Histories::default(),
        }
    }

    /// Restricts the servers to which secrets from the environment may be sent.
    #[must_use]
    #[doc(hidden)]
    pub fn sending_by(self, rules: SecretRules) -> Self {
        Self { rules, ..self }
    }

    fn server(&self, spec: &PrometheusSpec) -> Result<Arc<Server>, String> {
        let mut servers = self.servers.lock();
        let key =
            [&spec.url, &spec.token_env, &spec.password_env, &spec.username].map(Clone::clone);
        if servers.len() >= MAX_SERVERS && !servers.contains_key(&key) {
            servers.clear();
        }
        let make = || {
            self.rules.check_prometheus(spec)?;
            Server::new(spec, &self.environment).map(Arc::new)
        };
        servers.entry(key).or_insert_with(make).clone()
    }

    /// Returns the cached query, after starting a new request if one is due.
    fn refresh(
        &self,
        request: MetricsQuery<'_>,
        spec: &PrometheusSpec,
        metric: Metric,
    ) -> CachedQuery {
        let MetricsQuery { fleet, pool, now_ms, .. } = request;
        let mut queries = self.queries.lock();
        if queries.len() >= 3 * MAX_POOLS {
            queries.retain(|(pool, _), _| fleet.pool_spec(pool).is_some());
        }
        let key = (pool.name.clone(), metric);
        let previous = queries.get(&key);
        if let Some(cached) = previous
            && cached.serves(spec, query(spec, metric))
            && !cached.is_due(now_ms, fleet.settings().autoscale_interval_ms)
        {
            return cached.clone();
        }
        let cached = self.start_query(spec, metric, previous, now_ms);
        queries.insert(key, cached.clone());
        cached
    }

    fn start_query(
        &self,
        spec: &PrometheusSpec,
        metric: Metric,
        previous: Option<&CachedQuery>,
        now_ms: u64,
    ) -> CachedQuery {
        let (clock, text) = (self.clock.clone(), query(spec, metric).to_owned());
        let limit = Duration::from_millis(spec.timeout_ms);
        let server = self.server(spec);
        let call = async move {
            match server {
                Ok(server) => server.query(&text, &clock, limit).await,
                Err(reason) => Err(reason),
            }
        };
        CachedQuery::begin(spec, query(spec, metric), previous, now_ms, &*self.spawner, call)
    }
}

fn query(spec: &PrometheusSpec, metric: Metric) -> &str {
    match metric {
        Metric::Utilization => &spec.utilization_query,
        Metric::PendingJobs => &spec.pending_jobs_query,
        Metric::QueueDepth => &spec.queue_depth_query,
    }
}

/// Returns the latest result of a cached query, or a missing value if it is stale.
fn latest_value(cached: Option<&CachedQuery>, fleet: &FleetState, now_ms: u64) -> MetricValue<f64> {
    let Some(cached) = cached else { return MetricValue::NotTold };
    match cached.latest() {
        None => MetricValue::missing("no response from Prometheus yet"),
        Some(Outcome { requested_ms, answer }) => {
            let stale_ms = 3 * fleet.settings().autoscale_interval_ms;
            match answer {
                Err(reason) => MetricValue::Missing(reason),
                Ok(_) if requested_ms.saturating_add(stale_ms) < now_ms => {
                    MetricValue::missing("Prometheus has not responded recently")
                }
                Ok(number) => MetricValue::known(number, requested_ms),
            }
        }
    }
}

fn jobs(metric: MetricValue<f64>) -> MetricValue<u32> {
    match metric {
        MetricValue::NotTold => MetricValue::NotTold,
        MetricValue::Missing(reason) => MetricValue::Missing(reason),
        MetricValue::Known(TimedValue { value, at_ms }) => match response::count(value) {
            Ok(count) => MetricValue::known(count, at_ms),
            Err(reason) => MetricValue::Missing(reason),
        },
    }
}

#[async_trait]
impl MetricsSource for Prometheus {
    fn name(&self) -> &'static str {
        "prometheus"
    }

    async fn figures(&self, request: MetricsQuery<'_>) -> PoolMetricValues {
        let MetricsQuery { fleet, pool, needs, now_ms } = request;
        let spec = pool.metrics.as_ref().and_then(|metrics| metrics.prometheus.as_ref());
        let Some(spec) = spec else { return PoolMetricValues::default() };
        let queries = [
            (Metric::Utilization, needs.utilization),
            (Metric::PendingJobs, needs.pending_jobs),
            (Metric::QueueDepth, needs.queue_depth),
        ]
        .map(|(metric, needed)| {
            let enabled = needed && !query(spec, metric).is_empty();
            enabled.then(|| self.refresh(request, spec, metric))
        });
        let answers = join_all(queries.iter().flatten().map(CachedQuery::answered));
        // A response that arrives after the timeout is used by the next run of the autoscaler.
        let _ = self.clock.timeout(RESPONSE_WAIT, answers).await;
        let [utilization, pending_jobs, queue_depth] =
            queries.each_ref().map(|cached| latest_value(cached.as_ref(), fleet, now_ms));
        // Heartbeats provide utilization, but only a query or a report provides a queue's depth.
        let queue_depth = match queue_depth {
            MetricValue::NotTold if needs.queue_depth => {
                MetricValue::missing("`queries` has no `queue_depth`")
            }
            value => value,
        };
        let history = match &utilization {
            MetricValue::Known(reading) if needs.history => {
                let sample = Sample { at_ms: reading.at_ms, utilization: reading.value };
                self.histories.record(pool, sample, 0)
            }
            MetricValue::Known(_) | MetricValue::Missing(_) | MetricValue::NotTold => Vec::new(),
        };
        let (pending_jobs, queue_depth) = (jobs(pending_jobs), jobs(queue_depth));
        PoolMetricValues { utilization, history, pending_jobs, queue_depth }
    }
}
