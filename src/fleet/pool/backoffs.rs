//! The delays during which waiting work launches no machines, after attempts that did not start it.

use navarch_util::doubled_ms;

/// How often a delay may double.
const MAX_DOUBLINGS: u32 = 5;

/// Returns `first_ms`, doubled for each earlier failure up to a limit.
pub fn doubled_delay_ms(first_ms: u64, earlier_failures: u32) -> u64 {
    doubled_ms(first_ms, earlier_failures.min(MAX_DOUBLINGS))
}
