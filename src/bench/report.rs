use std::collections::BTreeMap;

use serde::Serialize;

/// The result of a load generator.
#[derive(Debug)]
pub struct Outcome {
    /// The measurements.
    pub report: Report,
    /// One example message per error code.
    pub examples: BTreeMap<&'static str, String>,
}

/// A benchmark result, in the documented output format.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    /// Name of the benchmark, such as `writes` or `heartbeats`.
    pub operation: &'static str,
    /// Number of closed-loop clients or simulated nodes.
    pub clients: usize,
    /// Seconds from the first request to the last response.
    pub duration_s: f64,
    /// Number of successful calls.
    pub ok: u64,
    /// Number of calls that failed after all retries.
    pub failed: u64,
    /// Number of failed calls per error code.
    pub errors: BTreeMap<&'static str, u64>,
    /// Successful calls per second.
    pub rate_per_s: f64,
    /// Latency of the successful calls.
    pub latency_ms: Latency,
}

/// Latency percentiles, in milliseconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Latency {
    /// The 50th percentile.
    pub p50: f64,
    /// The 90th percentile.
    pub p90: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The maximum.
    pub max: f64,
}
