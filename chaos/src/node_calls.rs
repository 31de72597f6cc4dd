//! Calls that read one node or inject faults into it.

use std::time::Duration;

use navarch_client::{
    CallOptions, Client, Rpc,
    rpc::{GetNode, ListInstances, ReportHealth},
};
use navarch_proto::api;

use crate::{error::ChaosError, host::Host, proc::http, wait::until};

/// Timeout for each call, which may have to outlast several crashes and elections.
const LIMIT: Duration = Duration::from_secs(90);
/// Timeout for a pool's instances to start running.
const LAUNCH_LIMIT: Duration = Duration::from_secs(60);

/// An XID for which the built-in policy resets the GPU.
pub(crate) const XID_RESET: u32 = 95;
/// An XID for which the built-in policy reboots the machine.
pub(crate) const XID_REBOOT: u32 = 79;

/// Makes an API call. `what` describes the call in an error.
pub(crate) async fn call<R: Rpc>(
    client: &Client,
    what: &'static str,
    request: R::Request,
) -> Result<R::Response, ChaosError> {
    let answer = client.call::<R>(request, &CallOptions::within(LIMIT)).await;
    Ok(answer.map_err(ChaosError::call(what))?.message)
}

/// Builds a health event that reports XID `code` on the first GPU.
pub(crate) fn xid(code: u32) -> api::HealthEvent {
    api::HealthEvent {
        event_type: api::HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), code.to_string())].into(),
        message: "chaos".to_owned(),
        ..Default::default()
    }
}

/// Builds a notice that the cloud will reclaim the machine in half an hour, which is soon enough to
/// trigger a drain.
pub(crate) fn near_notice(host: &Host) -> api::HealthEvent {
    let at = host.clock.wall_ms() / 1_000 + 1_800;
    let metrics = [("notice", "reclaim".to_owned()), ("notice_at", at.to_string())];
    api::HealthEvent {
        gpu_index: -1,
        metrics: metrics.map(|(name, value)| (name.to_owned(), value)).into(),
        message: "the cloud will reclaim the machine".to_owned(),
        ..Default::default()
    }
}

/// Sends a health report with a passing check and, optionally, an event.
pub(crate) async fn report_health(
    client: &Client,
    node_id: &str,
    event: Option<api::HealthEvent>,
) -> Result<(), ChaosError> {
    let passed = api::HealthCheckResult {
        check_name: "nvml".to_owned(),
        status: api::HealthStatus::Healthy.into(),
        ..Default::default()
    };
    let request = api::ReportHealthRequest {
        node_id: node_id.to_owned(),
        results: vec![passed],
        events: event.into_iter().collect(),
        ..Default::default()
    };
    call::<ReportHealth>(client, "send a health report", request).await.map(drop)
}

/// Reads a node.
pub(crate) async fn node(client: &Client, node_id: &str) -> Result<api::NodeInfo, ChaosError> {
    let request = api::GetNodeRequest { node_id: node_id.to_owned() };
    Ok(call::<GetNode>(client, "read a node", request).await?.node.unwrap_or_default())
}

/// Waits until exactly `N` instances of `pool` are running, and returns their node IDs. The fake
/// cloud uses the same IDs for its machines.
pub(crate) async fn running_nodes<const N: usize>(
    host: &Host,
    client: &Client,
    pool: &str,
) -> Result<[String; N], ChaosError> {
    until(host, &format!("launch of {N} instances in pool {pool}"), LAUNCH_LIMIT, || async {
        let request = api::ListInstancesRequest {
            state: api::InstanceState::Running.into(),
            pool_name: pool.to_owned(),
            ..Default::default()
        };
        let listed = call::<ListInstances>(client, "list the instances", request).await;
        let instances = listed.map_err(|error| error.to_string())?.instances;
        let nodes: Vec<_> = instances.into_iter().map(|instance| instance.node_id).collect();
        nodes.try_into().map_err(|nodes| format!("{nodes:?} are running"))
    })
    .await
}

/// Starts or stops a machine's agent in the fake cloud at `cloud`. Starting simulates a new boot.
pub(crate) async fn set_agent_running(
    host: &Host,
    cloud: &str,
    machine: &str,
    runs: bool,
) -> Result<(), ChaosError> {
    let (verb, body) = if runs { ("revive", "{}") } else { ("kill", r#"{"machine": "stays"}"#) };
    let path = format!("/v1/admin/instances/{machine}/{verb}");
    accepted(http::post(host, cloud, &path, body, LIMIT).await)
}

/// Makes the fake cloud refuse every request as over its rate limit, or ends that.
pub(crate) async fn set_cloud_refusing(
    host: &Host,
    cloud: &str,
    refuses: bool,
) -> Result<(), ChaosError> {
    let faults = if refuses { r#"{"kind": "rate_limited"}"# } else { "" };
    accepted(
        http::put(host, cloud, "/v1/faults", &format!(r#"{{"faults": [{faults}]}}"#), LIMIT).await,
    )
}

fn accepted(answer: Result<http::Answer, String>) -> Result<(), ChaosError> {
    let problem = match answer {
        Ok(answer) if answer.status == 200 => return Ok(()),
        Ok(answer) => answer.body,
        Err(problem) => problem,
    };
    Err(ChaosError::Tool { program: "the fake cloud".to_owned(), problem })
}
