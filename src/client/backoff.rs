use std::time::Duration;

use navarch_util::doubled;

/// The lower bound of the delays of a [`Backoff`].
#[derive(Clone, Copy, Debug)]
pub enum MinDelay {
    /// A constant minimum delay.
    Fixed(Duration),
    /// A minimum delay that is a percentage of the backoff's current upper bound.
    Percent(u32),
}

/// Exponential backoff with jitter. The jitter keeps clients that lost the replica group at the
/// same time from retrying at the same time.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    min_delay: MinDelay,
    failures_per_doubling: u32,
    failures: u32,
}

impl Backoff {
    /// Creates a backoff whose upper bound starts at `first` and doubles up to `longest`. Each
    /// delay is at least 10% of the current bound.
    pub fn new(first: Duration, longest: Duration) -> Self {
        Self {
            first,
            longest,
            min_delay: MinDelay::Percent(10),
            failures_per_doubling: 1,
            failures: 0,
        }
    }

    /// Creates the backoff that a call uses after every replica has failed once (one round). Each
    /// delay is between 50 ms and an upper bound. The bound doubles every `rounds_per_step` rounds
    /// (at least 1), from 100 ms to 800 ms.
    pub(crate) fn between_rounds(rounds_per_step: u32) -> Self {
        let backoff = Self::new(Duration::from_millis(100), Duration::from_millis(800))
            .with_min_delay(MinDelay::Fixed(Duration::from_millis(50)));
        Self { failures_per_doubling: rounds_per_step.max(1), ..backoff }
    }

    /// Sets the lower bound of the delays.
    pub fn with_min_delay(self, min_delay: MinDelay) -> Self {
        Self { min_delay, ..self }
    }

    /// Resets the upper bound to its initial value.
    pub fn reset(&mut self) {
        self.failures = 0;
    }

    /// Records a failure and returns the delay before the next attempt. `random` is uniformly
    /// distributed between 0 and 1.
    pub fn next_delay(&mut self, random: f64) -> Duration {
        let doublings = self.failures / self.failures_per_doubling;
        self.failures = self.failures.saturating_add(1);
        let max = doubled(self.first, doublings).min(self.longest);
        let min = match self.min_delay {
            MinDelay::Fixed(min) => min,
            MinDelay::Percent(percent) => max / 100 * percent,
        };
        min + max.saturating_sub(min).mul_f64(random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_delays_stay_between_50_and_800_ms() {
        for (rounds_per_step, random, expected) in [
            (1, 0.0, [50, 50, 50, 50, 50]),
            (1, 1.0, [100, 200, 400, 800, 800]),
            (1, 0.5, [75, 125, 225, 425, 425]),
            (2, 1.0, [100, 100, 200, 200, 400]),
        ] {
            let mut backoff = Backoff::between_rounds(rounds_per_step);
            let pauses = expected.map(|_| backoff.next_delay(random).as_millis());
            assert_eq!(pauses, expected);
        }
    }

    #[test]
    fn backoff_doubles_up_to_maximum_and_resets_on_success() {
        let second = Duration::from_secs(1);
        let mut backoff = Backoff::new(second, second * 5);
        let bounds = [1_000, 2_000, 4_000, 5_000, 5_000];
        for bound in bounds {
            assert_eq!(backoff.next_delay(1.0).as_millis(), bound);
        }
        backoff.reset();
        assert_eq!(backoff.next_delay(0.0).as_millis(), 100);
    }
}
