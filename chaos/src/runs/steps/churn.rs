use std::time::Duration;

use navarch_client::{
    CallOptions, Client,
    rpc::{IssueCommand, ListInstances, ReportHealth, ScalePool},
};
use navarch_proto::api;
use rand::{RngExt as _, seq::IndexedRandom as _};
use tokio_util::sync::CancellationToken;

use super::{planted::PLANTED, shop::Shop};
use crate::{host::Host, proc::http};

/// Limit of one call: the group may be without a leader.
const LIMIT: Duration = Duration::from_secs(5);
/// Longest pause between two actions, milliseconds.
const LONGEST_PAUSE_MS: u64 = 1_000;
/// After this long a silenced agent is switched on again, where it is: its node may be lost by then, or not.
const SILENCE: Duration = Duration::from_millis(2_500);

/// Gives controllers no rest: pools are scaled, agents and machines die, nodes fall ill and are cleared.
pub(super) struct Churn {
    pub(super) host: Host,
    pub(super) client: Client,
    /// The fake cloud's `host:port`.
    pub(super) cloud: String,
    pub(super) shop: Shop,
    /// The tag of the group's machines.
    pub(super) cluster_id: String,
    /// The pause after each action, beside a random one. A cloud that sells slowly would otherwise have no machine running.
    pub(super) pause: Duration,
}

/// What may be done.
#[derive(Clone, Copy, Debug)]
enum Action {
    ScaleByHand,
    ScaleBelowTheStrategy,
    Silence,
    SilenceForAWhile,
    TakeAway,
    FallIll,
    FallIllAndBeCleared,
    FailAGpu,
    Plant,
}

const ACTIONS: [Action; 9] = [
    Action::ScaleByHand,
    Action::ScaleBelowTheStrategy,
    Action::Silence,
    Action::SilenceForAWhile,
    Action::TakeAway,
    Action::FallIll,
    Action::FallIllAndBeCleared,
    Action::FailAGpu,
    Action::Plant,
];

impl Churn {
    /// Goes on until `stop`; answers how much was done.
    pub(super) async fn run(self, stop: CancellationToken) -> usize {
        // Repairs come first, while there are machines to repair.
        let (mut done, mut round) = (0, vec![Action::FailAGpu; 2]);
        while !stop.is_cancelled() {
            // In rounds, so that a run with few actions still has each kind.
            if round.is_empty() {
                round = ACTIONS.to_vec();
            }
            let chosen = rand::rng().random_range(0..round.len());
            let mut pause = Duration::from_millis(rand::rng().random_range(0..=LONGEST_PAUSE_MS));
            if self.carry_out(round[chosen]).await.is_some() {
                round.swap_remove(chosen);
                done += 1;
                pause += self.pause;
            }
            stop.run_until_cancelled(self.host.clock.sleep(pause)).await;
        }
        done
    }

    async fn carry_out(&self, action: Action) -> Option<()> {
        match action {
            Action::ScaleByHand => {
                let nodes = rand::rng().random_range(2..=5);
                self.scale("by-hand", nodes, 600_000).await
            }
            Action::ScaleBelowTheStrategy => self.scale("busy", 1, 0).await,
            Action::Silence => self.kill("stays").await.map(drop),
            Action::SilenceForAWhile => {
                let machine = self.kill("stays").await?;
                self.host.clock.sleep(SILENCE).await;
                self.post(&format!("/v1/admin/instances/{machine}/revive"), "{}").await
            }
            Action::TakeAway => self.kill("vanishes").await.map(drop),
            Action::FallIll => self.fall_ill().await.map(drop),
            Action::FallIllAndBeCleared => {
                let node_id = self.fall_ill().await?;
                self.host.clock.sleep(SILENCE).await;
                let request = api::IssueCommandRequest {
                    node_id,
                    command_type: api::NodeCommandType::Uncordon.into(),
                    ..Default::default()
                };
                self.client.call::<IssueCommand>(request, &options()).await.ok().map(drop)
            }
            Action::FailAGpu => self.fail_a_gpu().await,
            Action::Plant => {
                let name = format!("{PLANTED}{}", rand::rng().random::<u32>());
                self.shop.buy(&name, &self.cluster_id).await.ok().map(drop)
            }
        }
    }

    async fn scale(&self, pool: &str, nodes: u32, hold_ms: u64) -> Option<()> {
        let name = pool.to_owned();
        let request =
            api::ScalePoolRequest { name, nodes, hold_ms: Some(hold_ms), ..Default::default() };
        self.client.call::<ScalePool>(request, &options()).await.ok().map(drop)
    }

    /// The machines that work; none if the group does not answer.
    pub(super) async fn running(&self) -> Vec<api::InstanceInfo> {
        let state = api::InstanceState::Running.into();
        let request = api::ListInstancesRequest { state, ..Default::default() };
        let answer = self.client.call::<ListInstances>(request, &options()).await;
        answer.map(|answer| answer.message.instances).unwrap_or_default()
    }

    async fn victim(&self) -> Option<api::InstanceInfo> {
        self.running().await.choose(&mut rand::rng()).cloned()
    }

    /// Ends an agent; answers the machine's id.
    async fn kill(&self, machine: &str) -> Option<String> {
        let id = self.victim().await?.provider_ref;
        let body = format!("{{\"machine\": \"{machine}\"}}");
        self.post(&format!("/v1/admin/instances/{id}/kill"), &body).await?;
        Some(id)
    }

    /// Two unhealthy reports; answers the node.
    async fn fall_ill(&self) -> Option<String> {
        let node_id = self.victim().await?.node_id;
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
            self.client.call::<ReportHealth>(request, &options()).await.ok()?;
        }
        Some(node_id)
    }

    /// An error of a GPU that has to be reset.
    async fn fail_a_gpu(&self) -> Option<()> {
        let event = api::HealthEvent {
            event_type: api::HealthEventType::Xid.into(),
            metrics: [("xid_code".to_owned(), "95".to_owned())].into(),
            message: "chaos".to_owned(),
            ..Default::default()
        };
        let node_id = self.victim().await?.node_id;
        let request =
            api::ReportHealthRequest { node_id, events: vec![event], ..Default::default() };
        self.client.call::<ReportHealth>(request, &options()).await.ok().map(drop)
    }

    async fn post(&self, path: &str, body: &str) -> Option<()> {
        let answer = http::post(&self.host, &self.cloud, (path, body), LIMIT).await.ok()?;
        (answer.status == 200).then_some(())
    }
}

fn options() -> CallOptions {
    CallOptions::within(LIMIT)
}
