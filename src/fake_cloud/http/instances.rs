use std::time::Duration;

use axum::{
    Json,
    body::Bytes,
    extract::{
        Path, Query, State,
        rejection::{BytesRejection, QueryRejection},
    },
    http::StatusCode,
    response::{IntoResponse, Response},
};
use navarch_provider::{
    Machine, MachineState,
    fake::{Filter, Terminated},
};
use serde_json::{Value, json};

use super::{fault_scope::FaultScope, reply, service::Service};
use crate::{
    cloud_state::CloudState,
    faults::{FaultKind, Operation, STALE_LIMIT},
    inner::RequestInfo,
};

/// Default and maximum number of machines per page.
const PAGE_DEFAULT: usize = 100;
const PAGE_LIMIT: usize = 1_000;

/// Handles `POST /v1/instances`.
pub(crate) async fn order(
    State(service): State<Service>,
    request_info: RequestInfo,
    body: Result<Bytes, BytesRejection>,
) -> Response {
    let scope = match FaultScope::begin(service, request_info, Operation::Order).await {
        Ok(scope) => scope,
        Err(response) => return response,
    };
    let body = match body {
        Ok(body) => body,
        Err(rejection) => {
            let response = reply::invalid(format!("cannot read the request body: {rejection}"));
            return scope.without_effect(response).await;
        }
    };
    let cloud_state = scope.service.cloud_state.clone();
    if let Some(delay) = scope.hit.of(FaultKind::DelayedCommit) {
        match cloud_state.launch_later(&scope.request_info, &body, delay).await {
            Ok(true) => return reply::internal("fault: delayed_commit"),
            Ok(false) => {}
            Err(closed) => return closed.into_response(),
        }
    }
    let response = match cloud_state.order(&scope.request_info, &body).await {
        Ok(Ok(ordered)) => {
            let status = if ordered.created { StatusCode::CREATED } else { StatusCode::OK };
            (status, Json(ordered.machine)).into_response()
        }
        Ok(Err(refusal)) => reply::refused(&refusal),
        Err(closed) => return closed.into_response(),
    };
    scope.end(response).await
}

/// Handles `GET /v1/instances`.
pub(crate) async fn list(
    State(service): State<Service>,
    request_info: RequestInfo,
    query: Result<Query<Vec<(String, String)>>, QueryRejection>,
) -> Response {
    let scope = match FaultScope::begin(service, request_info, Operation::List).await {
        Ok(scope) => scope,
        Err(response) => return response,
    };
    let query = query.map_err(|rejection| rejection.to_string());
    let filter = match query.and_then(|Query(query)| filter(query)) {
        Ok(filter) => filter,
        Err(message) => return scope.without_effect(reply::invalid(message)).await,
    };
    let ago = scope.hit.of(FaultKind::StaleList).unwrap_or(Duration::ZERO);
    let ago = ago.min(STALE_LIMIT);
    let cloud_state = &scope.service.cloud_state;
    let response = match cloud_state.list(&scope.request_info, &filter, ago).await {
        Ok(page) => Json(json!({
            "instances": listing_entries(cloud_state, page.machines),
            "next_page_token": page.next.unwrap_or_default(),
        }))
        .into_response(),
        Err(closed) => return closed.into_response(),
    };
    scope.end(response).await
}

/// Serializes machines for a listing. While the `OddListing` fault is injected, some machines get a
/// state that the provider protocol does not define.
fn listing_entries(cloud_state: &CloudState, machines: Vec<Machine>) -> Vec<Value> {
    let cloud = &cloud_state.lock().cloud;
    let show = |machine: Machine| {
        let mut shown = json!(machine);
        if cloud.lists_oddly(&machine.id) {
            shown["state"] = json!("hibernating");
        }
        shown
    };
    machines.into_iter().map(show).collect()
}

fn filter(query: Vec<(String, String)>) -> Result<Filter, String> {
    let mut filter = Filter { limit: PAGE_DEFAULT, ..Filter::default() };
    for (name, value) in query {
        match name.as_str() {
            "label" => {
                let Some((label, wanted)) = value.split_once('=') else {
                    return Err(format!("invalid label filter {value:?}; write it as name=value"));
                };
                filter.labels.push((label.to_owned(), wanted.to_owned()));
            }
            // An empty `page_size` selects the default.
            "page_size" if value.is_empty() => {}
            "page_size" => match value.parse() {
                Ok(0) | Err(_) => {
                    return Err(format!("page_size is {value:?}; it must be at least 1"));
                }
                Ok(size) => filter.limit = PAGE_LIMIT.min(size),
            },
            "page_token" => filter.after = Some(value).filter(|token| !token.is_empty()),
            other => return Err(format!("there is no query parameter {other:?}")),
        }
    }
    Ok(filter)
}

/// Handles `GET /v1/instances/{id}`.
pub(crate) async fn get(
    State(service): State<Service>,
    mut request_info: RequestInfo,
    Path(id): Path<String>,
) -> Response {
    request_info.instance_id = Some(id.clone());
    let scope = match FaultScope::begin(service, request_info, Operation::Get).await {
        Ok(scope) => scope,
        Err(response) => return response,
    };
    let response = match scope.service.cloud_state.get(&scope.request_info, &id).await {
        Ok(Some(machine)) => Json(machine).into_response(),
        Ok(None) => reply::no_such_machine(&id),
        Err(closed) => return closed.into_response(),
    };
    scope.end(response).await
}

/// Handles `DELETE /v1/instances/{id}`.
pub(crate) async fn terminate(
    State(service): State<Service>,
    mut request_info: RequestInfo,
    Path(id): Path<String>,
) -> Response {
    request_info.instance_id = Some(id.clone());
    let scope = match FaultScope::begin(service, request_info, Operation::Terminate).await {
        Ok(scope) => scope,
        Err(response) => return response,
    };
    let response = match scope.service.cloud_state.terminate(&scope.request_info, &id).await {
        Ok(Terminated::Before(machine)) if machine.state == MachineState::Terminated => {
            StatusCode::NO_CONTENT.into_response()
        }
        Ok(Terminated::Now(machine) | Terminated::Before(machine)) => {
            (StatusCode::ACCEPTED, Json(machine)).into_response()
        }
        Ok(Terminated::Unknown) => reply::no_such_machine(&id),
        Err(closed) => return closed.into_response(),
    };
    scope.end(response).await
}

/// Handles `GET /v1/instance-types`.
pub(crate) async fn types(State(service): State<Service>, request_info: RequestInfo) -> Response {
    let scope = match FaultScope::begin(service, request_info, Operation::Types).await {
        Ok(scope) => scope,
        Err(response) => return response,
    };
    let response = match scope.service.cloud_state.types(&scope.request_info).await {
        Ok(types) => Json(types).into_response(),
        Err(closed) => return closed.into_response(),
    };
    scope.end(response).await
}
