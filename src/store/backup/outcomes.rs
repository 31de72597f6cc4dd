use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use navarch_fleet::FleetState;
use navarch_proto::fleet::RecordBackup;
use tokio::sync::Semaphore;

/// What came of this replica's backups since it started.
#[derive(Debug)]
pub struct Outcomes {
    known: Mutex<Known>,
    /// One at a time: what a session began may still be at its disk when the next one begins.
    pub turns: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Known {
    last: Option<Arc<RecordBackup>>,
    failing: Option<Failing>,
    successes: u64,
    failures: u64,
}

/// Attempts that failed since the last success.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failing {
    /// When the first one did, as `LogTime`.
    pub since_ms: u64,
    /// How many.
    pub attempts: u32,
    /// Why the last one did.
    pub error: String,
    /// When it is tried again.
    pub next_ms: u64,
}

impl Default for Outcomes {
    fn default() -> Self {
        Self { known: Mutex::default(), turns: Arc::new(Semaphore::new(1)) }
    }
}

impl Outcomes {
    /// The newest good backup that this replica took.
    pub fn last(&self) -> Option<Arc<RecordBackup>> {
        self.lock().last.clone()
    }

    /// The newest one that it knows of: `fleet` notes those of all replicas, once its level allows it.
    pub fn newest(&self, fleet: &FleetState) -> Option<Arc<RecordBackup>> {
        let noted = fleet.last_backup().cloned();
        self.last().into_iter().chain(noted).max_by_key(|backup| backup.taken_ms)
    }

    /// Some while the attempts of this replica's newest session fail.
    pub fn failing(&self) -> Option<Failing> {
        self.lock().failing.clone()
    }

    /// Backups that succeeded, and attempts that failed.
    pub fn counts(&self) -> (u64, u64) {
        let known = self.lock();
        (known.successes, known.failures)
    }

    /// Begins anew with a session: what failed in an earlier one says nothing about now.
    pub fn open_session(&self) {
        self.lock().failing = None;
    }

    pub fn succeeded(&self, backup: RecordBackup) {
        let mut known = self.lock();
        known.last = Some(Arc::new(backup));
        known.failing = None;
        known.successes += 1;
    }

    /// Counts a failure at `now_ms`; `next_ms` answers when to try again after so many.
    pub fn failed(&self, now_ms: u64, error: String, next_ms: impl FnOnce(u32) -> u64) {
        let mut known = self.lock();
        let (since_ms, attempts) = known
            .failing
            .as_ref()
            .map_or((now_ms, 0), |failing| (failing.since_ms, failing.attempts));
        let attempts = attempts.saturating_add(1);
        known.failing = Some(Failing { since_ms, attempts, error, next_ms: next_ms(attempts) });
        known.failures += 1;
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
