use std::collections::BTreeMap;

use serde::Serialize;

use crate::{
    failure::Failure,
    output::{Format, Printer},
};

/// A benchmark result, in the documented output format.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Report {
    /// Name of the benchmark, such as `writes` or `heartbeats`.
    pub(super) operation: &'static str,
    /// Number of closed-loop clients or simulated nodes.
    pub(super) clients: usize,
    /// Seconds from the first request to the last response.
    pub(super) duration_s: f64,
    /// Number of successful calls.
    pub(super) ok: u64,
    /// Number of calls that failed after all retries.
    pub(super) failed: u64,
    /// Number of failed calls per error code.
    pub(super) errors: BTreeMap<&'static str, u64>,
    /// Successful calls per second.
    pub(super) rate_per_s: f64,
    /// Latency of the successful calls.
    pub(super) latency_ms: Latency,
}

/// Latency percentiles, in milliseconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Latency {
    pub(super) p50: f64,
    pub(super) p90: f64,
    pub(super) p99: f64,
    pub(super) max: f64,
}

impl Report {
    /// Writes the report to stdout. JSON output is a single line.
    pub(super) fn print(&self, printer: &mut Printer) -> Result<(), Failure> {
        match printer.format() {
            Format::Json => {
                let text = serde_json::to_string(self).map_err(|error| {
                    Failure::refused(format!("cannot write the report: {error}"))
                })?;
                printer.line(&text)
            }
            Format::Yaml => printer.value(self),
            Format::Table | Format::Wide | Format::Name => printer.line(&self.text()),
        }
    }

    fn text(&self) -> String {
        let Latency { p50, p90, p99, max } = &self.latency_ms;
        let mut text = format!(
            "{} by {} clients for {:.1} s: {} ok, {} failed, {:.0}/s\n\
             latency ms: p50 {p50:.2}, p90 {p90:.2}, p99 {p99:.2}, max {max:.2}",
            self.operation, self.clients, self.duration_s, self.ok, self.failed, self.rate_per_s
        );
        for (code, count) in &self.errors {
            text.push_str(&format!("\n{code}: {count}"));
        }
        text
    }
}
