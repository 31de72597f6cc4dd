//! Tracks a counter's recent increases. The total is ignored, because it may include years-old
//! errors.

use serde::{Deserialize, Serialize};

/// Extra time added to the window in which a counter's increases are summed, so that an increase
/// still counts if the counter was read late.
const SLACK_MS: u64 = 10_000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Tally {
    /// The time and the value of the last reading.
    last: Option<(u64, u64)>,
    /// The counter's recent increases, as pairs of earliest possible time and amount.
    increases: Vec<(u64, u64)>,
}

impl Tally {
    /// Records a counter reading. The first reading, and the first after a counter reset, only set
    /// the baseline.
    pub(super) fn read(&mut self, value: u64, now_ms: u64, keep_ms: u64) {
        if let Some((at_ms, before)) = self.last.replace((now_ms, value)) {
            self.add(value.saturating_sub(before), at_ms);
        }
        self.forget(now_ms, keep_ms);
    }

    /// Discards the last counter reading, so that the next reading counts no increase.
    pub(super) fn restart(&mut self) {
        self.last = None;
    }

    /// Discards the increases so far.
    pub(super) fn clear(&mut self) {
        self.increases.clear();
    }

    pub(super) fn add(&mut self, increase: u64, at_ms: u64) {
        self.increases.extend((increase > 0).then_some((at_ms, increase)));
    }

    pub(super) fn forget(&mut self, now_ms: u64, keep_ms: u64) {
        self.increases.retain(|(at_ms, _)| is_recent(*at_ms, keep_ms, now_ms));
    }

    /// Returns how much the counter rose in the last `window_ms`, excluding increases that may have
    /// happened earlier.
    pub(super) fn within(&self, window_ms: u64, now_ms: u64) -> u64 {
        let recent =
            self.increases.iter().filter(|(at_ms, _)| is_recent(*at_ms, window_ms, now_ms));
        recent.fold(0, |sum, (_, increase)| sum.saturating_add(*increase))
    }
}

fn is_recent(at_ms: u64, window_ms: u64, now_ms: u64) -> bool {
    now_ms.saturating_sub(at_ms) <= window_ms.saturating_add(SLACK_MS)
}
