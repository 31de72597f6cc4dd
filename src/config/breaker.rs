//! The `server.breaker` block.

use navarch_proto::fleet::Settings;

use crate::{
    key::{
        block::keys,
        types::{MINUTE_MS, duration, whole},
    },
    syntax::section::Section,
};

keys! {
    /// Suspends loss detection and replacements while too many nodes are failing.
    pub(crate) static BREAKER: Settings = "breaker" {
        /// How long a failure counts, and how long a recovery must last. Default: `10m`, or
        /// `heartbeat_timeout` if that is longer.
        window: duration().diffs_zero() => breaker_window_ms;
        /// The breaker opens if more than this share of nodes, and more than two, are failing.
        open_above_percent: whole(1..=100).default(55) => breaker_open_percent;
        /// The share below which the nodes count as recovered.
        close_below_percent: whole(1..=100).default(30) => breaker_close_percent;
        /// The share of a pool, but at least one node, that may be declared lost per minute.
        losses_a_minute_percent: whole(1..=100).default(10) => losses_a_minute_percent;
    }
}

/// Completes and validates the block once the heartbeat timeout, its minimum window, is known.
pub(crate) fn check(server: &Section<'_>, settings: &mut Settings) {
    if settings.breaker_window_ms == 0 {
        settings.breaker_window_ms = settings.heartbeat_timeout_ms.max(10 * MINUTE_MS);
    }
    let Some(block) = BREAKER.open(server, "breaker") else { return };
    if settings.breaker_window_ms < settings.heartbeat_timeout_ms {
        let message = "must not be shorter than `heartbeat_timeout`: simultaneous node failures would \
                 not be counted together";
        block.problem("window", message);
    }
    if settings.breaker_close_percent > settings.breaker_open_percent {
        let message = "must not be above `open_above_percent`: the circuit breaker would open \
                 and close at the same time";
        block.problem("close_below_percent", message);
    }
}
