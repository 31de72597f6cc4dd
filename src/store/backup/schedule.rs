use std::time::Duration;

use navarch_util::doubled;

/// Initial delay before a failed backup is retried.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
const LONGEST_PAUSE: Duration = Duration::from_secs(600);

/// Returns the start of the backup interval that contains `time_ms`. Intervals are aligned to the
/// Unix epoch, so that all replicas agree on them.
pub(super) fn slot_ms(time_ms: u64, every: Duration) -> u64 {
    let every_ms = u64::try_from(every.as_millis()).unwrap_or(u64::MAX).max(1);
    time_ms - time_ms % every_ms
}

/// Returns the retry delay after `failures` consecutive failures. The delay doubles each time, up
/// to 10 minutes or the backup interval.
pub(super) fn pause_after(failures: u32, every: Duration) -> Duration {
    doubled(FIRST_PAUSE, failures.saturating_sub(1)).min(LONGEST_PAUSE).min(every)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_intervals_are_aligned_to_unix_epoch() {
        const HOUR: Duration = Duration::from_secs(3_600);
        // This timestamp is 2023-11-14T22:13:20Z.
        let now_ms = 1_700_000_000_000;
        for (every, begin_ms) in [
            (HOUR, 1_699_999_200_000),
            (24 * HOUR, 1_699_920_000_000),
            (Duration::from_secs(5), now_ms),
            (Duration::ZERO, now_ms),
        ] {
            assert_eq!(slot_ms(now_ms, every), begin_ms, "{every:?}");
        }
        assert_eq!(slot_ms(1_699_999_200_000 - 1, HOUR), 1_699_995_600_000);
    }

    #[test]
    fn backup_retry_delay_doubles_up_to_a_limit() {
        let pauses = |every: u64| {
            let pause = |failures| pause_after(failures, Duration::from_secs(every)).as_secs();
            [1, 2, 3, 7, 8, u32::MAX].map(pause)
        };
        assert_eq!(pauses(3_600), [5, 10, 20, 320, 600, 600]);
        assert_eq!(pauses(8), [5, 8, 8, 8, 8, 8]);
    }
}
