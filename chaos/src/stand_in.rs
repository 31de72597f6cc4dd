use std::time::Duration;

use navarch_client::{
    CallOptions, Client,
    rpc::{AckCommand, Heartbeat, PollCommands},
};
use navarch_proto::api;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{
    error::ChaosError,
    host::Host,
    node_calls::{call, set_agent_running},
    wait::until,
};

/// Timeout for the delivery of a command, which may have to outlast several elections.
const DELIVERY_LIMIT: Duration = Duration::from_secs(90);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
const HEARTBEAT_LIMIT: Duration = Duration::from_secs(2);

/// Replaces the agent of a fake cloud machine, so that the harness decides when a command ends. It
/// sends heartbeats until it is dropped.
pub(crate) struct StandIn {
    host: Host,
    client: Client,
    pub(crate) node_id: String,
    _heartbeats: DropGuard,
}

impl StandIn {
    /// Stops the node's own agent in the fake cloud at `cloud`, and starts acting as that agent.
    pub(crate) async fn start(
        host: &Host,
        client: &Client,
        cloud: &str,
        node_id: &str,
    ) -> Result<Self, ChaosError> {
        let stop = CancellationToken::new();
        let heartbeats = send_heartbeats(host.clone(), client.clone(), node_id.to_owned());
        let heartbeats = stop.clone().run_until_cancelled_owned(heartbeats);
        host.spawner.spawn("heartbeats", async move { heartbeats.await.unwrap_or_default() });
        let guard = stop.drop_guard();
        set_agent_running(host, cloud, node_id, false).await?;
        let (host, client, node_id) = (host.clone(), client.clone(), node_id.to_owned());
        Ok(Self { host, client, node_id, _heartbeats: guard })
    }

    /// Waits for the command that performs the repair `action`, and returns the command's ID.
    pub(crate) async fn receive(&self, action: &str) -> Result<String, ChaosError> {
        until(&self.host, &format!("delivery of the {action} command"), DELIVERY_LIMIT, || async {
            let request = api::PollCommandsRequest { node_id: self.node_id.clone() };
            let polled = call::<PollCommands>(&self.client, "poll for commands", request).await;
            let commands = polled.map_err(|error| error.to_string())?.commands;
            let repair = commands.iter().find(|one| one.command_id.starts_with(action));
            repair.map(|one| one.command_id.clone()).ok_or_else(|| format!("{commands:?}"))
        })
        .await
    }

    /// Reports that a command has succeeded.
    pub(crate) async fn acknowledge(&self, command_id: &str) -> Result<(), ChaosError> {
        let request = api::AckCommandRequest {
            node_id: self.node_id.clone(),
            command_id: command_id.to_owned(),
            result: api::CommandResult::Succeeded.into(),
            ..Default::default()
        };
        call::<AckCommand>(&self.client, "acknowledge a command", request).await.map(drop)
    }

    /// Reports that the command's repair has begun.
    pub(crate) async fn begin(&self, command_id: &str) -> Result<(), ChaosError> {
        let (node_id, command_id) = (self.node_id.clone(), command_id.to_owned());
        let request =
            api::AckCommandRequest { node_id, command_id, has_begun: true, ..Default::default() };
        call::<AckCommand>(&self.client, "report the start of a repair", request).await.map(drop)
    }
}

async fn send_heartbeats(host: Host, client: Client, node_id: String) {
    loop {
        let request = api::HeartbeatRequest { node_id: node_id.clone(), ..Default::default() };
        // A failed heartbeat is ignored, because the next one follows soon.
        let _ = client.call::<Heartbeat>(request, &CallOptions::within(HEARTBEAT_LIMIT)).await;
        host.clock.sleep(HEARTBEAT_INTERVAL).await;
    }
}
