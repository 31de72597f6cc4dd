use axum::{
    body::{Body, Bytes, to_bytes},
    extract::{Path, Query, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use navarch_provider::{
    InstanceType, Machine, OrderSpec,
    catalogue::{ProviderType, provider_type},
};
use secrecy::ExposeSecret as _;
use serde::{Deserialize, de::DeserializeOwned};
use subtle::ConstantTimeEq as _;

use crate::{
    http::{DropConnection, Service, instances},
    inner::RequestInfo,
};

/// Maximum size of an internal response body, in bytes.
const ANSWER_LIMIT: usize = 64 << 20;

/// An HTTP provider protocol error, to be translated to the emulated cloud's format.
pub(super) struct Refused {
    pub(super) status: StatusCode,
    pub(super) code: String,
    pub(super) message: String,
    pub(super) retry_after: Option<String>,
    /// Whether an injected fault requires closing the connection instead of responding.
    pub(super) drops: bool,
}

impl Refused {
    pub(super) fn new(status: StatusCode, code: &str, message: impl Into<String>) -> Self {
        let (code, message) = (code.to_owned(), message.into());
        Self { status, code, message, retry_after: None, drops: false }
    }

    /// Builds the error response from a body in the emulated cloud's format.
    pub(super) fn answer(self, body: String, kind: &'static str) -> Response {
        let mut response = (self.status, [(header::CONTENT_TYPE, kind)], body).into_response();
        if let Some(wait) = self.retry_after.and_then(|wait| wait.parse().ok()) {
            response.headers_mut().insert(header::RETRY_AFTER, wait);
        }
        if self.drops {
            response.extensions_mut().insert(DropConnection);
        }
        response
    }
}

#[derive(Deserialize)]
struct ErrorBody {
    error: ErrorDetail,
}

#[derive(Deserialize)]
struct ErrorDetail {
    code: String,
    message: String,
}

#[derive(Deserialize)]
struct Page {
    instances: Vec<serde_json::Value>,
    next_page_token: String,
}

/// Launches a machine with the idempotency key `key`, or returns the machine that already has that
/// key.
pub(super) async fn order(
    service: &Service,
    mut request_info: RequestInfo,
    key: &str,
    spec: OrderSpec,
    reservation: String,
) -> Result<Machine, Refused> {
    request_info.key = Some(key.to_owned());
    let terms = navarch_provider::OrderTerms { spec, reservation, ..Default::default() };
    let body = Ok(terms.request_body());
    read(instances::order(State(service.clone()), request_info, body).await).await
}

pub(super) async fn get(
    service: &Service,
    request_info: RequestInfo,
    id: &str,
) -> Result<Machine, Refused> {
    read(instances::get(State(service.clone()), request_info, Path(id.to_owned())).await).await
}

/// Terminates a machine and returns its new state.
pub(super) async fn terminate(
    service: &Service,
    request_info: RequestInfo,
    id: &str,
) -> Result<Option<Machine>, Refused> {
    let response =
        instances::terminate(State(service.clone()), request_info, Path(id.to_owned())).await;
    if response.status() == StatusCode::NO_CONTENT {
        return Ok(None);
    }
    read(response).await.map(Some)
}

/// Returns one page of the machines with the given label, and the token for the next page.
pub(super) async fn list(
    service: &Service,
    request_info: RequestInfo,
    label: Option<(&str, &str)>,
    after: &str,
    size: usize,
) -> Result<(Vec<Machine>, String), Refused> {
    let label = label.map(|(name, value)| ("label".to_owned(), format!("{name}={value}")));
    let page =
        [("page_token".to_owned(), after.to_owned()), ("page_size".to_owned(), size.to_string())];
    let query = label.into_iter().chain(page).collect();
    let page: Page =
        read(instances::list(State(service.clone()), request_info, Ok(Query(query))).await).await?;
    // A machine in an unrecognized state is skipped because the emulated APIs cannot represent it.
    let machines = page.instances.into_iter().filter_map(|one| serde_json::from_value(one).ok());
    Ok((machines.collect(), page.next_page_token))
}

/// Returns all machines with the given label.
pub(super) async fn list_all(
    service: &Service,
    request_info: &RequestInfo,
    label: Option<(&str, &str)>,
) -> Result<Vec<Machine>, Refused> {
    let (mut machines, mut after) = (Vec::new(), String::new());
    loop {
        let (page, next) = list(service, request_info.clone(), label, &after, 1_000).await?;
        machines.extend(page);
        if next.is_empty() {
            return Ok(machines);
        }
        after = next;
    }
}

/// Returns the instance types, using the emulated cloud's type names.
pub(super) async fn types(
    service: &Service,
    request_info: RequestInfo,
    kind: ProviderType,
) -> Result<Vec<InstanceType>, Refused> {
    let types: Vec<InstanceType> =
        read(instances::types(State(service.clone()), request_info).await).await?;
    let named = types.into_iter().filter_map(|one| {
        let name = provider_type(kind, &one.name).ok()?.to_owned();
        Some(InstanceType { name, ..one })
    });
    Ok(named.collect())
}

async fn read<T: DeserializeOwned>(response: Response<Body>) -> Result<T, Refused> {
    let (parts, body) = response.into_parts();
    let body: Bytes = to_bytes(body, ANSWER_LIMIT).await.unwrap_or_default();
    let internal =
        |message: String| Refused::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", message);
    if parts.status.is_success() {
        return serde_json::from_slice(&body).map_err(|error| internal(error.to_string()));
    }
    let refused = match serde_json::from_slice(&body) {
        Ok(ErrorBody { error }) => Refused::new(parts.status, &error.code, error.message),
        Err(error) => internal(error.to_string()),
    };
    let wait = parts.headers.get(header::RETRY_AFTER).and_then(|wait| wait.to_str().ok());
    Err(Refused {
        retry_after: wait.map(ToOwned::to_owned),
        drops: parts.extensions.get::<DropConnection>().is_some(),
        ..refused
    })
}

/// Returns whether the request has the cloud's bearer token, or `true` if no token is configured.
pub(super) fn is_admitted(service: &Service, headers: &HeaderMap) -> bool {
    let Some(token) = &service.token else { return true };
    let given = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let given = given.and_then(|value| value.strip_prefix("Bearer ")).unwrap_or_default();
    given.as_bytes().ct_eq(token.expose_secret().as_bytes()).into()
}

/// Formats a machine's creation time as RFC 3339.
pub(super) fn created_at(machine: &Machine) -> String {
    let at = machine.created_at_ms.unwrap_or_default();
    navarch_provider::timestamp::format_ms(at)
}
