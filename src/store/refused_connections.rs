use std::{
    fmt,
    panic::{RefUnwindSafe, UnwindSafe},
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
};

use navarch_fleet::FleetState;

use crate::liveness::{interval_hint_ms, timeout_ms};

/// Tracks whether the leader is refusing connections because of its connection limit or overload.
/// If so, a node may be missing heartbeats only because its connection was refused.
#[derive(Default)]
pub struct RefusedConnections {
    counter: OnceLock<Box<dyn Fn() -> u64 + Send + Sync + RefUnwindSafe + UnwindSafe>>,
    last: Mutex<Reading>,
}

#[derive(Debug, Default)]
struct Reading {
    total: u64,
    /// When the count of refused connections was last seen to change, or `None` if it has not
    /// changed in this leader session.
    increased_ms: Option<u64>,
}

impl RefusedConnections {
    /// Sets the function that returns the total number of refused connections. Only the first call
    /// has an effect.
    pub fn count_with(
        &self,
        counter: impl Fn() -> u64 + Send + Sync + RefUnwindSafe + UnwindSafe + 'static,
    ) {
        let _ = self.counter.set(Box::new(counter));
    }

    /// Returns whether a connection was refused within the heartbeat timeout. A refusal counts as
    /// having occurred at the first call that observes it.
    pub fn any_recent(&self, fleet: &FleetState, now_ms: u64) -> bool {
        let settings = fleet.settings();
        let window_ms = timeout_ms(settings, interval_hint_ms(settings, fleet.node_count()));
        let (mut last, total) = (self.lock(), self.total());
        if total != last.total {
            *last = Reading { total, increased_ms: Some(now_ms) };
        }
        last.increased_ms.is_some_and(|at_ms| now_ms < at_ms.saturating_add(window_ms))
    }

    /// Ignores all connections refused so far, because a new leader does not know how recent they
    /// are.
    pub(crate) fn reset(&self) {
        *self.lock() = Reading { total: self.total(), increased_ms: None };
    }

    fn total(&self) -> u64 {
        self.counter.get().map_or(0, |counter| counter())
    }

    fn lock(&self) -> MutexGuard<'_, Reading> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for RefusedConnections {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("RefusedConnections").field(&self.last).finish()
    }
}
