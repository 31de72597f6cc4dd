use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

use navarch_host::{Clock, guarded, panic_message};
use navarch_proto::fleet::PoolSpec;
use navarch_util::truncated;

use super::{AutoscalerPass, MetricValue, MetricsQuery, MetricsSource, PoolMetricValues};
use crate::{Needs, Origins, Sample};

/// The timeout for one source's query about one pool.
const SOURCE_LIMIT: Duration = Duration::from_secs(2);
/// The sources that followers query. Heartbeats have their own way, and plugins run only on the leader.
const FOLLOWED: [&str; 2] = ["pushed", "prometheus"];
/// The maximum length of one source's missing-data reason, in bytes.
const MAX_REASON_BYTES: usize = 200;

/// The registered metrics sources. Each metric comes from the first source in the pool's order that
/// has a value.
pub struct Sources {
    clock: Clock,
    /// The sources with their names, in default order.
    sources: Vec<(String, Arc<dyn MetricsSource>)>,
}

/// A pool's metrics, combined from all sources.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ResolvedMetrics {
    /// The GPU utilization in percent, from 0 to 100.
    pub utilization: Option<f64>,
    /// Earlier utilization samples from the same source, oldest first.
    pub history: Vec<Sample>,
    /// The number of pending jobs.
    pub pending_jobs: Option<u32>,
    /// The number of pending and running jobs.
    pub queue_depth: Option<u32>,
    /// The source and age of each metric, or the reason why it is missing.
    pub origins: Origins,
}

/// A pool's metrics, and the accuracy of its utilization.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct Measurement {
    pub metrics: ResolvedMetrics,
    /// The utilization's [upper bound](MetricsSource::utilization_ceiling), if a part is unknown.
    pub ceiling: Option<f64>,
    /// When the utilization was measured.
    pub at_ms: u64,
}

impl Sources {
    /// Creates an empty set of sources. `clock` measures query timeouts.
    pub fn new(clock: Clock) -> Self {
        Self { clock, sources: Vec::new() }
    }

    /// Adds a source at the end of the default order, which a pool's `metrics.order` can override.
    #[must_use]
    pub fn with(mut self, source: Arc<dyn MetricsSource>) -> Self {
        self.sources.push((source.name().to_owned(), source));
        self
    }

    /// Lets every metrics source precompute its values for this run of the autoscaler.
    pub fn prepare(&self, pass: AutoscalerPass<'_>) {
        for (name, source) in &self.sources {
            // A metrics source that panics while precomputing is still queried, so that it can
            // report which metrics are missing.
            let prepared = catch_unwind(AssertUnwindSafe(|| source.prepare(pass)));
            if let Err(panic) = prepared {
                tracing::warn!(
                    source = name,
                    panic = panic_message(&*panic),
                    "a metrics source panicked"
                );
            }
        }
    }

    /// Has the built-in sources of pushed values and of Prometheus sample the pools' utilization on a follower,
    /// so that they have its history if that replica is elected.
    #[doc(hidden)]
    pub async fn follow(&self, AutoscalerPass { fleet, pools, now_ms }: AutoscalerPass<'_>) {
        let needs = Needs { utilization: true, history: true, ..Needs::default() };
        let mut samples = Vec::new();
        for (name, source) in self.sources.iter().filter(|(name, _)| FOLLOWED.contains(&&**name)) {
            let users = pools.iter().filter(|pool| self.order(pool).contains(&&**name));
            let queries = users.map(|pool| MetricsQuery { fleet, pool, needs, now_ms });
            samples.extend(queries.map(|query| self.query_source(&**source, query)));
        }
        futures::future::join_all(samples).await;
    }

    /// Returns a pool's metrics. Each source is queried only for the metrics that earlier sources
    /// lack.
    pub async fn ask(&self, query: MetricsQuery<'_>) -> ResolvedMetrics {
        self.measure(query).await.metrics
    }

    /// Returns a pool's metrics, with what is known about the accuracy of the utilization.
    #[doc(hidden)]
    pub async fn measure(&self, query: MetricsQuery<'_>) -> Measurement {
        let mut search = Search::new(query);
        let mut ceiling = None;
        for name in self.order(query.pool) {
            let needs = search.open();
            if needs.is_none() {
                break;
            }
            let Some((_, source)) = self.sources.iter().find(|(known, _)| known == name) else {
                search.take(
                    name,
                    all_missing(
                        "this metrics source is not built into the binary that the leader runs",
                    ),
                );
                continue;
            };
            search.take(name, self.query_source(&**source, MetricsQuery { needs, ..query }).await);
            if needs.utilization {
                let source_ceiling =
                    catch_unwind(AssertUnwindSafe(|| source.utilization_ceiling(query)));
                // The upper bound on utilization comes from the same metrics source as the value,
                // because only that source knows whether the value covers every node.
                ceiling =
                    source_ceiling.ok().flatten().or(ceiling.filter(|_| search.open().utilization));
            }
        }
        Measurement { ceiling, at_ms: search.utilization.at_ms, metrics: search.found() }
    }

    /// Queries one source. A panic or timeout counts as missing data, so that the other sources
    /// still run.
    async fn query_source(
        &self,
        source: &dyn MetricsSource,
        query: MetricsQuery<'_>,
    ) -> PoolMetricValues {
        let result = async { source.figures(query).await };
        let result = guarded(&self.clock, SOURCE_LIMIT, result).await;
        result.unwrap_or_else(|mishap| all_missing(&format!("the metrics source {mishap}")))
    }

    fn order<'a>(&'a self, pool: &'a PoolSpec) -> Vec<&'a str> {
        match pool.metrics.as_ref().map(|metrics| &metrics.order) {
            Some(order) if !order.is_empty() => order.iter().map(String::as_str).collect(),
            Some(_) | None => self.sources.iter().map(|(name, _)| name.as_str()).collect(),
        }
    }
}

/// Returns a response in which every metric is missing for the given reason.
fn all_missing(why: &str) -> PoolMetricValues {
    PoolMetricValues {
        utilization: MetricValue::missing(why),
        pending_jobs: MetricValue::missing(why),
        queue_depth: MetricValue::missing(why),
        ..PoolMetricValues::default()
    }
}

/// The metrics found so far while querying a pool's sources in order.
struct Search {
    needs: Needs,
    now_ms: u64,
    utilization: ValueSearch<f64>,
    history: Vec<Sample>,
    pending_jobs: ValueSearch<u32>,
    queue_depth: ValueSearch<u32>,
}

/// The search for one metric: its value and source once found, or each source's reason for lacking
/// it.
struct ValueSearch<T> {
    found: Option<(T, String)>,
    at_ms: u64,
    missing: Vec<String>,
}

impl<T> ValueSearch<T> {
    fn new() -> Self {
        Self { found: None, at_ms: 0, missing: Vec::new() }
    }

    /// Returns whether the metric is needed and not yet found.
    fn is_open(&self, needed: bool) -> bool {
        needed && self.found.is_none()
    }

    /// Records the response of `source` and returns whether it supplied a value.
    fn take(&mut self, source: &str, now_ms: u64, metric: MetricValue<T>) -> bool {
        match metric {
            MetricValue::NotTold => false,
            MetricValue::Missing(why) => {
                let why = truncated(&why, MAX_REASON_BYTES);
                self.missing.push(format!("{source}: {why}"));
                false
            }
            MetricValue::Known(reading) => {
                let age_s = now_ms.saturating_sub(reading.at_ms) / 1_000;
                self.at_ms = reading.at_ms;
                self.found = Some((reading.value, format!("{source} {age_s} s ago")));
                true
            }
        }
    }

    fn finish(self, needed: bool) -> (Option<T>, String) {
        match self.found {
            Some((value, origin)) => (Some(value), origin),
            None if !needed => (None, String::new()),
            None if self.missing.is_empty() => {
                (None, "no metrics source provides this metric".to_owned())
            }
            None => (None, self.missing.join("; ")),
        }
    }
}

impl Search {
    fn new(query: MetricsQuery<'_>) -> Self {
        Self {
            needs: query.needs,
            now_ms: query.now_ms,
            utilization: ValueSearch::new(),
            history: Vec::new(),
            pending_jobs: ValueSearch::new(),
            queue_depth: ValueSearch::new(),
        }
    }

    /// Returns the metrics that are still missing. History must come from the same source as the
    /// utilization, because sources may measure it differently.
    fn open(&self) -> Needs {
        let utilization = self.utilization.is_open(self.needs.utilization);
        Needs {
            utilization,
            history: utilization && self.needs.history,
            pending_jobs: self.pending_jobs.is_open(self.needs.pending_jobs),
            queue_depth: self.queue_depth.is_open(self.needs.queue_depth),
        }
    }

    fn take(&mut self, source: &str, answer: PoolMetricValues) {
        let (open, now_ms) = (self.open(), self.now_ms);
        if open.utilization && self.utilization.take(source, now_ms, percent(answer.utilization)) {
            self.history = answer.history;
        }
        if open.pending_jobs {
            self.pending_jobs.take(source, now_ms, answer.pending_jobs);
        }
        if open.queue_depth {
            self.queue_depth.take(source, now_ms, answer.queue_depth);
        }
    }

    fn found(self) -> ResolvedMetrics {
        let (utilization, of_utilization) = self.utilization.finish(self.needs.utilization);
        let (pending_jobs, of_pending_jobs) = self.pending_jobs.finish(self.needs.pending_jobs);
        let (queue_depth, of_queue_depth) = self.queue_depth.finish(self.needs.queue_depth);
        let origins = Origins {
            utilization: of_utilization,
            pending_jobs: of_pending_jobs,
            queue_depth: of_queue_depth,
        };
        ResolvedMetrics { utilization, history: self.history, pending_jobs, queue_depth, origins }
    }
}

/// Treats a utilization outside 0 to 100 as missing, because custom sources are not trusted.
fn percent(metric: MetricValue<f64>) -> MetricValue<f64> {
    match metric {
        MetricValue::Known(reading) if !(0.0..=100.0).contains(&reading.value) => {
            MetricValue::missing("the utilization is not a percentage from 0 to 100")
        }
        MetricValue::Known(_) | MetricValue::Missing(_) | MetricValue::NotTold => metric,
    }
}

#[cfg(test)]
#[path = "sources_test.rs"]
mod tests;
