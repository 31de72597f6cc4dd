use std::time::Duration;

use navarch_client::rpc::{ReportHealth, ScalePool};
use navarch_host::{Clock, SharedRng};
use navarch_proto::api;

use super::cloud::CloudModel;
use crate::operator::Operator;

/// Maximum random delay between changes to the fleet.
const LONGEST_PAUSE: Duration = Duration::from_secs(6);
/// How long an agent is temporarily stopped. It is close to the heartbeat timeout, so the node may
/// or may not be declared lost.
const SILENCE: Duration = Duration::from_secs(9);

/// Generates work for the controllers by scaling pools, killing agents and instances, and reporting
/// nodes as unhealthy. Failed actions are not retried.
pub(super) struct Churn {
    pub(super) operator: Operator,
    pub(super) cloud_model: CloudModel,
    pub(super) clock: Clock,
    pub(super) rng: SharedRng,
}

/// A change that the churn generator makes to the fleet.
#[derive(Clone, Copy, Debug)]
enum Action {
    Scale,
    Silence,
    SilenceTemporarily,
    DeleteInstance,
    ReportUnhealthy,
    ReportUnhealthyThenUncordon,
}

const ACTIONS: [Action; 6] = [
    Action::Scale,
    Action::Silence,
    Action::SilenceTemporarily,
    Action::DeleteInstance,
    Action::ReportUnhealthy,
    Action::ReportUnhealthyThenUncordon,
];

impl Churn {
    /// Performs random actions until the future is dropped.
    pub(super) async fn run(self) {
        loop {
            self.clock.sleep(LONGEST_PAUSE.mul_f64(self.rng.share())).await;
            let action = ACTIONS[self.rng.below(ACTIONS.len())];
            // A random fleet change that fails is not retried, because another follows soon.
            let _ = self.perform(action).await;
        }
    }

    async fn perform(&self, action: Action) -> Option<()> {
        match action {
            Action::Scale => self.scale().await,
            Action::Silence => {
                self.cloud_model.silence(&self.victim()?);
                Some(())
            }
            Action::SilenceTemporarily => {
                let machine = self.victim()?;
                self.cloud_model.silence(&machine);
                self.clock.sleep(SILENCE).await;
                self.cloud_model.revive(&machine);
                Some(())
            }
            Action::DeleteInstance => {
                self.cloud_model.reclaim(&self.victim()?);
                Some(())
            }
            Action::ReportUnhealthy => self.report_unhealthy().await.map(drop),
            Action::ReportUnhealthyThenUncordon => {
                let node_id = self.report_unhealthy().await?;
                self.clock.sleep(SILENCE / 3).await;
                self.operator.uncordon(node_id).await;
                Some(())
            }
        }
    }

    async fn scale(&self) -> Option<()> {
        let nodes = u32::try_from(8 + self.rng.below(9)).unwrap_or(8);
        let name = "by-hand".to_owned();
        let request = api::ScalePoolRequest { name, nodes, hold_ms: Some(0), ..Default::default() };
        self.operator.call::<ScalePool>(request).await.map(drop)
    }

    /// Returns a random instance whose agent is running.
    fn victim(&self) -> Option<String> {
        let running_agents = self.cloud_model.running_agents();
        running_agents.get(self.rng.below(running_agents.len())).cloned()
    }

    /// Sends two unhealthy reports for a random node and returns its ID, which is also its cloud
    /// ID.
    async fn report_unhealthy(&self) -> Option<String> {
        let node_id = self.victim()?;
        for _ in 0..2 {
            let result = api::HealthCheckResult {
                check_name: "nvml".to_owned(),
                status: api::HealthStatus::Unhealthy.into(),
                message: "chaos".to_owned(),
                ..Default::default()
            };
            let node_id = node_id.clone();
            let request =
                api::ReportHealthRequest { node_id, results: vec![result], ..Default::default() };
            self.operator.call::<ReportHealth>(request).await?;
        }
        Some(node_id)
    }
}
