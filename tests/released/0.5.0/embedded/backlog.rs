//! A custom metrics source, and a custom autoscaler that uses it.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use async_trait::async_trait;
use navarch::{
    metrics_source::{MetricValue, MetricsQuery, MetricsSource, PoolMetricValues},
    scaling::{Autoscaler, Decision, Needs, PoolView},
};

/// The number of jobs that one machine can handle.
const JOBS_PER_MACHINE: u32 = 10;

/// The application's job count, exposed as the pool's queue depth.
#[derive(Clone, Default)]
pub(crate) struct Jobs(Arc<AtomicU32>);

impl Jobs {
    pub(crate) fn set(&self, waiting_or_running: u32) {
        self.0.store(waiting_or_running, Ordering::Relaxed);
    }
}

#[async_trait]
impl MetricsSource for Jobs {
    fn name(&self) -> &str {
        "x-jobs"
    }

    async fn figures(&self, query: MetricsQuery<'_>) -> PoolMetricValues {
        let jobs = self.0.load(Ordering::Relaxed);
        PoolMetricValues {
            queue_depth: MetricValue::known(jobs, query.now_ms),
            ..PoolMetricValues::default()
        }
    }
}

/// An autoscaler that requests one machine per ten jobs, plus one for headroom whenever there are
/// jobs.
pub(crate) struct Backlog;

impl Autoscaler for Backlog {
    fn name(&self) -> &str {
        "x-backlog"
    }

    fn needs(&self) -> Needs {
        Needs { queue_depth: true, ..Needs::default() }
    }

    fn decide(&self, view: &PoolView) -> Decision {
        let Some(jobs) = view.queue_depth else {
            return Decision::no_data(view, "the queue depth is unknown");
        };
        let wanted = match jobs {
            0 => 0,
            jobs => jobs.div_ceil(JOBS_PER_MACHINE) + 1,
        };
        // Navarch clamps the target to the pool's limits, so the autoscaler does not need to.
        Decision::demand(view, wanted, &format!("{jobs} jobs"))
    }
}
