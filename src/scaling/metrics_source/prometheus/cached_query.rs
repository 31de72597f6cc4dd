use std::sync::Arc;

use navarch_host::{Spawner, TaskHandle};
use navarch_proto::fleet::PrometheusSpec;
use tokio::sync::watch;

/// The most recent request for one pool's query, and its result.
#[derive(Clone)]
pub(super) struct CachedQuery {
    spec: Arc<PrometheusSpec>,
    query: Arc<str>,
    requested_ms: u64,
    answer: watch::Receiver<Option<Result<f64, String>>>,
    /// The result of the previous request.
    previous: Option<Outcome>,
    /// Keeps the request running until this query is replaced.
    _call: Arc<Call>,
}

/// A query result with the time of its request.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Outcome {
    /// The time of the request on the replicated clock, in milliseconds since the Unix epoch.
    pub(super) requested_ms: u64,
    /// The numeric query result, or the reason why the query has no result.
    pub(super) answer: Result<f64, String>,
}

/// A running request that is aborted on drop, so that a changed query leaves no task behind.
struct Call(TaskHandle);

impl Drop for Call {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl CachedQuery {
    /// Starts a request. The previous request must have finished or been for a different query.
    pub(super) fn begin(
        spec: &PrometheusSpec,
        query: &str,
        previous: Option<&Self>,
        now_ms: u64,
        spawner: &dyn Spawner,
        call: impl Future<Output = Result<f64, String>> + Send + 'static,
    ) -> Self {
        let (sender, answer) = watch::channel(None);
        let task = spawner.spawn("prometheus-query", async move {
            sender.send_replace(Some(call.await));
        });
        Self {
            previous: previous
                .filter(|previous| previous.serves(spec, query))
                .and_then(Self::latest),
            spec: Arc::new(spec.clone()),
            query: Arc::from(query),
            requested_ms: now_ms,
            answer,
            _call: Arc::new(Call(task)),
        }
    }

    /// Returns whether this entry is for the given server configuration and query.
    pub(super) fn serves(&self, spec: &PrometheusSpec, query: &str) -> bool {
        *self.spec == *spec && *self.query == *query
    }

    /// Returns whether a new request is due: no request is in flight, and 90% of the query interval
    /// has passed. The margin allows for jitter between runs of the autoscaler.
    pub(super) fn is_due(&self, now_ms: u64, interval_ms: u64) -> bool {
        let in_flight = self.answer.borrow().is_none() && self.answer.has_changed().is_ok();
        let min_gap_ms = interval_ms - interval_ms / 10;
        !in_flight && self.requested_ms.saturating_add(min_gap_ms) <= now_ms
    }

    /// Waits until the request has finished.
    pub(super) async fn answered(&self) {
        // An error means that the request was aborted, which also finishes the wait.
        let _ = self.answer.clone().wait_for(Option::is_some).await;
    }

    /// Returns the latest result, which is the previous request's while a request is in flight.
    pub(super) fn latest(&self) -> Option<Outcome> {
        let answer = self.answer.borrow().clone();
        let requested_ms = self.requested_ms;
        answer.map(|answer| Outcome { requested_ms, answer }).or_else(|| self.previous.clone())
    }
}
