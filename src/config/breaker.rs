use super::{section::Section, values::Zero};

pub(super) const KEYS: [&str; 4] =
    ["window", "open_above_percent", "close_below_percent", "losses_a_minute_percent"];

const TEN_MINUTES_MS: u64 = 600_000;

/// Thresholds of the breaker, which pauses node loss detection and replacement when too many nodes
/// fail at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BreakerSettings {
    pub(crate) window_ms: u64,
    pub(crate) open_percent: u32,
    pub(crate) close_percent: u32,
    pub(crate) losses_a_minute_percent: u32,
}

impl BreakerSettings {
    /// Reads `server.breaker`. `timeout_ms` is the heartbeat timeout, which is the minimum window.
    pub(crate) fn read(server: Option<&Section<'_>>, timeout_ms: u64) -> Self {
        let defaults = Self {
            window_ms: TEN_MINUTES_MS.max(timeout_ms),
            open_percent: 55,
            close_percent: 30,
            losses_a_minute_percent: 10,
        };
        let Some(block) = server.and_then(|server| server.section("breaker", &KEYS)) else {
            return defaults;
        };
        let percent = |key, defaults| block.whole(key, 1..=100).unwrap_or(defaults);
        let settings = Self {
            window_ms: block.duration_ms("window", Zero::Refused).unwrap_or(defaults.window_ms),
            open_percent: percent("open_above_percent", defaults.open_percent),
            close_percent: percent("close_below_percent", defaults.close_percent),
            losses_a_minute_percent: percent(
                "losses_a_minute_percent",
                defaults.losses_a_minute_percent,
            ),
        };
        if settings.window_ms < timeout_ms {
            let message = "must not be shorter than `heartbeat_timeout`: simultaneous node failures would \
                 not be counted together";
            block.problem("window", message);
        }
        if settings.close_percent > settings.open_percent {
            let message = "must not be above `open_above_percent`: the circuit breaker would open \
                 and close at the same time";
            block.problem("close_below_percent", message);
        }
        settings
    }
}
