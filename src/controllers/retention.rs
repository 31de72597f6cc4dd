use std::time::Duration;

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState, LogTime};
use navarch_proto::fleet::{DropExpired, ExpireCommands, PauseFleet, PausePool, proposal::Kind};
use navarch_store::leader::{Controller, LeaderSession, Report};

const NAME: &str = "retention";
/// Minimum interval between runs of the controller. It limits the controller to one Raft log entry
/// of each kind per second.
const SHORTEST_PERIOD: Duration = Duration::from_secs(1);
/// Maximum interval between runs of the retention controller.
const LONGEST_PERIOD: Duration = Duration::from_secs(60);

/// The controller that expires overdue commands, ends pauses that have expired, and deletes
/// records past their retention period. It proposes only when something is due, so an idle fleet
/// writes nothing.
pub(crate) struct Retention;

#[async_trait]
impl Controller for Retention {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, now_ms: u64) -> Duration {
        let next = [fleet.next_command_deadline(), fleet.next_drop(), next_resumption(fleet)];
        let next = next.into_iter().flatten().min();
        let left_ms = next.map_or(u64::MAX, |at| at.as_ms().saturating_sub(now_ms));
        Duration::from_millis(left_ms).clamp(SHORTEST_PERIOD, LONGEST_PERIOD)
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        // These events wake the controller because the new command or pause may expire before
        // its next scheduled run.
        &[EventKind::CommandQueued, EventKind::PoolPaused, EventKind::FleetPaused]
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let steps = plan(&leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}

fn plan(fleet: &FleetState, now: LogTime) -> Vec<Kind> {
    let is_due = |at: Option<LogTime>| at.is_some_and(|at| at <= now);
    let expire = is_due(fleet.next_command_deadline());
    let drop_expired = is_due(fleet.next_drop());
    let expired = [
        expire.then_some(Kind::ExpireCommands(ExpireCommands {})),
        drop_expired.then_some(Kind::DropExpired(DropExpired {})),
        is_due(fleet.fleet_pause_expiry()).then(|| {
            let reason = "the fleet's pause expired".to_owned();
            Kind::PauseFleet(PauseFleet { reason, if_expired: true, ..PauseFleet::default() })
        }),
    ];
    let resumed = fleet.pools().filter(|pool| is_due(pool.paused_until)).map(|pool| {
        Kind::PausePool(PausePool {
            pool: pool.name.to_string(),
            reason: "the pool's pause expired".to_owned(),
            pool_revision: pool.revision.0,
            ..PausePool::default()
        })
    });
    expired.into_iter().flatten().chain(resumed).collect()
}

/// Returns the earliest time at which a pause expires.
fn next_resumption(fleet: &FleetState) -> Option<LogTime> {
    fleet.pools().filter_map(|pool| pool.paused_until).chain(fleet.fleet_pause_expiry()).min()
}

#[cfg(test)]
#[path = "retention_test.rs"]
mod tests;
