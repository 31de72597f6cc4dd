use std::time::Duration;

use navarch_proto::fleet::Settings;
use navarch_store::liveness::interval_hint_ms;

/// How often a controller runs while it has work in progress. Idle controllers use `IDLE_PERIOD`.
pub(super) const BUSY_PERIOD: Duration = Duration::from_secs(1);
pub(super) const IDLE_PERIOD: Duration = Duration::from_secs(5);

/// Returns how often a controller checks the heartbeats of all `nodes`. A check takes about 1 µs
/// per node, so a period of 10 µs per node uses a tenth of a core. The period is capped at a tenth
/// of the heartbeat interval, but is at least one second.
pub(super) fn heartbeat_check_period(settings: &Settings, nodes: usize) -> Duration {
    let by_cost = Duration::from_micros((nodes as u64).saturating_mul(10));
    let interval = Duration::from_millis(interval_hint_ms(settings, nodes).into());
    by_cost.min(interval / 10).max(BUSY_PERIOD)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeat_check_period_grows_only_for_large_fleets() {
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
