//! Emulates the Google Compute Engine API. All names come from the REST reference, version v1.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Extension, Json, Router,
    body::Bytes,
    extract::{Path, Query, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse as _, Response},
    routing::{get, post},
};
use navarch_host::Mutex;
use navarch_provider::{
    InstanceType, Machine, MachineState, OrderSpec, catalogue::ProviderType, label_value, labels,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::native::{self, Refused};
use crate::{http::Service, inner::RequestInfo};

/// The query parameters of a request.
type Parameters = BTreeMap<String, String>;

/// Asynchronous operations by name.
type Operations = Arc<Mutex<BTreeMap<String, Operation>>>;

#[derive(Clone)]
struct Operation {
    /// Number of times the operation was polled. An operation never finishes before its first poll.
    polls: u32,
    /// The `requestId` of the request that started the operation.
    request: String,
    error: Option<(&'static str, String)>,
}

pub(super) fn routes() -> Router<Service> {
    const PROJECT: &str = "/compute/v1/projects/{project}";
    let path = |rest: &str| format!("{PROJECT}/{rest}");
    Router::new()
        .route("/token", post(token))
        .route("/computeMetadata/v1/instance/service-accounts/default/token", get(token))
        .route(&path("aggregated/instances"), get(list))
        .route(&path("aggregated/machineTypes"), get(types))
        .route(&path("zones/{zone}/instances"), post(insert))
        .route(&path("zones/{zone}/instances/{name}"), get(read).delete(delete))
        .route(&path("zones/{zone}/instances/{name}/reset"), post(reset))
        .route(&path("zones/{zone}/instances/{name}/reportHostAsFaulty"), post(reset))
        .route(&path("zones/{zone}/operations/{name}"), get(operation))
        .layer(Extension(Operations::default()))
}

/// Returns the fake cloud's token as an OAuth access token, without authenticating the caller.
async fn token(State(service): State<Service>) -> Response {
    use secrecy::ExposeSecret as _;
    let token = service.token.as_ref().map_or("fake", |token| token.expose_secret());
    Json(json!({ "access_token": token, "expires_in": 3_599, "token_type": "Bearer" }))
        .into_response()
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Insert {
    name: String,
    machine_type: String,
    #[serde(default)]
    metadata: Metadata,
    #[serde(default, rename = "reservationAffinity")]
    affinity: Value,
}

#[derive(Default, Deserialize)]
struct Metadata {
    #[serde(default)]
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    key: String,
    value: String,
}

/// Handles `instances.insert`. As in Compute Engine, capacity and quota errors appear in the
/// operation, not in the initial response.
async fn insert(
    State(service): State<Service>,
    Extension(operations): Extension<Operations>,
    Path((_, zone)): Path<(String, String)>,
    Query(query): Query<Parameters>,
    request_info: RequestInfo,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let begun = async {
        admit(&service, &headers)?;
        let insert: Insert = serde_json::from_slice(&body).map_err(|error| {
            Refused::new(StatusCode::BAD_REQUEST, "invalid_request", error.to_string())
        })?;
        let request = query.get("requestId").cloned().unwrap_or_default();
        let name = format!("operation-{}", insert.name);
        let before = operations.lock().get(&name).cloned();
        if let Some(before) = before.filter(|one| one.request == request && one.error.is_none()) {
            return Ok(operation_json(&name, &before));
        }
        if service.cloud_state.has_launch_for(&insert.name) {
            let message = format!("The resource '{}' already exists", insert.name);
            return Err(Refused::new(StatusCode::CONFLICT, "idempotency_mismatch", message));
        }
        let item = |key: &str| {
            let found = insert.metadata.items.iter().find(|item| item.key == key);
            found.map(|item| item.value.clone()).unwrap_or_default()
        };
        let spec = OrderSpec {
            name: insert.name.clone(),
            instance_type: last(&insert.machine_type).to_owned(),
            region: zone.rsplit_once('-').map(|(region, _)| region.to_owned()).unwrap_or_default(),
            zone,
            ssh_keys: Vec::new(),
            labels: serde_json::from_str(&item("navarch-labels")).unwrap_or_default(),
            user_data: item("user-data"),
        };
        let reservation = insert.affinity["values"][0].as_str().unwrap_or_default().to_owned();
        let error =
            match native::order(&service, request_info, &insert.name, spec, reservation).await {
                Ok(_) => None,
                Err(refused) if refused.code == "insufficient_capacity" => {
                    Some(("ZONE_RESOURCE_POOL_EXHAUSTED", refused.message))
                }
                Err(refused) if refused.code == "quota_exceeded" => {
                    Some(("QUOTA_EXCEEDED", refused.message))
                }
                Err(refused) => return Err(refused),
            };
        let operation = Operation { polls: 0, request, error };
        let answer = operation_json(&name, &operation);
        operations.lock().insert(name, operation);
        Ok(answer)
    };
    answer(begun.await)
}

fn operation_json(name: &str, operation: &Operation) -> Value {
    let is_over = operation.polls > 0;
    let mut operation_json =
        json!({ "name": name, "status": if is_over { "DONE" } else { "RUNNING" } });
    if let Some((code, message)) = operation.error.as_ref().filter(|_| is_over) {
        operation_json["error"] = json!({ "errors": [{ "code": code, "message": message }] });
    }
    operation_json
}

async fn operation(
    State(service): State<Service>,
    Extension(operations): Extension<Operations>,
    Path((_, _, name)): Path<(String, String, String)>,
    headers: HeaderMap,
) -> Response {
    let found = || {
        admit(&service, &headers)?;
        let mut operations = operations.lock();
        let operation = operations.get_mut(&name).ok_or_else(|| no_such(&name))?;
        operation.polls += 1;
        Ok(operation_json(&name, operation))
    };
    answer(found())
}

async fn list(
    State(service): State<Service>,
    Query(query): Query<Parameters>,
    request_info: RequestInfo,
    headers: HeaderMap,
) -> Response {
    let listed = async {
        admit(&service, &headers)?;
        let filter = query.get("filter").map(String::as_str).unwrap_or_default();
        let (key, value) = filter.split_once(" = ").unwrap_or_default();
        let value = value.trim_matches('"');
        let machines = native::list_all(&service, &request_info, None).await?.into_iter();
        let fits = |machine: &Machine| match key.strip_prefix("labels.") {
            Some(label) => machine
                .labels
                .iter()
                .any(|(key, one)| key.replace('.', "-") == label && label_value(one) == value),
            None => key.is_empty() || machine.id == value,
        };
        let there = machines.filter(|one| one.state != MachineState::Terminated && fits(one));
        let mut zones: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for machine in there {
            zones.entry(format!("zones/{}", machine.zone)).or_default().push(instance(&machine));
        }
        let zones = zones.into_iter().map(|(zone, found)| (zone, json!({ "instances": found })));
        Ok(json!({ "items": zones.collect::<BTreeMap<_, _>>() }))
    };
    answer(listed.await)
}

type InstancePath = Path<(String, String, String)>;

async fn read(
    State(service): State<Service>,
    Path((_, _, name)): InstancePath,
    request_info: RequestInfo,
    headers: HeaderMap,
) -> Response {
    let found = async {
        admit(&service, &headers)?;
        let machine = native::get(&service, request_info, &name).await?;
        // Compute Engine returns 404 for a deleted instance.
        let there = machine.state != MachineState::Terminated;
        there.then(|| instance(&machine)).ok_or_else(|| no_such(&name))
    };
    answer(found.await)
}

async fn delete(
    State(service): State<Service>,
    Path((_, _, name)): InstancePath,
    request_info: RequestInfo,
    headers: HeaderMap,
) -> Response {
    let ended = async {
        admit(&service, &headers)?;
        match native::terminate(&service, request_info, &name).await? {
            Some(_) => {
                Ok(json!({ "name": format!("operation-delete-{name}"), "status": "RUNNING" }))
            }
            None => Err(no_such(&name)),
        }
    };
    answer(ended.await)
}

async fn reset(
    State(service): State<Service>,
    Path((_, _, name)): InstancePath,
    request_info: RequestInfo,
    headers: HeaderMap,
) -> Response {
    let revived = async {
        admit(&service, &headers)?;
        let revived = service.cloud_state.revive(&request_info, &name).await.ok().flatten();
        revived.ok_or_else(|| no_such(&name))?;
        Ok(json!({ "name": format!("operation-reset-{name}"), "status": "DONE" }))
    };
    answer(revived.await)
}

async fn types(
    State(service): State<Service>,
    request_info: RequestInfo,
    headers: HeaderMap,
) -> Response {
    let listed = async {
        admit(&service, &headers)?;
        let types = native::types(&service, request_info, ProviderType::Gcp).await?;
        let types: Vec<_> = types.iter().filter(|one| one.available).map(offer).collect();
        Ok(json!({ "items": { "zones/us-central1-a": { "machineTypes": types } } }))
    };
    answer(listed.await)
}

fn offer(one: &InstanceType) -> Value {
    json!({
        "name": one.name,
        "zone": "us-central1-a",
        "guestCpus": one.vcpus,
        "memoryMb": one.memory_gb * 1_024,
        "accelerators": [{ "guestAcceleratorType": one.gpu_type, "guestAcceleratorCount": one.gpu_count }],
    })
}

fn instance(machine: &Machine) -> Value {
    let status = match machine.state {
        MachineState::Provisioning => "STAGING",
        MachineState::Running => "RUNNING",
        MachineState::Terminating => "STOPPING",
        MachineState::Terminated => "TERMINATED",
    };
    let zone =
        format!("https://compute.googleapis.com/compute/v1/projects/p/zones/{}", machine.zone);
    let own: BTreeMap<_, _> = machine
        .labels
        .iter()
        .filter(|(key, _)| {
            [labels::CLUSTER, labels::INSTANCE, labels::POOL].contains(&key.as_str())
        })
        .map(|(key, value)| (key.replace('.', "-"), label_value(value)))
        .collect();
    let interface = machine.ip.as_ref().map_or(json!({}), |ip| json!({ "networkIP": ip }));
    json!({
        "name": machine.name,
        "status": status,
        "zone": zone,
        "machineType": format!("{zone}/machineTypes/{}", machine.instance_type),
        "creationTimestamp": native::created_at(machine),
        "labels": own,
        "networkInterfaces": [interface],
        "guestAccelerators": [{ "acceleratorType": machine.gpu_type, "acceleratorCount": machine.gpu_count }],
        "metadata": { "items": [{ "key": "navarch-labels", "value": json!(machine.labels).to_string() }] },
    })
}

fn admit(service: &Service, headers: &HeaderMap) -> Result<(), Refused> {
    let message = "Request had invalid authentication credentials.";
    let refused = || Refused::new(StatusCode::UNAUTHORIZED, "unauthorized", message);
    native::is_admitted(service, headers).then_some(()).ok_or_else(refused)
}

fn no_such(name: &str) -> Refused {
    Refused::new(StatusCode::NOT_FOUND, "not_found", format!("The resource '{name}' was not found"))
}

fn last(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or(url)
}

fn answer(result: Result<Value, Refused>) -> Response {
    let refused = match result {
        Ok(body) => return Json(body).into_response(),
        Err(refused) => refused,
    };
    let (status, reason) = match refused.code.as_str() {
        "insufficient_capacity" | "internal" => (503, "backendError"),
        "quota_exceeded" => (403, "quotaExceeded"),
        "invalid_request" => (400, "invalid"),
        "idempotency_mismatch" => (409, "alreadyExists"),
        "not_found" => (404, "notFound"),
        "unauthorized" => (401, "authError"),
        "rate_limited" => (403, "rateLimitExceeded"),
        _ => (500, "internalError"),
    };
    let message = &refused.message;
    let error = json!({ "code": status, "message": message, "errors": [{ "reason": reason, "message": message }] });
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let body = json!({ "error": error }).to_string();
    Refused { status, ..refused }.answer(body, "application/json")
}
