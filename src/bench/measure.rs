use std::{collections::BTreeMap, time::Duration};

use navarch_host::{Mutex, MutexGuard};

use super::{
    histogram::Histogram,
    report::{Latency, Report},
};

/// A benchmark's measurements, shared by all of its workers.
pub(super) struct Measure(Mutex<Totals>);

struct Totals {
    ok: u64,
    errors: BTreeMap<&'static str, u64>,
    /// One example message per error code.
    examples: BTreeMap<&'static str, String>,
    latencies: Histogram,
}

impl Measure {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Totals {
            ok: 0,
            errors: BTreeMap::new(),
            examples: BTreeMap::new(),
            latencies: Histogram::new(),
        }))
    }

    /// Records a successful call.
    pub(super) fn succeeded(&self, latency: Duration) {
        let mut totals = self.lock();
        totals.ok += 1;
        totals.latencies.record(latency);
    }

    /// Records a failed call.
    pub(super) fn failed(&self, code: &'static str, message: impl FnOnce() -> String) {
        let mut totals = self.lock();
        *totals.errors.entry(code).or_default() += 1;
        totals.examples.entry(code).or_insert_with(message);
    }

    /// Returns the numbers of successful and failed calls so far.
    pub(super) fn call_counts(&self) -> (u64, u64) {
        let totals = self.lock();
        (totals.ok, totals.errors.values().sum())
    }

    /// Returns the p99 latency so far, in milliseconds.
    pub(super) fn p99_ms(&self) -> f64 {
        self.lock().latencies.percentile_ms(99)
    }

    /// Returns one example message for each error code that occurred.
    pub(super) fn examples(&self) -> BTreeMap<&'static str, String> {
        self.lock().examples.clone()
    }

    /// Builds the report for a benchmark that ran `clients` clients for `duration`.
    pub(super) fn report(
        &self,
        operation: &'static str,
        clients: usize,
        duration: Duration,
    ) -> Report {
        let totals = self.lock();
        let seconds = duration.as_secs_f64();
        Report {
            operation,
            clients,
            duration_s: rounded(seconds),
            ok: totals.ok,
            failed: totals.errors.values().sum(),
            errors: totals.errors.clone(),
            rate_per_s: rounded(rate(totals.ok, seconds)),
            latency_ms: Latency {
                p50: totals.latencies.percentile_ms(50),
                p90: totals.latencies.percentile_ms(90),
                p99: totals.latencies.percentile_ms(99),
                max: totals.latencies.max_ms(),
            },
        }
    }

    fn lock(&self) -> MutexGuard<'_, Totals> {
        self.0.lock()
    }
}

#[allow(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
fn rate(count: u64, seconds: f64) -> f64 {
    if seconds > 0.0 { count as f64 / seconds } else { 0.0 }
}

fn rounded(number: f64) -> f64 {
    (number * 1_000.0).round() / 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn benchmark_report_json_has_the_documented_format() {
        let measure = Measure::new();
        measure.succeeded(Duration::from_millis(2));
        measure.succeeded(Duration::from_millis(4));
        measure.failed("unavailable", || "no leader".to_owned());
        let report = measure.report("writes", 64, Duration::from_secs(10));
        let json = serde_json::to_string(&report).unwrap();
        assert_eq!(
            json,
            "{\"operation\":\"writes\",\"clients\":64,\"duration_s\":10.0,\"ok\":2,\"failed\":1,\
             \"errors\":{\"unavailable\":1},\"rate_per_s\":0.2,\
             \"latency_ms\":{\"p50\":2.007,\"p90\":4.0,\"p99\":4.0,\"max\":4.0}}"
        );
        assert_eq!(measure.call_counts(), (2, 1));
        assert_eq!(measure.examples()["unavailable"], "no leader");
    }
}
