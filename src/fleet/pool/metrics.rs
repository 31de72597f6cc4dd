use crate::time::LogTime;

/// Metrics that external systems pushed for a pool. Each expires separately, because they may come
/// from different systems.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct PoolMetrics {
    /// The number of waiting jobs.
    pub pending_jobs: Option<ReportedValue<u32>>,
    /// The number of waiting and running jobs.
    pub queue_depth: Option<ReportedValue<u32>>,
    /// GPU utilization from 0 to 100 percent.
    pub utilization: Option<ReportedValue<f64>>,
}

/// A pushed metric value with its expiry time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ReportedValue<T> {
    /// The metric's value.
    pub value: T,
    /// The time of the report.
    pub at: LogTime,
    /// The time at which the value expires.
    pub until: LogTime,
}

impl<T> ReportedValue<T> {
    /// Returns whether the value is still valid at `now`.
    pub fn holds_at(&self, now: LogTime) -> bool {
        now < self.until
    }
}

impl PoolMetrics {
    /// Returns the metrics without expired values.
    pub(crate) fn without_expired(self, now: LogTime) -> Self {
        Self {
            pending_jobs: self.pending_jobs.filter(|reported| reported.holds_at(now)),
            queue_depth: self.queue_depth.filter(|reported| reported.holds_at(now)),
            utilization: self.utilization.filter(|reported| reported.holds_at(now)),
        }
    }

    /// Returns whether no metric has a value.
    pub(crate) fn is_empty(&self) -> bool {
        self.next_expiry().is_none()
    }

    /// Returns the earliest expiry time of any value.
    pub(crate) fn next_expiry(&self) -> Option<LogTime> {
        let counts = [self.pending_jobs, self.queue_depth]
            .map(|reported| reported.map(|reported| reported.until));
        counts.into_iter().flatten().chain(self.utilization.map(|reported| reported.until)).min()
    }
}
