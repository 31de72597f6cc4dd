use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use navarch_host::{Instant, Mutex, MutexGuard};

/// Measures the log's syncs since it was opened.
#[derive(Debug, Default)]
pub(crate) struct SyncMeter {
    readings: Mutex<Readings>,
    is_directory_lost: AtomicBool,
}

#[derive(Debug, Default)]
struct Readings {
    totals: LogSyncs,
    /// When the batch in progress started, or `None` if there is none.
    started: Option<Instant>,
    last: Option<FinishedBatch>,
    last_vote: Option<FinishedBatch>,
    /// The longest batch since [`SyncMeter::take_slowest`].
    slowest: Duration,
}

/// A batch of writes that is synced.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FinishedBatch {
    pub(crate) at: Instant,
    pub(crate) took: Duration,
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
    /// Starts timing a batch, unless one is being timed.
    pub(super) fn begin(&self, now: Instant) {
        self.readings().started.get_or_insert(now);
    }

    /// Ends the batch in progress.
    pub(super) fn end(&self, now: Instant, has_vote: bool) {
        let mut readings = self.readings();
        let took = readings.started.take().map_or(Duration::ZERO, |started| now.since(started));
        readings.last = Some(FinishedBatch { at: now, took });
        readings.slowest = readings.slowest.max(took);
        if has_vote {
            readings.last_vote = readings.last;
        }
    }

    /// Adds a sync of the log to the statistics.
    pub(super) fn record(&self, took: Duration) {
        let totals = &mut self.readings().totals;
        totals.count += 1;
        totals.total += took;
        totals.longest = totals.longest.max(took);
    }

    pub(crate) fn read(&self) -> LogSyncs {
        self.readings().totals
    }

    /// Returns the duration of the last batch or of the one in progress, whichever is longer.
    pub(crate) fn latest(&self, now: Instant) -> Duration {
        let readings = self.readings();
        let current = readings.started.map(|started| now.since(started));
        current.max(readings.last.map(|last| last.took)).unwrap_or_default()
    }

    /// Returns the duration of the longest batch since the last call.
    pub(crate) fn take_slowest(&self) -> Duration {
        std::mem::take(&mut self.readings().slowest)
    }

    /// Returns whether no batch is in progress, and none has ended within `period`.
    pub(crate) fn is_idle_for(&self, period: Duration, now: Instant) -> bool {
        let readings = self.readings();
        readings.started.is_none() && readings.last.is_none_or(|last| now.since(last.at) >= period)
    }

    /// Returns the last batch that changed this replica's vote.
    pub(crate) fn last_vote(&self) -> Option<FinishedBatch> {
        self.readings().last_vote
    }

    pub(super) fn set_directory_lost(&self, is_lost: bool) {
        self.is_directory_lost.store(is_lost, Ordering::Relaxed);
    }

    /// Returns whether the last batch went to files that a restart would not find.
    pub(crate) fn is_directory_lost(&self) -> bool {
        self.is_directory_lost.load(Ordering::Relaxed)
    }

    fn readings(&self) -> MutexGuard<'_, Readings> {
        self.readings.lock()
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
