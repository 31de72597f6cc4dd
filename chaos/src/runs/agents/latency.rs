//! Measures the latency of command delivery and XID handling, on extra nodes in the running fleet.

use std::time::Duration;

use futures::future::try_join_all;
use navarch_client::{CallOptions, Client, rpc};
use navarch_proto::api::{self, NodeStatus};
use tokio_util::sync::CancellationToken;

use super::{
    fleet::{Fleet, LIMIT},
    generator::Plan,
    report::{Metric, Metrics},
};
use crate::{error::ChaosError, report::Spread, wait::until};

/// The maximum number of latency samples for commands, and likewise for XIDs.
const SAMPLES: u32 = 200;
const SPACING: Duration = Duration::from_millis(15);
/// How long to wait before each latency measurement, so that a newly opened long poll for commands,
/// or a newly started agent, becomes idle.
const SETTLE: Duration = Duration::from_millis(500);

pub(super) async fn measure(fleet: &Fleet) -> Result<Metrics, ChaosError> {
    let (operator, numbers) = (fleet.group.client()?, 0..SAMPLES.min(fleet.agents() / 10));
    let commands =
        try_join_all(numbers.clone().map(|number| command(fleet, &operator, number))).await?;
    let xids = try_join_all(numbers.map(|number| xid(fleet, &operator, number))).await?;
    let p99 = |samples: &[Duration]| Spread::of(samples).p99_ms;
    Ok([(Metric::CommandMs, p99(&commands)), (Metric::XidMs, p99(&xids))].into())
}

/// Returns the time from issuing a command until the node's pending long poll receives it.
async fn command(fleet: &Fleet, operator: &Client, number: u32) -> Result<Duration, ChaosError> {
    let (clock, options) = (&fleet.host.clock, CallOptions::default());
    let node_id = || format!("command-{number}");
    clock.sleep(SPACING * number).await;
    let request = api::RegisterNodeRequest { node_id: node_id(), ..Default::default() };
    let registered = operator.call::<rpc::RegisterNode>(request, &options).await;
    registered.map_err(ChaosError::call("register a node"))?;
    let received = async {
        let request = || api::PollCommandsRequest { node_id: node_id() };
        while operator
            .call::<rpc::PollCommands>(request(), &options)
            .await?
            .message
            .commands
            .is_empty()
        {}
        Ok(clock.now())
    };
    let issued = async {
        clock.sleep(SETTLE).await;
        let request = api::IssueCommandRequest {
            node_id: node_id(),
            command_type: api::NodeCommandType::RunDiagnostic.into(),
            parameters: [("name".to_owned(), "probe".to_owned())].into(),
        };
        let at = clock.now();
        operator.call::<rpc::IssueCommand>(request, &options).await.map(|_| at)
    };
    let (received, issued) =
        tokio::try_join!(received, issued).map_err(ChaosError::call("deliver a command"))?;
    Ok(received.since(issued))
}

/// Returns the time from injecting a fatal XID into a real agent until its node stops being active.
async fn xid(fleet: &Fleet, operator: &Client, number: u32) -> Result<Duration, ChaosError> {
    let (host, node_id) = (&fleet.host, format!("xid-{number}"));
    host.clock.sleep(SPACING * number).await;
    let (agent, gpus) =
        Plan { load_balancer: false, ..fleet.plan.clone() }.agent(host, &node_id)?;
    let is_active = async |expected: bool| {
        let request = api::GetNodeRequest { node_id: node_id.clone() };
        let options = CallOptions { stale: true, prefer_leader: true, ..CallOptions::default() };
        let node = operator.call::<rpc::GetNode>(request, &options).await;
        let status =
            node.map_err(|error| error.to_string())?.message.node.unwrap_or_default().status();
        ((status == NodeStatus::Active) == expected).then_some(()).ok_or(format!("{status:?}"))
    };
    let measured = async {
        until(host, "the test node's registration", LIMIT, || is_active(true)).await?;
        host.clock.sleep(SETTLE.mul_f64(1.0 + rand::random::<f64>())).await;
        let injected = host.clock.now();
        gpus.inject(api::HealthEvent {
            event_type: api::HealthEventType::Xid.into(),
            metrics: [("xid_code".to_owned(), "79".to_owned())].into(),
            ..Default::default()
        });
        until(host, "the node's removal from service after XID 79", LIMIT, || is_active(false))
            .await?;
        Ok(host.clock.now().since(injected))
    };
    tokio::select! {
        measured = measured => measured,
        Err(error) = Box::pin(agent.run(CancellationToken::new())) => Err(ChaosError::tool(&node_id, error)),
    }
}
