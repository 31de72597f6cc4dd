use std::{collections::BTreeMap, time::Duration};

use navarch_host::{Instant, SharedRng};
use navarch_util::doubled;

/// Initial delay before a retry.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// Per-key exponential backoff, with up to 25% jitter.
pub(crate) struct Retries<K> {
    rng: SharedRng,
    entries: BTreeMap<K, Retry>,
}

#[derive(Clone, Copy)]
struct Retry {
    attempts: u32,
    not_before: Instant,
}

impl<K: Ord> Retries<K> {
    /// Creates an empty backoff table. Only the leader retries, so jitter has to differ between keys
    /// but not between processes. A fixed seed keeps tests and simulations repeatable.
    pub(crate) fn new() -> Self {
        Self::with_rng(SharedRng::seeded(0))
    }

    /// Creates an empty backoff table whose jitter comes from `rng`.
    pub(crate) fn with_rng(rng: SharedRng) -> Self {
        Self { rng, entries: BTreeMap::new() }
    }

    /// Returns whether `key` may be attempted at `now`.
    pub(crate) fn is_due(&self, key: &K, now: Instant) -> bool {
        self.entries.get(key).is_none_or(|retry| retry.not_before <= now)
    }

    /// Records a failure, schedules the retry and returns the number of consecutive failures.
    pub(crate) fn failed(&mut self, key: K, now: Instant) -> u32 {
        let attempts = self.attempts(&key);
        let pause = doubled(FIRST_PAUSE, attempts).min(LONGEST_PAUSE);
        self.failed_with_delay(key, now, pause)
    }

    /// Records a failure with an explicit retry delay and returns the number of consecutive
    /// failures.
    pub(crate) fn failed_with_delay(&mut self, key: K, now: Instant, pause: Duration) -> u32 {
        let attempts = self.attempts(&key).saturating_add(1);
        let not_before = now + pause.mul_f64(1.0 + 0.25 * self.rng.share());
        self.entries.insert(key, Retry { attempts, not_before });
        attempts
    }

    /// Returns the number of consecutive failures for `key`.
    pub(crate) fn attempts(&self, key: &K) -> u32 {
        self.entries.get(key).map_or(0, |retry| retry.attempts)
    }

    /// Resets the failure count after a success and schedules the next attempt for `not_before`.
    pub(crate) fn rest(&mut self, key: K, not_before: Instant) {
        self.entries.insert(key, Retry { attempts: 0, not_before });
    }

    pub(crate) fn forget(&mut self, key: &K) {
        self.entries.remove(key);
    }

    /// Removes the backoff state of every key for which `keep` returns false.
    pub(crate) fn retain(&mut self, keep: impl Fn(&K) -> bool) {
        self.entries.retain(|key, _| keep(key));
    }
}
