use std::time::Duration;

/// Minimum delay between two rounds over all replicas.
const SHORTEST: Duration = Duration::from_millis(50);
/// Initial upper bound of the delay.
const FIRST_BOUND: Duration = Duration::from_millis(100);
/// Maximum delay between two rounds over all replicas.
const LONGEST: Duration = Duration::from_millis(800);

/// Backoff between retry rounds. Each delay is random, between 50 ms and a bound that doubles from
/// 100 ms to 800 ms.
pub(super) struct Backoff {
    rounds: u32,
    rounds_per_step: u32,
}

impl Backoff {
    /// Creates a backoff whose bound doubles every `rounds_per_step` rounds (at least 1).
    pub(super) fn new(rounds_per_step: u32) -> Self {
        Self { rounds: 0, rounds_per_step: rounds_per_step.max(1) }
    }

    /// Returns the next delay. `chance` is uniformly distributed between 0 and 1.
    pub(super) fn next(&mut self, chance: f64) -> Duration {
        let doublings = (self.rounds / self.rounds_per_step).min(8);
        let bound = FIRST_BOUND.saturating_mul(1 << doublings).min(LONGEST);
        self.rounds = self.rounds.saturating_add(1);
        SHORTEST + (bound - SHORTEST).mul_f64(chance)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_delays_stay_between_50_and_800_ms() {
        for (rounds_per_step, chance, expected) in [
            (1, 0.0, [50, 50, 50, 50, 50]),
            (1, 1.0, [100, 200, 400, 800, 800]),
            (1, 0.5, [75, 125, 225, 425, 425]),
            (2, 1.0, [100, 100, 200, 200, 400]),
        ] {
            let mut backoff = Backoff::new(rounds_per_step);
            let pauses = expected.map(|_| backoff.next(chance).as_millis());
            assert_eq!(pauses, expected);
        }
    }
}
