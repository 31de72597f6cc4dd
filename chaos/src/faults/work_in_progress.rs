use std::time::Duration;

use async_trait::async_trait;
use navarch_client::{
    Client,
    rpc::{IssueCommand, ListCommands},
};
use navarch_proto::api::{self, CommandState, NodeCommandType, NodeStatus};

use super::{EffectCheck, Fault, InjectOutcome, TestCluster};
use crate::{
    error::ChaosError,
    host::Host,
    node_calls::{self, XID_RESET, call},
    stand_in::StandIn,
    wait::until,
};

/// Timeout for an API call, and for a node to reach an expected state.
const LIMIT: Duration = Duration::from_secs(30);

/// Starts a GPU reset, cordons a node and reports that the cloud will reclaim a machine, and leaves
/// all three unfinished while the group is upgraded. Healing checks that all three are still in
/// effect at the new feature level.
#[derive(Default)]
pub(crate) struct WorkInProgress {
    cordoned: Option<String>,
    noticed: Option<String>,
    repair: Option<OpenRepair>,
}

/// A GPU reset command that was delivered to the harness, which acts as the node's agent.
struct OpenRepair {
    agent: StandIn,
    command_id: String,
}

impl WorkInProgress {
    pub(crate) const NAME: &str = "work-in-progress";

    /// The pools that this fault needs.
    /// With `auto_replace` off, a machine is not replaced after the cloud's interruption notice.
    pub(crate) const POOLS: &str = "  repaired:
    provider: cloud
    instance_type: h100-8x
    labels: {repairs: reset-gpu}
    min_nodes: 1
    max_nodes: 1
    health: {unhealthy_after: 2, auto_replace: true}
  kept:
    provider: cloud
    instance_type: h100-8x
    min_nodes: 2
    max_nodes: 2
    health: {unhealthy_after: 2, auto_replace: false}
";
}

#[async_trait(?Send)]
impl Fault for WorkInProgress {
    fn name(&self) -> String {
        Self::NAME.to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        if cluster.other_program.is_none() || !cluster.has_cloud {
            let why = "no fleet is being upgraded; use `navarch-chaos upgrade` with two builds";
            return Ok(InjectOutcome::Skipped(why.to_owned()));
        }
        let (host, client) = (&cluster.host, cluster.group.client()?);
        let [cordoned, noticed] = node_calls::running_nodes(host, &client, "kept").await?;
        issue(&client, &cordoned, NodeCommandType::Cordon).await?;
        let mut targets = vec![self.cordoned.insert(cordoned).clone()];
        let repair = OpenRepair::start(cluster, &client).await?;
        targets.push(self.repair.insert(repair).agent.node_id.clone());
        node_calls::report_health(&client, &noticed, Some(node_calls::near_notice(host))).await?;
        let is_unhealthy = |node: &api::NodeInfo| node.status() == NodeStatus::Unhealthy;
        let what = "unhealthy status after the reclaim notice";
        wait_for_node(host, &client, &noticed, what, is_unhealthy).await?;
        targets.push(self.noticed.insert(noticed).clone());
        Ok(InjectOutcome::Injected(targets))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let (host, client) = (cluster.host.clone(), cluster.group.client()?);
        let mut checks = Vec::new();
        if let Some(repair) = self.repair.take() {
            let node_id = repair.agent.node_id.clone();
            checks.push(repair.finish(cluster, &client).await);
            let cloud = cluster.group.cloud_address();
            node_calls::set_agent_running(&host, &cloud, &node_id, true).await?;
        }
        if let Some(id) = &self.cordoned {
            let is_held = |node: &api::NodeInfo| {
                node.status() == NodeStatus::Cordoned
                    && node.holds.iter().any(|hold| hold.owner == "operator")
            };
            checks.push(wait_for_node(&host, &client, id, "the operator's cordon", is_held).await);
        }
        if let Some(id) = &self.noticed {
            let is_drained = |node: &api::NodeInfo| {
                node.drained && node.operation.as_ref().is_some_and(|it| it.cause == "interruption")
            };
            let what = "the drain after the reclaim notice";
            checks.push(wait_for_node(&host, &client, id, what, is_drained).await);
        }
        let failed = checks.into_iter().filter_map(Result::err);
        cluster.violations.extend(failed.map(|error| format!("after the upgrade: {error}")));
        // The nodes are uncordoned because the scenario's final check expects all to be in service.
        for node_id in [self.cordoned.take(), self.noticed.take()].into_iter().flatten() {
            issue(&client, &node_id, NodeCommandType::Uncordon).await?;
        }
        // The fault always counts as effective, because `inject` returns an error if it cannot
        // start the cordon, the GPU reset or the drain.
        Ok(EffectCheck::Yes)
    }
}

impl OpenRepair {
    /// Replaces a node's agent with the harness, reports an XID, and waits for the reset command.
    async fn start(cluster: &TestCluster, client: &Client) -> Result<Self, ChaosError> {
        let (host, cloud) = (&cluster.host, cluster.group.cloud_address());
        let [node_id] = node_calls::running_nodes(host, client, "repaired").await?;
        let agent = StandIn::start(host, client, &cloud, &node_id).await?;
        node_calls::report_health(client, &node_id, Some(node_calls::xid(XID_RESET))).await?;
        let command_id = agent.receive("reset-gpu").await?;
        Ok(Self { agent, command_id })
    }

    /// Checks that the upgraded group tracks the repair as an operation. Then acknowledges the
    /// reset command and checks that the node returns to service without another repair.
    async fn finish(self, cluster: &mut TestCluster, client: &Client) -> Result<(), ChaosError> {
        let (host, id) = (&cluster.host, self.agent.node_id.as_str());
        let is_resetting = |node: &api::NodeInfo| {
            node.operation.as_ref().is_some_and(|it| it.cause == "fault" && it.step == "reset-gpu")
        };
        wait_for_node(host, client, id, "the GPU reset operation", is_resetting).await?;
        self.agent.acknowledge(&self.command_id).await?;
        node_calls::report_health(client, id, None).await?;
        let is_active = |node: &api::NodeInfo| node.status() == NodeStatus::Active;
        wait_for_node(host, client, id, "the end of the repair", is_active).await?;
        let request = api::ListCommandsRequest { node_id: id.to_owned() };
        let commands = call::<ListCommands>(client, "list the commands", request).await?.commands;
        let repairs = commands.iter().filter(|one| one.parameters.contains_key("name"));
        let repairs: Vec<_> = repairs.map(|one| (&one.command_id, one.state())).collect();
        if repairs != [(&self.command_id, CommandState::Succeeded)] {
            let what = format!(
                "expected only the repair command {} on node {id}, but found",
                self.command_id
            );
            cluster.violations.push(format!("after the upgrade: {what} {repairs:?}"));
        }
        Ok(())
    }
}

async fn issue(client: &Client, node_id: &str, kind: NodeCommandType) -> Result<(), ChaosError> {
    let (node_id, command_type) = (node_id.to_owned(), kind.into());
    // The uncordon has to override a cloud's notice. A cordon ignores the parameter.
    let parameters = [("clear_faults".to_owned(), "true".to_owned())].into();
    let request = api::IssueCommandRequest { node_id, command_type, parameters };
    call::<IssueCommand>(client, "cordon or uncordon a node", request).await.map(drop)
}

async fn wait_for_node(
    host: &Host,
    client: &Client,
    node_id: &str,
    what: &str,
    wanted: impl Fn(&api::NodeInfo) -> bool,
) -> Result<(), ChaosError> {
    until(host, &format!("{what} on node {node_id}"), LIMIT, || async {
        let node = node_calls::node(client, node_id).await.map_err(|error| error.to_string())?;
        let (status, api::NodeInfo { reason, holds, operation, .. }) = (node.status(), &node);
        let state = || format!("{status:?} ({reason}), holds {holds:?}, operation {operation:?}");
        wanted(&node).then_some(()).ok_or_else(state)
    })
    .await
}
