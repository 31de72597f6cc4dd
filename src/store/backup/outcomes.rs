use std::sync::Arc;

use navarch_fleet::FleetState;
use navarch_host::{Mutex, MutexGuard};
use navarch_proto::fleet::RecordBackup;
use tokio::sync::Semaphore;

/// The results of this replica's backup attempts since it started.
#[derive(Debug)]
pub struct Outcomes {
    state: Mutex<OutcomeState>,
    /// Allows one backup at a time, because a write from the previous leader session may still be
    /// running.
    pub turns: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct OutcomeState {
    last: Option<Arc<RecordBackup>>,
    failing: Option<Failing>,
    successes: u64,
    failures: u64,
}

/// The consecutive backup failures since the last success.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failing {
    /// The time of the first failure, on the replicated clock.
    pub since_ms: u64,
    /// The number of failed attempts.
    pub attempts: u32,
    /// The error of the latest attempt.
    pub error: String,
    /// The time of the next attempt, on the replicated clock.
    pub next_ms: u64,
}

impl Default for Outcomes {
    fn default() -> Self {
        Self { state: Mutex::default(), turns: Arc::new(Semaphore::new(1)) }
    }
}

impl Outcomes {
    /// Returns the latest successful backup taken by this replica.
    pub fn last(&self) -> Option<Arc<RecordBackup>> {
        self.lock().last.clone()
    }

    /// Returns the latest known backup by any replica. `fleet` records other replicas' backups if
    /// its feature level allows.
    pub fn newest(&self, fleet: &FleetState) -> Option<Arc<RecordBackup>> {
        let noted = fleet.last_backup().cloned();
        self.last().into_iter().chain(noted).max_by_key(|backup| backup.taken_ms)
    }

    /// Returns the consecutive backup failures in this replica's latest leader session, if any.
    pub fn failing(&self) -> Option<Failing> {
        self.lock().failing.clone()
    }

    /// Returns the number of successful backups and the number of failed attempts.
    pub fn counts(&self) -> (u64, u64) {
        let state = self.lock();
        (state.successes, state.failures)
    }

    /// Clears the failure state, because failures from an earlier leader session are no longer
    /// relevant.
    pub fn open_session(&self) {
        self.lock().failing = None;
    }

    pub fn succeeded(&self, backup: RecordBackup) {
        let mut state = self.lock();
        state.last = Some(Arc::new(backup));
        state.failing = None;
        state.successes += 1;
    }

    /// Records a failure at `now_ms`. `next_ms` maps the number of consecutive failures to the
    /// retry time.
    pub fn failed(&self, now_ms: u64, error: String, next_ms: impl FnOnce(u32) -> u64) {
        let mut state = self.lock();
        let (since_ms, attempts) = state
            .failing
            .as_ref()
            .map_or((now_ms, 0), |failing| (failing.since_ms, failing.attempts));
        let attempts = attempts.saturating_add(1);
        state.failing = Some(Failing { since_ms, attempts, error, next_ms: next_ms(attempts) });
        state.failures += 1;
    }

    fn lock(&self) -> MutexGuard<'_, OutcomeState> {
        self.state.lock()
    }
}
