use std::time::Duration;

/// Precision of the histogram in decimal digits, which gives a relative error below 1%.
const SIGNIFICANT_DIGITS: u8 = 2;

/// Largest latency with its own bucket, in microseconds (about 19 hours). Larger values go into the
/// last bucket.
const LARGEST_US: u64 = (1 << 36) - 1;

/// A latency histogram with a fixed size of about 30 KiB.
#[derive(Clone)]
pub(super) struct Histogram {
    buckets: hdrhistogram::Histogram<u64>,
    /// The exact maximum latency. The buckets store only rounded values.
    max_us: u64,
}

impl Histogram {
    #[allow(clippy::expect_used, reason = "the bounds are valid constants")]
    pub(super) fn new() -> Self {
        let buckets = hdrhistogram::Histogram::new_with_max(LARGEST_US, SIGNIFICANT_DIGITS);
        Self {
            buckets: buckets.expect("the histogram's constant bounds should be valid"),
            max_us: 0,
        }
    }

    /// Records one latency sample.
    pub(super) fn record(&mut self, latency: Duration) {
        let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.max_us = self.max_us.max(us);
        self.buckets.saturating_record(us);
    }

    /// Returns the given latency percentile in milliseconds, or 0 if the histogram is empty.
    pub(super) fn percentile_ms(&self, percent: u8) -> f64 {
        millis(self.buckets.value_at_percentile(f64::from(percent)).min(self.max_us))
    }

    /// Returns the maximum latency in milliseconds.
    pub(super) fn max_ms(&self) -> f64 {
        millis(self.max_us)
    }
}

/// Converts microseconds to milliseconds.
#[allow(clippy::cast_precision_loss, reason = "latencies are far below 2^53 us")]
fn millis(us: u64) -> f64 {
    us as f64 / 1_000.0
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn histogram_percentiles_of_uniform_samples_are_accurate_to_one_part_in_64() {
        let mut histogram = Histogram::new();
        assert_eq!(histogram.percentile_ms(99), 0.0);
        for ms in 1..=1_000 {
            histogram.record(Duration::from_millis(ms));
        }
        for (percent, expected) in [(50, 500.0), (90, 900.0), (99, 990.0), (100, 1_000.0)] {
            let found = histogram.percentile_ms(percent);
            assert!((found - expected).abs() <= expected / 64.0, "p{percent}: {found}");
        }
        assert_eq!(histogram.max_ms(), 1_000.0);
        histogram.record(Duration::from_secs(1_000_000));
        assert_eq!(histogram.max_ms(), 1e9);
    }

    #[test]
    fn p99_of_two_samples_is_the_slower_one() {
        let mut histogram = Histogram::new();
        histogram.record(Duration::from_millis(1));
        assert!((histogram.percentile_ms(50) - 1.0).abs() < 0.02);
        histogram.record(Duration::from_millis(100));
        assert!((histogram.percentile_ms(50) - 1.0).abs() < 0.02);
        assert!((histogram.percentile_ms(99) - 100.0).abs() < 1.0);
    }

    proptest! {
        #[test]
        fn histogram_percentile_overestimates_by_at_most_one_part_in_64(us in 0..=LARGEST_US) {
            let mut histogram = Histogram::new();
            histogram.record(Duration::from_micros(us));
            histogram.record(Duration::from_micros(LARGEST_US));
            prop_assert!((millis(us)..=millis(us + us / 64)).contains(&histogram.percentile_ms(50)));
        }
    }
}
