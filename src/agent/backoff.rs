use std::time::Duration;

/// Exponential backoff with jitter. The jitter keeps agents that lost the group at the same time
/// from retrying at the same time.
#[derive(Clone, Copy, Debug)]
pub(super) struct RetryBackoff {
    first: Duration,
    longest: Duration,
    failures: u32,
}

impl RetryBackoff {
    /// Creates a backoff whose upper bound starts at `first` and doubles up to `longest`.
    pub(super) fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, failures: 0 }
    }

    /// Resets the backoff to its initial bound.
    pub(super) fn succeeded(&mut self) {
        self.failures = 0;
    }

    /// Records a failure and returns a delay between 10% and 100% of the current bound. `chance` is
    /// uniformly distributed between 0 and 1.
    pub(super) fn failed(&mut self, chance: f64) -> Duration {
        let bound = self.first.saturating_mul(1 << self.failures.min(16)).min(self.longest);
        self.failures = self.failures.saturating_add(1);
        bound.mul_f64(0.1 + 0.9 * chance)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_maximum_and_resets_on_success() {
        let second = Duration::from_secs(1);
        let mut backoff = RetryBackoff::new(second, second * 5);
        let bounds = [1_000, 2_000, 4_000, 5_000, 5_000];
        for bound in bounds {
            assert_eq!(backoff.failed(1.0).as_millis(), bound);
        }
        backoff.succeeded();
        assert_eq!(backoff.failed(0.0).as_millis(), 100);
    }
}
