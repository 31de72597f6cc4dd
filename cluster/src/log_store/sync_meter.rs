use std::{
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use navarch_host::Instant;

/// Measures the number and duration of log syncs since the log was opened.
#[derive(Debug, Default)]
pub(crate) struct SyncMeter {
    count: AtomicU64,
    total_us: AtomicU64,
    longest_us: AtomicU64,
    /// When the sync in progress started, or `None` if there is none.
    started: Mutex<Option<Instant>>,
}

/// Statistics on the log's syncs since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogSyncs {
    /// The number of batches written and synced.
    pub count: u64,
    /// The total duration of all syncs.
    pub total: Duration,
    /// The duration of the longest sync.
    pub longest: Duration,
}

impl SyncMeter {
    pub(super) fn begin(&self, now: Instant) {
        *self.started() = Some(now);
    }

    /// Returns how long the sync in progress has taken, or zero if there is none.
    pub(crate) fn current(&self, now: Instant) -> Duration {
        self.started().map_or(Duration::ZERO, |started| now.since(started))
    }

    fn started(&self) -> MutexGuard<'_, Option<Instant>> {
        self.started.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record(&self, took: Duration) {
        *self.started() = None;
        let took_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.count.fetch_add(1, Ordering::Relaxed);
        self.total_us.fetch_add(took_us, Ordering::Relaxed);
        self.longest_us.fetch_max(took_us, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> LogSyncs {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        LogSyncs {
            count: read(&self.count),
            total: Duration::from_micros(read(&self.total_us)),
            longest: Duration::from_micros(read(&self.longest_us)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fsync_metrics_report_the_count_total_duration_and_longest_duration() {
        let meter = SyncMeter::default();
        for took_ms in [2, 5, 3] {
            meter.record(Duration::from_millis(took_ms));
        }
        let (total, longest) = (Duration::from_millis(10), Duration::from_millis(5));
        assert_eq!(meter.read(), LogSyncs { count: 3, total, longest });
    }
}
