use std::time::Duration;

use navarch_proto::fleet::Settings;
use navarch_store::liveness::interval_hint_ms;

/// How long a drain of ours may take, in milliseconds: one hour.
pub(super) const DRAIN_DEADLINE_MS: u64 = 3_600_000;

/// How often a controller looks that has something under way, and one that waits for an event.
pub(super) const BUSY_PERIOD: Duration = Duration::from_secs(1);
pub(super) const IDLE_PERIOD: Duration = Duration::from_secs(5);

/// How often a controller checks the heartbeats of all `nodes`. A check takes about 1 us a node, so one for each 10 us keeps it
/// to a tenth of a core. The period is one second, or longer up to a tenth of the heartbeat interval.
pub(super) fn heartbeat_check_period(settings: &Settings, nodes: usize) -> Duration {
    let by_cost = Duration::from_micros((nodes as u64).saturating_mul(10));
    let interval = Duration::from_millis(interval_hint_ms(settings, nodes).into());
    by_cost.min(interval / 10).max(BUSY_PERIOD)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it the checks of a million nodes would fill a core, or a small fleet's losses would be declared late.
    #[test]
    fn only_large_fleets_with_long_intervals_are_checked_less_often() {
        for (nodes, rate, seconds) in
            [(1_000, 10_000, 1), (1_000_000, 10_000, 10), (1_000_000, 100_000, 3)]
        {
            let settings = Settings {
                heartbeat_interval_ms: 30_000,
                max_heartbeats_per_second: rate,
                ..Settings::default()
            };
            assert_eq!(
                heartbeat_check_period(&settings, nodes),
                Duration::from_secs(seconds),
                "{nodes} at {rate}"
            );
        }
    }
}
