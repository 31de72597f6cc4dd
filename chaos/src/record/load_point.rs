use serde::{Deserialize, Serialize};

/// Client throughput and latency in one time slice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadPoint {
    /// The start of the time slice, in milliseconds since the start of the run.
    pub at_ms: u64,
    /// The length of the time slice, in milliseconds.
    pub length_ms: u64,
    /// The number of calls acknowledged in the time slice.
    pub acknowledged: u64,
    /// The number of calls that failed in the time slice.
    pub failed: u64,
    /// The median latency of acknowledged calls in milliseconds, or 0 if there were none.
    pub p50_ms: f64,
    /// The 99th percentile latency, in milliseconds.
    pub p99_ms: f64,
}
