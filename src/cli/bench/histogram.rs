use std::time::Duration;

/// Resolution of the histogram, which gives a relative error below 1/64.
const STEPS: u64 = 128;
const STEP_BITS: u32 = STEPS.trailing_zeros();

/// Largest latency with its own bucket, in microseconds (about 19 hours). Larger values go into the
/// last bucket.
const LARGEST_US: u64 = (1 << 36) - 1;

/// Number of buckets: one for each value below `STEPS`, then `STEPS / 2` for each doubling.
const BUCKETS: usize = index_of(LARGEST_US) + 1;

/// A latency histogram with a fixed size of about 16 KiB.
#[derive(Clone)]
pub(super) struct Histogram {
    buckets: Vec<u64>,
    count: u64,
    max_us: u64,
}

impl Histogram {
    pub(super) fn new() -> Self {
        Self { buckets: vec![0; BUCKETS], count: 0, max_us: 0 }
    }

    /// Records one latency sample.
    pub(super) fn record(&mut self, latency: Duration) {
        let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.max_us = self.max_us.max(us);
        self.count += 1;
        self.buckets[index_of(us.min(LARGEST_US))] += 1;
    }

    /// Returns the given latency percentile in milliseconds, or 0 if the histogram is empty.
    pub(super) fn percentile_ms(&self, percent: u64) -> f64 {
        let rank = (self.count * percent).div_ceil(100).max(1);
        let mut cumulative = 0;
        for (index, count) in self.buckets.iter().enumerate() {
            cumulative += count;
            if cumulative >= rank {
                return millis(upper_end(index).min(self.max_us));
            }
        }
        0.0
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

#[allow(
    clippy::cast_possible_truncation,
    reason = "the values are bounded by BUCKETS, which is small"
)]
const fn index_of(us: u64) -> usize {
    if us < STEPS {
        return us as usize;
    }
    let doublings = us.ilog2() + 1 - STEP_BITS;
    let step = us >> doublings;
    (doublings as u64 * (STEPS / 2) + step) as usize
}

/// Returns the largest value that falls into the bucket `index`.
fn upper_end(index: usize) -> u64 {
    let index = index as u64;
    if index < STEPS {
        return index;
    }
    let doublings = (index - STEPS / 2) / (STEPS / 2);
    let step = index - doublings * (STEPS / 2);
    ((step + 1) << doublings) - 1
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn percentiles_of_uniform_distribution_are_within_error_bound() {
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
        fn every_value_is_within_its_bucket_bounds(us in 0..=LARGEST_US) {
            let index = index_of(us);
            prop_assert!(index < BUCKETS);
            prop_assert!(us <= upper_end(index));
            prop_assert!(index == 0 || us > upper_end(index - 1));
            prop_assert!(upper_end(index) - us <= us / 64);
        }
    }
}
