/// The complete input of an autoscaling strategy. The autoscaler controller collects it and omits
/// stale metrics.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PoolView {
    /// The pool's current target size.
    pub target: u32,
    /// The number of running, pending and provisioning instances.
    pub size: u32,
    /// The number of running nodes that are healthy and sending heartbeats.
    pub healthy: u32,
    /// The number of instances that are provisioning or not yet registered.
    pub booting: u32,
    /// The number of replacements in progress.
    pub replacing: u32,
    /// The pool's configured limits.
    pub limits: Limits,
    /// The mean GPU utilization in percent, if a fresh value is available.
    pub utilization: Option<f64>,
    /// Earlier samples of the pool's mean utilization, oldest first. For built-in strategies, the
    /// samples and the utilization are restated for the machines that are healthy now.
    pub history: Vec<Sample>,
    /// The number of pending jobs, if reported.
    pub pending_jobs: Option<u32>,
    /// The number of pending and running jobs, if reported.
    pub queue_depth: Option<u32>,
    /// The source of each metric.
    pub origins: Origins,
    /// The time from a launch request until the machine is ready, in milliseconds.
    pub provisioning_delay_ms: u64,
    /// The current time by the clocks of a majority of the replicas, in milliseconds since the Unix
    /// epoch.
    pub now_ms: u64,
}

/// A human-readable note on each metric: its source and age, or why it is missing. Notes may be
/// empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origins {
    /// Where the utilization value came from.
    pub utilization: String,
    /// Where the pending job count came from.
    pub pending_jobs: String,
    /// Where the queue depth came from.
    pub queue_depth: String,
}

impl Origins {
    /// Returns whether the utilization comes from a source that can outlive the pool's machines. The
    /// note on a metric that has a value begins with the name of its source.
    pub(super) fn has_outside_utilization(&self) -> bool {
        let source = self.utilization.split(' ').next().unwrap_or_default();
        ["pushed", "prometheus"].contains(&source) || source.starts_with("x-")
    }
}

/// Appends the source to a metric's text, as in `queue depth 70 (pushed 12 s ago)`.
pub(super) fn with_origin(metric: &str, origin: &str) -> String {
    match origin.is_empty() {
        true => metric.to_owned(),
        false => format!("{metric} ({origin})"),
    }
}

/// A pool's utilization at one point in time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sample {
    /// The time of the sample on the replicated clock, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The utilization in percent.
    pub utilization: f64,
}

/// The minimum and maximum number of nodes in a pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// The size below which Navarch does not scale the pool down.
    pub min: u32,
    /// The maximum number of nodes.
    pub max: u32,
}

impl Limits {
    /// Clamps `nodes` to the limits. If the limits conflict, the maximum wins.
    pub fn clamp(self, nodes: u32) -> u32 {
        nodes.max(self.min).min(self.max)
    }
}
