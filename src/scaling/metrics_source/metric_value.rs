use crate::Sample;

/// The value of one metric, as returned by a source.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum MetricValue<T> {
    /// The metrics source does not provide this metric for the pool.
    #[default]
    NotTold,
    /// The metrics source provides the metric but has no data. The reason should be short and
    /// contain no changing numbers.
    Missing(String),
    /// The metrics source has a value.
    Known(TimedValue<T>),
}

/// A metric value with the time of its measurement.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TimedValue<T> {
    /// The measured value.
    pub value: T,
    /// The time of the measurement on the replicated clock, in milliseconds since the Unix epoch.
    pub at_ms: u64,
}

/// The metrics that one source returns for a pool.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PoolMetricValues {
    /// The GPU utilization in percent, from 0 to 100.
    pub utilization: MetricValue<f64>,
    /// Earlier samples of the pool's utilization, oldest first.
    pub history: Vec<Sample>,
    /// The number of pending jobs.
    pub pending_jobs: MetricValue<u32>,
    /// The number of pending and running jobs.
    pub queue_depth: MetricValue<u32>,
}

impl<T> MetricValue<T> {
    /// Returns a value that was measured at `at_ms`.
    pub fn known(value: T, at_ms: u64) -> Self {
        Self::Known(TimedValue { value, at_ms })
    }

    /// Returns a missing value with the given reason.
    pub fn missing(why: impl Into<String>) -> Self {
        Self::Missing(why.into())
    }
}
