use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState, Now};
use navarch_proto::fleet::proposal::Kind;
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use super::planner::Planner;
use crate::{
    breaker::{breaker_check::BreakerCheck, missing_instances::MissingInstances},
    instance::launch::{launch_planner::LaunchPlanner, shortage},
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    provider::providers::Providers,
    scheduler::schedulers::Schedulers,
};

/// The controller that advances node operations, such as repairs.
pub(crate) struct Operations {
    pub(crate) providers: Arc<Providers>,
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) missing_instances: MissingInstances,
    pub(crate) schedulers: Schedulers,
}

impl Operations {
    fn plan(&self, fleet: &FleetState, now: Now, new_id: impl FnMut() -> String) -> Vec<Kind> {
        let launches = LaunchPlanner::new(fleet, &self.providers, now.fleet);
        let breakers =
            BreakerCheck::new(fleet, &self.liveness, &self.missing_instances, now.fleet.as_ms());
        Planner::new(&launches, &breakers, &self.schedulers, &self.liveness, now.calendar, new_id)
            .plan()
    }
}

#[async_trait]
impl Controller for Operations {
    fn name(&self) -> &'static str {
        "operations"
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        if fleet.operations().next().is_some() { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[
            EventKind::OperationCreated,
            EventKind::OperationReplanned,
            EventKind::OperationStepFinished,
            EventKind::OperationRetried,
            EventKind::OperationFinished,
            EventKind::BreakerClosed,
            EventKind::BreakerOverridden,
            EventKind::BreakerReset,
            EventKind::PoolResumed,
            EventKind::NodeDrained,
            EventKind::RolloutPaused,
            EventKind::RolloutResumed,
            EventKind::InstanceTerminated,
            EventKind::InstanceRunning,
        ]
    }

    /// Drains for cloud interruptions must run even while the fleet is paused after a snapshot
    /// restore (adopt mode). The safety checks deny other steps.
    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let clock = leader.store().clock();
        let new_id = || shortage::new_instance_id(clock.wall_ms(), self.providers.rng());
        // A change of an operation can make further steps due. A controller is not woken by its own
        // events, so it plans a second time here.
        for _ in 0..2 {
            let steps = self.plan(&leader.view().fleet, leader.store().now(), new_id);
            let refreshes = steps
                .iter()
                .any(|step| matches!(step, Kind::RefreshNodes(_) | Kind::ChangeOperations(_)));
            let flow = leader.apply_steps(steps, &mut report).await;
            if flow.is_break() || report.failed > 0 || !refreshes {
                break;
            }
        }
        report
    }
}
