use std::{
    fmt,
    panic::{RefUnwindSafe, UnwindSafe},
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use navarch_fleet::FleetState;
use navarch_host::{Mutex, MutexGuard};

use crate::heartbeat_timing::{interval_hint_ms, timeout_ms};

/// Tracks whether a replica is refusing connections or deferring registrations. If so, an agent may
/// be silent only because it was turned away.
#[derive(Default)]
pub struct RefusedConnections {
    counter: OnceLock<Box<dyn Fn() -> u64 + Send + Sync + RefUnwindSafe + UnwindSafe>>,
    deferrals: AtomicU64,
    remote_agents: AtomicU64,
    elsewhere: AtomicU64,
    last: Mutex<Reading>,
}

#[derive(Debug, Default)]
struct Reading {
    total: u64,
    /// When the count of refused connections was last seen to rise, or `None` if it has not
    /// risen in this leader session.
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

    /// Counts a registration that this replica has deferred.
    pub fn record_deferral(&self) {
        self.deferrals.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many registrations this replica has deferred.
    pub fn deferrals(&self) -> u64 {
        self.deferrals.load(Ordering::Relaxed)
    }

    /// Counts the call of an agent that was refused because this replica serves only its own
    /// machine.
    pub fn record_remote_agent(&self) {
        self.remote_agents.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many connections and registrations this replica has turned away for overload.
    pub fn by_overload(&self) -> u64 {
        self.counter.get().map_or(0, |counter| counter()) + self.deferrals()
    }

    /// Returns how many clients this replica has turned away for any reason.
    pub fn here(&self) -> u64 {
        self.by_overload() + self.remote_agents.load(Ordering::Relaxed)
    }

    /// Sets the sum of [`RefusedConnections::here`] over the other replicas.
    pub fn set_elsewhere(&self, total: u64) {
        self.elsewhere.store(total, Ordering::Relaxed);
    }

    /// Returns whether a client was turned away within the heartbeat timeout. A refusal counts as
    /// having occurred at the first call that observes it.
    pub fn any_recent(&self, fleet: &FleetState, now_ms: u64) -> bool {
        let settings = fleet.settings();
        let window_ms = timeout_ms(settings, interval_hint_ms(settings, fleet.node_count()));
        let (mut last, total) = (self.lock(), self.total());
        // The total falls when another replica restarts.
        if std::mem::replace(&mut last.total, total) < total {
            last.increased_ms = Some(now_ms);
        }
        last.increased_ms.is_some_and(|at_ms| now_ms < at_ms.saturating_add(window_ms))
    }

    /// Returns the warning for operators while [`RefusedConnections::any_recent`] holds.
    pub fn warning(&self, fleet: &FleetState, now_ms: u64) -> Option<&'static str> {
        if !self.any_recent(fleet, now_ms) {
            return None;
        }
        if self.remote_agents.load(Ordering::Relaxed) > 0 {
            return Some(
                "agents on other machines were refused, so lost-node detection is paused; the \
                 replica serves only its own machine until it has tokens and server.tls",
            );
        }
        Some(
            "a replica recently refused connections or deferred registrations, so lost-node detection \
             is paused; if this persists, give the replicas more CPU cores or raise their open file limit",
        )
    }

    /// Ignores all connections refused so far, because a new leader does not know how recent they
    /// are.
    pub(crate) fn reset(&self) {
        *self.lock() = Reading { total: self.total(), increased_ms: None };
    }

    fn total(&self) -> u64 {
        self.here().saturating_add(self.elsewhere.load(Ordering::Relaxed))
    }

    fn lock(&self) -> MutexGuard<'_, Reading> {
        self.last.lock()
    }
}

impl fmt::Debug for RefusedConnections {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("RefusedConnections").field(&self.last).finish()
    }
}
