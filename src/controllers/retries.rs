use std::{collections::BTreeMap, time::Duration};

use navarch_host::{Instant, SharedRng};

/// First and longest pause before something is tried again.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// When what failed is tried again: after pauses that double, with up to a quarter of jitter.
pub(crate) struct Retries<K> {
    chance: SharedRng,
    known: BTreeMap<K, Retry>,
}

#[derive(Clone, Copy)]
struct Retry {
    attempts: u32,
    not_before: Instant,
}

impl<K: Ord> Retries<K> {
    /// Nothing failed yet; the jitter differs from run to run.
    pub(crate) fn new() -> Self {
        Self::drawn_from(SharedRng::system())
    }

    /// The same with jitter that is drawn from `chance`.
    pub(crate) fn drawn_from(chance: SharedRng) -> Self {
        Self { chance, known: BTreeMap::new() }
    }

    /// Whether it is time to try.
    pub(crate) fn is_due(&self, key: &K, now: Instant) -> bool {
        self.known.get(key).is_none_or(|retry| retry.not_before <= now)
    }

    /// After one more failure: how many there were in a row, this one included.
    pub(crate) fn failed(&mut self, key: K, now: Instant) -> u32 {
        let attempts = self.attempts(&key);
        let pause = FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(attempts)).min(LONGEST_PAUSE);
        self.put_off(key, now, pause)
    }

    /// After one more failure that itself says how long to wait: how many there were in a row.
    pub(crate) fn put_off(&mut self, key: K, now: Instant, pause: Duration) -> u32 {
        let attempts = self.attempts(&key).saturating_add(1);
        let not_before = now + pause.mul_f64(1.0 + 0.25 * self.chance.share());
        self.known.insert(key, Retry { attempts, not_before });
        attempts
    }

    /// How many there were in a row.
    pub(crate) fn attempts(&self, key: &K) -> u32 {
        self.known.get(key).map_or(0, |retry| retry.attempts)
    }

    /// After a success that wants another look: not before `not_before`.
    pub(crate) fn rest(&mut self, key: K, not_before: Instant) {
        self.known.insert(key, Retry { attempts: 0, not_before });
    }

    /// There is nothing to try again.
    pub(crate) fn forget(&mut self, key: &K) {
        self.known.remove(key);
    }

    /// Keeps what is still to be tried.
    pub(crate) fn retain(&mut self, keep: impl Fn(&K) -> bool) {
        self.known.retain(|key, _| keep(key));
    }
}
