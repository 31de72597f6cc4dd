use axum::{
    Json,
    body::Bytes,
    extract::{Path, State, rejection::BytesRejection},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use navarch_provider::fake::CloudFault;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::json;

use super::{reply, service::Service};
use crate::{
    agents::{DEAD_PORT, NodeFault},
    cloud_state::Kill,
    faults::FaultPlan,
    inner::RequestInfo,
};

/// Handles `PUT /v1/faults`.
pub(super) async fn set_faults(
    State(service): State<Service>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let plan: FaultPlan = match parse(body) {
        Ok(plan) => plan,
        Err(message) => return reply::invalid(message),
    };
    if let Err(refused) = plan.check() {
        return reply::invalid(refused.to_string());
    }
    tracing::info!(seed = plan.seed, faults = ?plan.faults, "fault injection plan updated");
    service.cloud_state.set_faults(plan.clone());
    Json(plan).into_response()
}

/// Handles `GET /v1/faults`.
pub(super) async fn show_faults(State(service): State<Service>) -> Response {
    Json(service.cloud_state.faults()).into_response()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CloudFaultRequest {
    /// The fault to set, or `None` to clear it.
    #[serde(default)]
    kind: Option<CloudFault>,
}

/// Handles `PUT /v1/admin/cloud-fault`.
pub(super) async fn set_cloud_fault(
    State(service): State<Service>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let request: CloudFaultRequest = match parse(body) {
        Ok(request) => request,
        Err(message) => return reply::invalid(message),
    };
    service.cloud_state.lock().cloud.set_fault(request.kind);
    Json(json!({"kind": request.kind})).into_response()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KillRequest {
    #[serde(default)]
    machine: Kill,
}

/// Handles `POST /v1/admin/instances/{id}/kill`.
pub(super) async fn kill(
    State(service): State<Service>,
    mut request_info: RequestInfo,
    Path(id): Path<String>,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let request: KillRequest = match parse(body) {
        Ok(request) => request,
        Err(message) => return reply::invalid(message),
    };
    request_info.instance_id = Some(id.clone());
    match service.cloud_state.kill(&request_info, &id, request.machine).await {
        Ok(Some(machine)) => Json(machine).into_response(),
        Ok(None) => reply::no_such_machine(&id),
        Err(closed) => closed.into_response(),
    }
}

/// Handles `POST /v1/admin/instances/{id}/revive`.
pub(super) async fn revive(
    service: State<Service>,
    request_info: RequestInfo,
    id: Path<String>,
) -> Response {
    service.cloud_state.lock().broken.remove(id.as_str());
    restart_agent(service, request_info, id).await
}

/// Handles `POST /v1/instances/{id}/restart` and `POST /v1/instances/{id}/repair`.
pub(super) async fn restart(
    service: State<Service>,
    request_info: RequestInfo,
    id: Path<String>,
) -> Response {
    if service.cloud_state.has_fault(CloudFault::Refuses) {
        return reply::expired_key();
    }
    let mut response = restart_agent(service, request_info, id).await;
    if response.status().is_success() {
        *response.status_mut() = StatusCode::ACCEPTED;
    }
    response
}

async fn restart_agent(
    State(service): State<Service>,
    mut request_info: RequestInfo,
    Path(id): Path<String>,
) -> Response {
    request_info.instance_id = Some(id.clone());
    match service.cloud_state.revive(&request_info, &id).await {
        Ok(Some(machine)) if machine.state.is_live() => Json(machine).into_response(),
        Ok(Some(machine)) => {
            let message =
                format!("cannot restart the agent, because machine {id:?} is {}", machine.state);
            reply::error(StatusCode::CONFLICT, "not_live", message)
        }
        Ok(None) => reply::no_such_machine(&id),
        Err(closed) => closed.into_response(),
    }
}

/// Handles `POST /v1/admin/instances/{id}/dead-port`, which makes the machine's `port-down` health
/// check fail.
pub(super) async fn dead_port(State(service): State<Service>, Path(id): Path<String>) -> Response {
    if service.cloud_state.is_on(&id).is_none() {
        return reply::no_such_machine(&id);
    }
    service
        .node_faults
        .set(&id, NodeFault { failing_check: Some(DEAD_PORT.to_owned()), xid: None });
    Json(json!({})).into_response()
}

/// Handles `POST /v1/admin/power-on`, which restarts the agents of all machines that were marked as
/// broken, and lists those machines' IDs.
pub(super) async fn power_on(service: State<Service>, request_info: RequestInfo) -> Response {
    let broken = service.cloud_state.lock().broken.clone();
    let mut revived = Vec::new();
    for id in broken {
        if revive(service.clone(), request_info.clone(), Path(id.clone()))
            .await
            .status()
            .is_success()
        {
            revived.push(id);
        }
    }
    Json(revived).into_response()
}

/// Handles `GET /v1/admin/receipts`, which lists the commands that simulated agents have received.
pub(super) async fn receipts(State(service): State<Service>) -> Response {
    lines(service.receipts.all())
}

/// Handles `GET /v1/admin/beats`.
pub(super) async fn heartbeats(State(service): State<Service>) -> Response {
    let line = |(node_id, stretches)| json!({"node_id": node_id, "stretches": stretches});
    lines(service.heartbeats.all().into_iter().map(line))
}

/// Builds a response with one JSON object per line.
fn lines(objects: impl IntoIterator<Item = impl Serialize>) -> Response {
    let mut lines = Vec::new();
    for object in objects {
        if serde_json::to_writer(&mut lines, &object).is_ok() {
            lines.push(b'\n');
        }
    }
    ([(header::CONTENT_TYPE, "application/x-ndjson")], lines).into_response()
}

/// Parses a JSON body. The content type is ignored so that manual requests need not set it.
fn parse<T: DeserializeOwned>(body: Result<Bytes, BytesRejection>) -> Result<T, String> {
    let body = body.map_err(|rejection| rejection.to_string())?;
    // An empty body is treated as an empty object.
    let body = if body.is_empty() { &b"{}"[..] } else { &body };
    serde_json::from_slice(body).map_err(|error| error.to_string())
}
