//! Random delays, which keep the agents of a fleet from acting at the same time.

use std::time::Duration;

/// Returns `duration` multiplied by a random factor between `low` and 1.
pub(super) fn jittered(duration: Duration, low: f64) -> Duration {
    duration.mul_f64(rand::random_range(low..=1.0))
}
