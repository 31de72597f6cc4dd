use async_trait::async_trait;
use navarch_fleet::{LogTime, ReportedValue};

use super::{MetricValue, MetricsQuery, MetricsSource, PoolMetricValues, histories::Histories};
use crate::Sample;

/// A metrics source for values reported through `ReportPoolMetrics`. The latest values are
/// replicated, and every replica samples them.
#[derive(Debug, Default)]
pub struct Pushed {
    histories: Histories,
}

fn metric_value<T>(reported: Option<ReportedValue<T>>, now: LogTime) -> MetricValue<T> {
    match reported.filter(|reported| reported.holds_at(now)) {
        Some(reported) => MetricValue::known(reported.value, reported.at.as_ms()),
        // One message covers both "never pushed" and "expired", so that it does not change when the
        // expired value is deleted.
        None => MetricValue::missing(
            "no value was pushed for this metric, or the last pushed value has expired",
        ),
    }
}

#[async_trait]
impl MetricsSource for Pushed {
    fn name(&self) -> &'static str {
        "pushed"
    }

    async fn figures(&self, query: MetricsQuery<'_>) -> PoolMetricValues {
        let (pool, now) = (&query.pool.name, LogTime::from_ms(query.now_ms));
        let metrics = query.fleet.pool_metrics(pool);
        let utilization = metric_value(metrics.utilization, now);
        let history = match &utilization {
            MetricValue::Known(reading) if query.needs.history => {
                let sample = Sample { at_ms: reading.at_ms, utilization: reading.value };
                self.histories.record(query.pool, sample, 0)
            }
            MetricValue::Known(_) | MetricValue::Missing(_) | MetricValue::NotTold => Vec::new(),
        };
        PoolMetricValues {
            utilization,
            history,
            pending_jobs: metric_value(metrics.pending_jobs, now),
            queue_depth: metric_value(metrics.queue_depth, now),
        }
    }
}
