use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState, MemberState, Node};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use crate::periods::{BUSY_PERIOD, IDLE_PERIOD};

/// Maximum planning rounds per run, enough to start a rollout, record results, skip nodes and start
/// the next nodes.
const ROUNDS: usize = 4;

/// The controller that advances rollouts node by node, and starts rollouts for drifted machines.
pub(crate) struct Rollouts(pub(crate) Arc<Liveness>);

#[async_trait]
impl Controller for Rollouts {
    fn name(&self) -> &'static str {
        "rollouts"
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        let is_busy = fleet.rollouts().any(|one| one.count(MemberState::InProgress) > 0);
        if is_busy { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[
            EventKind::RolloutStarted,
            EventKind::RolloutResumed,
            EventKind::RolloutNodeFinished,
            EventKind::PoolChanged,
            EventKind::PoolResumed,
        ]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        for _ in 0..ROUNDS {
            let steps = {
                let (fleet, now) = (leader.view().fleet, leader.store().now());
                let is_busy = |node: &Node| self.0.is_busy(&fleet, node, now.fleet.as_ms());
                navarch_rollout::plan(&fleet, now, &is_busy)
            };
            let before = report.steps;
            if leader.apply_steps(steps, &mut report).await.is_break() || report.steps == before {
                break;
            }
        }
        report
    }
}
