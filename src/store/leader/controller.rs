use std::time::Duration;

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState};

use super::{LeaderSession, Report};

/// A level-triggered control loop that runs on the leader. Each pass reads the fleet state, plans
/// the missing steps and applies them, so a lost wake-up or a crash between two steps only delays
/// the work.
#[async_trait]
pub trait Controller: Send + 'static {
    /// Returns the controller's name, as shown in reports, the event log and metrics.
    fn name(&self) -> &'static str;

    /// Returns the interval between the starts of two reconciliation passes. An event can trigger a
    /// pass earlier. `now_ms` is the current time on the replicated clock.
    fn period(&self, fleet: &FleetState, now_ms: u64) -> Duration;

    /// Returns the kinds of fleet events that make the controller run before its interval has
    /// elapsed. Events caused by this controller are ignored. An event is only a hint: its contents
    /// are not passed to the controller.
    fn trigger_events(&self) -> &'static [EventKind] {
        &[]
    }

    /// Returns whether the controller also runs while the fleet is paused after a snapshot restore
    /// (adopt mode). Only controllers that never launch, terminate, quarantine or scale may do so.
    /// The default is `false`.
    fn works_while_adopting(&self) -> bool {
        false
    }

    /// Returns whether the controller limits the time of a pass itself. Any other pass counts as
    /// stalled if it proposes nothing for minutes.
    #[doc(hidden)]
    fn has_own_timeouts(&self) -> bool {
        false
    }

    /// Runs one reconciliation pass.
    async fn reconcile(&mut self, leader: &LeaderSession) -> Report;
}
