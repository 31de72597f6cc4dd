use std::time::Duration;

use navarch_client::{
    CallOptions, Client,
    rpc::{IssueCommand, ListInstances, ReportHealth, ScalePool},
};
use navarch_proto::api;
use rand::{RngExt as _, seq::IndexedRandom as _};
use tokio_util::sync::CancellationToken;

use super::{foreign_machines::ForeignMachines, planted::PLANTED};
use crate::{
    host::Host,
    node_calls::{self, XID_RESET},
    proc::http,
};

/// Timeout for each API call. It is short because the group may have no leader.
const LIMIT: Duration = Duration::from_secs(5);
/// Maximum random delay between changes to the fleet, in milliseconds.
const LONGEST_PAUSE_MS: u64 = 1_000;
/// How long a temporary node fault lasts. It is close to the heartbeat timeout, so a node whose
/// agent is stopped may or may not be declared lost.
const SILENCE: Duration = Duration::from_millis(2_500);

/// Generates work for the controllers by scaling pools, killing agents and instances, and reporting
/// nodes as unhealthy.
pub(super) struct Churn {
    pub(super) host: Host,
    pub(super) client: Client,
    /// The fake cloud's `host:port`.
    pub(super) cloud: String,
    pub(super) foreign: ForeignMachines,
    /// The cluster ID, which tags the group's instances.
    pub(super) cluster_id: String,
    /// A fixed extra delay after each change to the fleet. On a cloud with a low launch rate limit,
    /// the delay lets launches keep up so that some instances stay running.
    pub(super) pause: Duration,
}

/// A change that the churn generator makes to the fleet.
#[derive(Clone, Copy, Debug)]
enum Action {
    ScaleManually,
    ScaleBelowAutoscaler,
    Silence,
    SilenceTemporarily,
    DeleteInstance,
    ReportUnhealthy,
    ReportUnhealthyThenUncordon,
    FailAGpu,
    Plant,
}

const ACTIONS: [Action; 9] = [
    Action::ScaleManually,
    Action::ScaleBelowAutoscaler,
    Action::Silence,
    Action::SilenceTemporarily,
    Action::DeleteInstance,
    Action::ReportUnhealthy,
    Action::ReportUnhealthyThenUncordon,
    Action::FailAGpu,
    Action::Plant,
];

impl Churn {
    /// Performs random actions until `stop` is canceled, and returns how many succeeded.
    pub(super) async fn run(self, stop: CancellationToken) -> usize {
        // GPU failures are injected before the random actions, while there are still instances to
        // repair.
        let (mut done, mut round) = (0, vec![Action::FailAGpu; 2]);
        while !stop.is_cancelled() {
            // Every kind of fleet change is chosen once before any repeats, so that even a short
            // run covers them all.
            if round.is_empty() {
                round = ACTIONS.to_vec();
            }
            let chosen = rand::rng().random_range(0..round.len());
            let mut pause = Duration::from_millis(rand::rng().random_range(0..=LONGEST_PAUSE_MS));
            if self.perform(round[chosen]).await.is_some() {
                round.swap_remove(chosen);
                done += 1;
                pause += self.pause;
            }
            stop.run_until_cancelled(self.host.clock.sleep(pause)).await;
        }
        done
    }

    async fn perform(&self, action: Action) -> Option<()> {
        match action {
            Action::ScaleManually => {
                let nodes = rand::rng().random_range(2..=5);
                self.scale("by-hand", nodes, 600_000).await
            }
            Action::ScaleBelowAutoscaler => self.scale("busy", 1, 0).await,
            Action::Silence => self.kill("stays").await.map(drop),
            Action::SilenceTemporarily => {
                let machine = self.kill("stays").await?;
                self.host.clock.sleep(SILENCE).await;
                self.post(&format!("/v1/admin/instances/{machine}/revive"), "{}").await
            }
            Action::DeleteInstance => self.kill("vanishes").await.map(drop),
            Action::ReportUnhealthy => self.report_unhealthy().await.map(drop),
            Action::ReportUnhealthyThenUncordon => {
                let node_id = self.report_unhealthy().await?;
                self.host.clock.sleep(SILENCE).await;
                let request = api::IssueCommandRequest {
                    node_id,
                    command_type: api::NodeCommandType::Uncordon.into(),
                    parameters: [("clear_faults".to_owned(), "true".to_owned())].into(),
                };
                self.client.call::<IssueCommand>(request, &options()).await.ok().map(drop)
            }
            Action::FailAGpu => self.fail_a_gpu().await,
            Action::Plant => {
                let name = format!("{PLANTED}{}", rand::rng().random::<u32>());
                self.foreign.launch(&name, &self.cluster_id).await.ok().map(drop)
            }
        }
    }

    async fn scale(&self, pool: &str, nodes: u32, hold_ms: u64) -> Option<()> {
        let name = pool.to_owned();
        let request =
            api::ScalePoolRequest { name, nodes, hold_ms: Some(hold_ms), ..Default::default() };
        self.client.call::<ScalePool>(request, &options()).await.ok().map(drop)
    }

    /// Lists the running instances. Returns an empty list if the call fails.
    pub(super) async fn running(&self) -> Vec<api::InstanceInfo> {
        let state = api::InstanceState::Running.into();
        let request = api::ListInstancesRequest { state, ..Default::default() };
        let answer = self.client.call::<ListInstances>(request, &options()).await;
        answer.map(|answer| answer.message.instances).unwrap_or_default()
    }

    async fn victim(&self) -> Option<api::InstanceInfo> {
        self.running().await.choose(&mut rand::rng()).cloned()
    }

    /// Kills a random instance's agent and returns the instance's cloud ID.
    async fn kill(&self, machine: &str) -> Option<String> {
        let id = self.victim().await?.provider_ref;
        let body = format!("{{\"machine\": \"{machine}\"}}");
        self.post(&format!("/v1/admin/instances/{id}/kill"), &body).await?;
        Some(id)
    }

    /// Sends two unhealthy reports for a random node and returns its ID.
    async fn report_unhealthy(&self) -> Option<String> {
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

    /// Reports an XID that requires a GPU reset on a random node.
    async fn fail_a_gpu(&self) -> Option<()> {
        let event = node_calls::xid(XID_RESET);
        let node_id = self.victim().await?.node_id;
        let request =
            api::ReportHealthRequest { node_id, events: vec![event], ..Default::default() };
        self.client.call::<ReportHealth>(request, &options()).await.ok().map(drop)
    }

    async fn post(&self, path: &str, body: &str) -> Option<()> {
        let answer = http::post(&self.host, &self.cloud, path, body, LIMIT).await.ok()?;
        (answer.status == 200).then_some(())
    }
}

fn options() -> CallOptions {
    CallOptions::within(LIMIT)
}
