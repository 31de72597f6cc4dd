//! Delays responses to repeated authentication failures, to slow down token guessing at a bounded
//! cost. Authenticated callers are never delayed, even from the same address.

use std::{collections::HashMap, net::IpAddr, time::Duration};

use navarch_host::{Instant, Mutex};

/// The number of failures per address per second that are not delayed. An agent or script with an
/// outdated token stays below this rate.
const UNDELAYED_PER_SECOND: u32 = 10;
/// The range of the delay before responding to a failed authentication, in milliseconds. It is
/// randomized so that callers do not retry in lockstep.
const WAIT_MS: std::ops::Range<u64> = 500..1_500;
const SECOND: Duration = Duration::from_secs(1);
/// The maximum number of responses delayed per second, because each delayed response holds memory.
const MAX_DELAYED: u32 = 10_000;

/// Counts the authentication failures of the current second.
#[derive(Debug, Default)]
pub(crate) struct AuthFailureDelay(Mutex<FailureCounts>);

#[derive(Debug, Default)]
struct FailureCounts {
    since: Option<Instant>,
    total: u32,
    by_address: HashMap<IpAddr, u32>,
}

impl AuthFailureDelay {
    /// Counts an authentication failure from `address` and returns how long to delay the response.
    pub(crate) fn delay(&self, address: IpAddr, now: Instant) -> Duration {
        let mut refused = self.0.lock();
        if refused.since.is_none_or(|since| now.since(since) >= SECOND) {
            *refused = FailureCounts { since: Some(now), ..FailureCounts::default() };
        }
        refused.total = refused.total.saturating_add(1);
        if refused.total > MAX_DELAYED {
            return Duration::ZERO;
        }
        let count = refused.by_address.entry(address).or_default();
        *count += 1;
        if *count <= UNDELAYED_PER_SECOND {
            return Duration::ZERO;
        }
        Duration::from_millis(rand::random_range(WAIT_MS))
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::{Clock, FakeClock};

    use super::*;

    #[test]
    fn repeated_auth_failures_from_one_address_are_delayed() {
        let auth_delay = AuthFailureDelay::default();
        let now = Clock::fake(FakeClock::new(0)).now();
        let (one, another) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let waits = |address, now| !auth_delay.delay(address, now).is_zero();
        assert_eq!((0..30).filter(|_| waits(one, now)).count(), 20);
        assert!(!waits(another, now) && !waits(one, now + SECOND));
        let held = (0..30_000).filter(|_| waits(one, now + SECOND * 2)).count();
        assert_eq!(held, 9_990, "the number of delayed responses must be bounded");
    }
}
