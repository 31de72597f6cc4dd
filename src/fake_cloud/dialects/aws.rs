//! Emulates the Amazon EC2 Query API. All names come from the API reference, version 2016-11-15.

use std::{collections::BTreeMap, fmt::Write as _, sync::Arc};

use axum::{
    Extension, Router,
    body::Bytes,
    extract::{Query, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
    routing::post,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use navarch_provider::{
    InstanceType, Machine, MachineState, OrderSpec, catalogue::ProviderType, labels, signed_by,
};

use super::{
    limits::Limits,
    native::{self, Refused},
};
use crate::{http::Service, inner::RequestInfo};

/// Request parameters by name.
type Parameters = BTreeMap<String, String>;

pub(super) fn routes() -> Router<Service> {
    Router::new().route("/", post(call)).layer(Extension(Arc::new(Limits::default())))
}

async fn call(
    State(service): State<Service>,
    Extension(limits): Extension<Arc<Limits>>,
    request_info: RequestInfo,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let parameters = parse(&body);
    let action = parameters.get("Action").cloned().unwrap_or_default();
    let answered = async {
        admit(&service, &headers, &body)?;
        if !limits.take(&action, service.cloud_state.clock()) {
            let message = "Request limit exceeded.";
            return Err(Refused::new(StatusCode::SERVICE_UNAVAILABLE, "rate_limited", message));
        }
        match action.as_str() {
            "RunInstances" => run(&service, request_info, &parameters).await,
            "DescribeInstances" => describe(&service, request_info, &parameters).await,
            "TerminateInstances" => terminate(&service, request_info, &parameters).await,
            "RebootInstances" => reboot(&service, request_info, &parameters).await,
            "CreateTags" => tag(&service, &parameters),
            "DescribeInstanceTypes" => types(&service, request_info).await,
            // The response is empty, because the fake machines have no network topology.
            "DescribeInstanceTopology" => Ok("<instanceSet/>".to_owned()),
            "DescribeImages" => {
                Ok("<imagesSet><item><rootDeviceName>/dev/sda1</rootDeviceName></item></imagesSet>"
                    .to_owned())
            }
            other => Err(Refused::new(
                StatusCode::BAD_REQUEST,
                "InvalidAction",
                format!("The action {other} is not valid."),
            )),
        }
    };
    match answered.await {
        Ok(inner) => {
            let text = format!(
                "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<{action}Response xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\">\
                 <requestId>fake</requestId>{inner}</{action}Response>"
            );
            ([(header::CONTENT_TYPE, "text/xml;charset=UTF-8")], text).into_response()
        }
        Err(refused) => failed(refused),
    }
}

fn parse(body: &[u8]) -> Parameters {
    let uri = format!("/?{}", String::from_utf8_lossy(body)).parse().unwrap_or_default();
    Query::try_from_uri(&uri).map(|Query(parameters)| parameters).unwrap_or_default()
}

/// Checks the request's signature. The fake cloud's token is the secret key for every access key
/// ID.
fn admit(service: &Service, headers: &HeaderMap, body: &[u8]) -> Result<(), Refused> {
    let is_signed = match &service.token {
        Some(secret) => signed_by(secret, headers, &String::from_utf8_lossy(body)),
        None => headers.contains_key(header::AUTHORIZATION),
    };
    let message = "AWS was not able to validate the provided access credentials";
    is_signed
        .then_some(())
        .ok_or_else(|| Refused::new(StatusCode::UNAUTHORIZED, "unauthorized", message))
}

/// Returns the values of the parameters `NAME.1`, `NAME.2` and so on.
fn numbered<'a>(parameters: &'a Parameters, name: &str) -> Vec<&'a str> {
    let values = (1..).map_while(|number| parameters.get(&format!("{name}.{number}")));
    values.map(String::as_str).collect()
}

async fn run(
    service: &Service,
    request_info: RequestInfo,
    parameters: &Parameters,
) -> Result<String, Refused> {
    if parameters.get("DryRun").is_some_and(|dry| dry == "true") {
        let message = "Request would have succeeded, but DryRun flag is set.";
        return Err(Refused::new(StatusCode::PRECONDITION_FAILED, "DryRunOperation", message));
    }
    let text = |name: &str| parameters.get(name).cloned().unwrap_or_default();
    let user_data = STANDARD.decode(text("UserData")).unwrap_or_default();
    if text("ImageId").is_empty() || text("MaxCount") != "1" {
        let message =
            "The request must contain the parameters ImageId and MaxCount, which is 1 here";
        return Err(Refused::new(StatusCode::BAD_REQUEST, "MissingParameter", message));
    }
    let tags = tags(parameters, "TagSpecification.1.");
    let zone = text("Placement.AvailabilityZone");
    let spec = OrderSpec {
        name: tags.get("Name").cloned().unwrap_or_default(),
        instance_type: text("InstanceType"),
        region: region(&zone),
        zone,
        ssh_keys: Some(text("KeyName")).filter(|key| !key.is_empty()).into_iter().collect(),
        labels: tags,
        user_data: String::from_utf8_lossy(&user_data).into_owned(),
    };
    let token = text("ClientToken");
    let key = if token.is_empty() { uuid::Uuid::new_v4().to_string() } else { token };
    let reservation =
        text("CapacityReservationSpecification.CapacityReservationTarget.CapacityReservationId");
    let machine = native::order(service, request_info, &key, spec, reservation).await?;
    Ok(format!(
        "<reservationId>r-1</reservationId><groupSet/><instancesSet>{}</instancesSet>",
        item(&machine)
    ))
}

fn tags(parameters: &Parameters, prefix: &str) -> BTreeMap<String, String> {
    let tags = (1..).map_while(|number| {
        let part = |name: &str| parameters.get(&format!("{prefix}Tag.{number}.{name}")).cloned();
        Some((part("Key")?, part("Value").unwrap_or_default()))
    });
    tags.collect()
}

/// Handles `CreateTags`. Tags are not written to the audit log, so they are lost on restart.
fn tag(service: &Service, parameters: &Parameters) -> Result<String, Refused> {
    for id in numbered(parameters, "ResourceId") {
        if !service.cloud_state.lock().cloud.add_labels(id, tags(parameters, "")) {
            let message = format!("The instance ID '{id}' does not exist");
            return Err(Refused::new(StatusCode::BAD_REQUEST, "not_found", message));
        }
    }
    Ok("<return>true</return>".to_owned())
}

/// Returns the region of an availability zone by removing the zone's letter suffix.
fn region(zone: &str) -> String {
    zone.trim_end_matches(|letter: char| letter.is_ascii_lowercase()).to_owned()
}

async fn describe(
    service: &Service,
    request_info: RequestInfo,
    parameters: &Parameters,
) -> Result<String, Refused> {
    let ids = numbered(parameters, "InstanceId");
    let (machines, next) = if ids.is_empty() {
        let tag = parameters.get("Filter.1.Name").and_then(|name| name.strip_prefix("tag:"));
        let label = tag.zip(parameters.get("Filter.1.Value.1").map(String::as_str));
        let after = parameters.get("NextToken").map_or("", String::as_str);
        let size = parameters.get("MaxResults").and_then(|size| size.parse().ok()).unwrap_or(1_000);
        native::list(service, request_info, label, after, size).await?
    } else {
        let mut found = Vec::new();
        for id in ids {
            found.push(match native::get(service, request_info.clone(), id).await {
                // EC2 keeps showing a terminated instance for an hour, regardless of how it was
                // terminated.
                Err(refused) if refused.code == "not_found" => {
                    let now_ms = service.cloud_state.clock().wall_ms();
                    service.cloud_state.lock().cloud.ended(id, now_ms).ok_or(refused)?
                }
                answer => answer?,
            });
        }
        (found, String::new())
    };
    let items = machines.iter().fold(String::new(), |mut text, machine| {
        let _ = write!(
            text,
            "<item><reservationId>r-1</reservationId><instancesSet>{}</instancesSet></item>",
            item(machine)
        );
        text
    });
    let next = if next.is_empty() { next } else { format!("<nextToken>{next}</nextToken>") };
    Ok(format!("<reservationSet>{items}</reservationSet>{next}"))
}

async fn terminate(
    service: &Service,
    request_info: RequestInfo,
    parameters: &Parameters,
) -> Result<String, Refused> {
    let mut changed = String::new();
    for id in numbered(parameters, "InstanceId") {
        let ended = native::terminate(service, request_info.clone(), id).await?;
        let state = ended.map_or(MachineState::Terminated, |machine| machine.state);
        let _ = write!(
            changed,
            "<item><instanceId>{id}</instanceId><currentState>{}</currentState></item>",
            state_of(state)
        );
    }
    Ok(format!("<instancesSet>{changed}</instancesSet>"))
}

async fn reboot(
    service: &Service,
    request_info: RequestInfo,
    parameters: &Parameters,
) -> Result<String, Refused> {
    for id in numbered(parameters, "InstanceId") {
        let revived = service.cloud_state.revive(&request_info, id).await.ok().flatten();
        revived.ok_or_else(|| {
            Refused::new(
                StatusCode::BAD_REQUEST,
                "not_found",
                format!("The instance ID '{id}' does not exist"),
            )
        })?;
    }
    Ok("<return>true</return>".to_owned())
}

async fn types(service: &Service, request_info: RequestInfo) -> Result<String, Refused> {
    let types = native::types(service, request_info, ProviderType::Aws).await?;
    let type_items = types
        .iter()
        .filter(|one| one.available)
        .fold(String::new(), |text, one| text + &offer(one));
    Ok(format!("<instanceTypeSet>{type_items}</instanceTypeSet>"))
}

fn offer(one: &InstanceType) -> String {
    format!(
        "<item><instanceType>{}</instanceType><vCpuInfo><defaultVCpus>{}</defaultVCpus></vCpuInfo><memoryInfo><sizeInMiB>{}</sizeInMiB>\
         </memoryInfo><gpuInfo><gpus><item><name>{}</name><manufacturer>NVIDIA</manufacturer><count>{}</count></item></gpus></gpuInfo></item>",
        escape(&one.name),
        one.vcpus,
        one.memory_gb * 1_024,
        escape(&one.gpu_type),
        one.gpu_count
    )
}

fn state_of(state: MachineState) -> &'static str {
    match state {
        MachineState::Provisioning => "<code>0</code><name>pending</name>",
        MachineState::Running => "<code>16</code><name>running</name>",
        MachineState::Terminating => "<code>32</code><name>shutting-down</name>",
        MachineState::Terminated => "<code>48</code><name>terminated</name>",
    }
}

fn item(machine: &Machine) -> String {
    let mut tags = String::new();
    for (key, value) in &machine.labels {
        let _ =
            write!(tags, "<item><key>{}</key><value>{}</value></item>", escape(key), escape(value));
    }
    let zone = if machine.zone.is_empty() { "us-east-1a" } else { &machine.zone };
    let ip = machine.ip.as_deref().unwrap_or_default();
    let token = machine.labels.get(labels::INSTANCE).unwrap_or(&machine.idempotency_key);
    format!(
        "<item><instanceId>{}</instanceId><instanceState>{}</instanceState><instanceType>{}</instanceType><launchTime>{}</launchTime>\
         <placement><availabilityZone>{}</availabilityZone></placement><privateIpAddress>{ip}</privateIpAddress>\
         <clientToken>{}</clientToken><tagSet>{tags}</tagSet></item>",
        machine.id,
        state_of(machine.state),
        escape(&machine.instance_type),
        native::created_at(machine),
        escape(zone),
        escape(token)
    )
}

fn escape(text: &str) -> String {
    quick_xml::escape::escape(text).into_owned()
}

fn failed(refused: Refused) -> Response {
    let (status, code) = match refused.code.as_str() {
        "insufficient_capacity" => (500, "InsufficientInstanceCapacity"),
        "quota_exceeded" => (400, "VcpuLimitExceeded"),
        "invalid_request" => (400, "InvalidParameterValue"),
        "idempotency_mismatch" => (400, "IdempotentParameterMismatch"),
        "not_found" => (400, "InvalidInstanceID.NotFound"),
        "unauthorized" => (401, "AuthFailure"),
        "rate_limited" => (503, "RequestLimitExceeded"),
        "internal" => (500, "InternalError"),
        own => (refused.status.as_u16(), own),
    };
    let body = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Response><Errors><Error><Code>{code}</Code><Message>{}</Message></Error></Errors>\
         <RequestID>fake</RequestID></Response>",
        escape(&refused.message)
    );
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    Refused { status, ..refused }.answer(body, "text/xml;charset=UTF-8")
}
