//! Whoever tries tokens is answered slowly: nobody guesses one, and what that costs the replica is bounded. Callers with a token are
//! never slowed down, not even from the same address.

use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use navarch_host::Instant;

/// Refusals of one address within a second that are answered at once: an agent or a script with an old token makes fewer.
const AT_ONCE: u32 = 10;
/// How long the others wait, in milliseconds. They differ, so that not all of them come back at once.
const WAIT_MS: std::ops::Range<u64> = 500..1_500;
const SECOND: Duration = Duration::from_secs(1);
/// More answers than that are not held back within a second: each takes memory.
const MOST_WAITING: u32 = 10_000;

/// Refusals of the present second.
#[derive(Debug, Default)]
pub(crate) struct Strangers(Mutex<Refused>);

#[derive(Debug, Default)]
struct Refused {
    since: Option<Instant>,
    total: u32,
    by_address: HashMap<IpAddr, u32>,
}

impl Strangers {
    /// How long a caller from `address` waits to hear that its token admits nobody.
    pub(crate) fn delay(&self, address: IpAddr, now: Instant) -> Duration {
        let mut refused = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if refused.since.is_none_or(|since| now.since(since) >= SECOND) {
            *refused = Refused { since: Some(now), ..Refused::default() };
        }
        refused.total = refused.total.saturating_add(1);
        if refused.total > MOST_WAITING {
            return Duration::ZERO;
        }
        let count = refused.by_address.entry(address).or_default();
        *count += 1;
        if *count <= AT_ONCE {
            return Duration::ZERO;
        }
        Duration::from_millis(rand::random_range(WAIT_MS))
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::{Clock, FakeClock};

    use super::*;

    /// Without it tokens could be tried as fast as the replica answers, or an agent with an old one would wait.
    #[test]
    fn whoever_tries_many_waits() {
        let strangers = Strangers::default();
        let now = Clock::fake(FakeClock::new(0)).now();
        let (one, another) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let waits = |address, now| !strangers.delay(address, now).is_zero();
        assert_eq!((0..30).filter(|_| waits(one, now)).count(), 20);
        assert!(!waits(another, now) && !waits(one, now + SECOND));
        let held = (0..30_000).filter(|_| waits(one, now + SECOND * 2)).count();
        assert_eq!(held, 9_990, "memory is bounded");
    }
}
