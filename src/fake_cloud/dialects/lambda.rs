//! Emulates the Lambda Cloud API. All names come from the API specification, version 1.10.

use std::collections::BTreeMap;

use axum::{
    Json, Router,
    body::Bytes,
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse as _, Response},
    routing::{get, post},
};
use navarch_provider::{
    InstanceType, Machine, MachineState, OrderSpec, catalogue::ProviderType, labels,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::native::{self, Refused};
use crate::{http::Service, inner::RequestInfo};

pub(super) fn routes() -> Router<Service> {
    Router::new()
        .route("/api/v1/instances", get(list))
        .route("/api/v1/instances/{id}", get(read))
        .route("/api/v1/instance-types", get(types))
        .route("/api/v1/instance-operations/launch", post(launch))
        .route("/api/v1/instance-operations/terminate", post(terminate))
        .route("/api/v1/instance-operations/restart", post(restart))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Launch {
    region_name: String,
    instance_type_name: String,
    ssh_key_names: Vec<String>,
    #[serde(default)]
    name: String,
    #[serde(default)]
    user_data: String,
    #[serde(default)]
    tags: Vec<Tag>,
    #[serde(default, rename = "file_system_names")]
    _file_system_names: Vec<String>,
    #[serde(default, rename = "image")]
    _image: Option<Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Tag {
    key: String,
    value: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Chosen {
    instance_ids: Vec<String>,
}

/// Launches a machine. Lambda has no idempotency keys, so every successful call creates a machine,
/// even with a duplicate name.
async fn launch(
    State(service): State<Service>,
    request_info: RequestInfo,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let launched = async {
        admit(&service, &headers)?;
        let launch: Launch = parse(&body)?;
        if launch.ssh_key_names.len() != 1 {
            return Err(invalid("exactly one SSH key must be specified"));
        }
        let tags = launch.tags.into_iter().map(|tag| (label(&tag.key), tag.value));
        let spec = OrderSpec {
            name: launch.name,
            instance_type: launch.instance_type_name,
            region: launch.region_name,
            zone: String::new(),
            ssh_keys: launch.ssh_key_names,
            labels: tags.collect(),
            user_data: launch.user_data,
        };
        let base = if spec.name.is_empty() { "unnamed" } else { &spec.name };
        let mut keys = (1..)
            .map(|number| if number == 1 { base.to_owned() } else { format!("{base}#{number}") });
        let key = keys.find(|key| !service.cloud_state.has_launch_for(key)).unwrap_or_default();
        let machine = native::order(&service, request_info, &key, spec, String::new()).await?;
        Ok(json!({ "instance_ids": [id(&machine)] }))
    };
    answer(launched.await)
}

async fn list(
    State(service): State<Service>,
    request_info: RequestInfo,
    headers: HeaderMap,
) -> Response {
    let listed = async {
        admit(&service, &headers)?;
        let machines = native::list_all(&service, &request_info, None).await?;
        let there = machines.iter().filter(|one| one.state != MachineState::Terminated);
        Ok(Value::from(there.map(instance).collect::<Vec<_>>()))
    };
    answer(listed.await)
}

async fn read(
    State(service): State<Service>,
    request_info: RequestInfo,
    headers: HeaderMap,
    Path(wanted): Path<String>,
) -> Response {
    let found = async {
        admit(&service, &headers)?;
        let machine = find(&service, &wanted)?;
        native::get(&service, request_info, &machine).await.map(|machine| instance(&machine))
    };
    answer(found.await)
}

async fn terminate(
    State(service): State<Service>,
    request_info: RequestInfo,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let ended = async {
        admit(&service, &headers)?;
        let chosen: Chosen = parse(&body)?;
        let mut ended = Vec::new();
        for id in chosen.instance_ids {
            let machine = find(&service, &id)?;
            ended.extend(native::terminate(&service, request_info.clone(), &machine).await?);
        }
        let ended: Vec<_> = ended.iter().map(instance).collect();
        Ok(json!({ "terminated_instances": ended }))
    };
    answer(ended.await)
}

async fn restart(
    State(service): State<Service>,
    request_info: RequestInfo,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let restarted = async {
        admit(&service, &headers)?;
        let chosen: Chosen = parse(&body)?;
        let mut restarted = Vec::new();
        for id in chosen.instance_ids {
            let machine = find(&service, &id)?;
            let revived = service.cloud_state.revive(&request_info, &machine).await;
            restarted.extend(revived.ok().flatten().as_ref().map(instance));
        }
        Ok(json!({ "restarted_instances": restarted }))
    };
    answer(restarted.await)
}

async fn types(
    State(service): State<Service>,
    request_info: RequestInfo,
    headers: HeaderMap,
) -> Response {
    let listed = async {
        admit(&service, &headers)?;
        let types = native::types(&service, request_info, ProviderType::Lambda).await?;
        let offers = types.iter().map(|one| (one.name.clone(), offer(one)));
        Ok(json!(offers.collect::<BTreeMap<_, _>>()))
    };
    answer(listed.await)
}

fn admit(service: &Service, headers: &HeaderMap) -> Result<(), Refused> {
    match native::is_admitted(service, headers) {
        true => Ok(()),
        false => {
            Err(Refused::new(StatusCode::UNAUTHORIZED, "unauthorized", "API key was invalid."))
        }
    }
}

fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Refused> {
    serde_json::from_slice(body).map_err(|error| invalid(&error.to_string()))
}

fn invalid(message: &str) -> Refused {
    Refused::new(StatusCode::BAD_REQUEST, "invalid_request", message)
}

/// Returns Lambda's ID for a machine. The machine itself cannot read this ID.
fn id(machine: &Machine) -> String {
    hash(&machine.id)
}

fn hash(internal_id: &str) -> String {
    blake3::hash(internal_id.as_bytes()).to_hex()[..32].to_owned()
}

/// Maps a Lambda ID to the fake cloud's internal machine ID.
fn find(service: &Service, wanted: &str) -> Result<String, Refused> {
    let found = service.cloud_state.find(|internal_id| hash(internal_id) == wanted);
    found.ok_or_else(|| {
        Refused::new(
            StatusCode::NOT_FOUND,
            "not_found",
            format!("Specified instance {wanted} does not exist."),
        )
    })
}

fn label(key: &str) -> String {
    let ours =
        [labels::CLUSTER, labels::POOL, labels::INSTANCE, labels::PROVIDER, labels::RESTORED];
    let known = ours.into_iter().find(|label| label.replace('.', "-") == key);
    known.unwrap_or(key).to_owned()
}

fn region(name: &str) -> Value {
    json!({ "name": name, "description": "A simulated region for testing" })
}

fn kind(name: &str, gpus: u32, gpu_type: &str, price_per_hour: f64) -> Value {
    #[allow(clippy::cast_possible_truncation, reason = "prices are a few thousand cents")]
    let cents = (price_per_hour * 100.0).round() as i64;
    json!({
        "name": name,
        "description": format!("{gpus}x {gpu_type}"),
        "gpu_description": gpu_type,
        "price_cents_per_hour": cents,
        "specs": { "vcpus": 16 * gpus, "memory_gib": 128 * gpus, "storage_gib": 1_000, "gpus": gpus },
    })
}

fn instance(machine: &Machine) -> Value {
    let status = match machine.state {
        MachineState::Provisioning => "booting",
        MachineState::Running => "active",
        MachineState::Terminating => "terminating",
        MachineState::Terminated => "terminated",
    };
    let tags: Vec<_> = machine
        .labels
        .iter()
        .map(|(key, value)| json!({ "key": key.replace('.', "-"), "value": value }))
        .collect();
    let can = json!({ "available": machine.state.is_live() });
    let mut body = json!({
        "id": id(machine),
        "name": machine.name,
        "status": status,
        "ssh_key_names": ["key"],
        "file_system_names": [],
        "region": region(&machine.region),
        "instance_type": kind(&machine.instance_type, machine.gpu_count, &machine.gpu_type, machine.price_per_hour),
        "tags": tags,
        "actions": { "migrate": can, "rebuild": can, "restart": can, "cold_reboot": can, "terminate": can },
    });
    if let Some(ip) = machine.ip.as_ref().filter(|_| machine.state == MachineState::Running) {
        body["ip"] = json!(ip);
    }
    body
}

fn offer(one: &InstanceType) -> Value {
    let regions =
        if one.regions.is_empty() { vec!["us-east-1".to_owned()] } else { one.regions.clone() };
    let regions = regions.iter().filter(|_| one.available).map(|name| region(name));
    json!({
        "instance_type": kind(&one.name, one.gpu_count, &one.gpu_type, one.price_per_hour),
        "regions_with_capacity_available": regions.collect::<Vec<_>>(),
    })
}

fn answer(result: Result<Value, Refused>) -> Response {
    let refused = match result {
        Ok(data) => return Json(json!({ "data": data })).into_response(),
        Err(refused) => refused,
    };
    let (status, code) = match refused.code.as_str() {
        "insufficient_capacity" => (400, "instance-operations/launch/insufficient-capacity"),
        "quota_exceeded" => (400, "global/quota-exceeded"),
        "invalid_request" => (400, "global/invalid-parameters"),
        "not_found" => (404, "global/object-does-not-exist"),
        "unauthorized" => (401, "global/invalid-api-key"),
        "rate_limited" => (429, "global/rate-limited"),
        _ => (500, "global/internal-error"),
    };
    let error =
        json!({ "code": code, "message": refused.message, "suggestion": "Try again later." });
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let refused = Refused { status, ..refused };
    refused.answer(json!({ "error": error }).to_string(), "application/json")
}
