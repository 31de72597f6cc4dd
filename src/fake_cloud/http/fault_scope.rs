use std::net::SocketAddr;

use axum::{
    extract::FromRequestParts,
    http::{HeaderMap, header, request::Parts},
    response::{IntoResponse, Response},
};
use navarch_provider::fake::CloudFault;

use super::{
    reply::{self, DropConnection},
    service::Service,
};
use crate::{
    faults::{FaultKind, InjectedFault, Operation},
    inner::RequestInfo,
};

/// The remote address of a connection, attached to each of its requests.
#[derive(Clone, Copy, Debug)]
pub(super) struct Peer(pub(super) SocketAddr);

impl<S: Sync> FromRequestParts<S> for RequestInfo {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, !> {
        let agent = text(&parts.headers, header::USER_AGENT.as_str()).unwrap_or_default();
        let peer = parts.extensions.get::<Peer>();
        let peer = peer.map(|peer| peer.0.to_string()).unwrap_or_default();
        Ok(Self {
            method: parts.method.to_string(),
            session: session(&parts.headers, &agent),
            key: text(&parts.headers, "idempotency-key"),
            instance_id: None,
            caller: format!("{agent} {peer}").trim().to_owned(),
        })
    }
}

/// Returns the request's leader session, from the `navarch-session` header or, for emulated clouds,
/// from the user agent.
fn session(headers: &HeaderMap, agent: &str) -> Option<u64> {
    let header = text(headers, "navarch-session");
    let session_id =
        header.as_deref().or_else(|| agent.split_once(" session/").map(|(_, rest)| rest));
    session_id?.parse().ok()
}

fn text(headers: &HeaderMap, name: &str) -> Option<String> {
    let value = headers.get(name)?.to_str().ok()?;
    Some(value.to_owned())
}

/// Wraps one provider protocol request with the faults that are injected before and after it
/// executes.
pub(super) struct FaultScope {
    pub(super) service: Service,
    pub(super) request_info: RequestInfo,
    pub(super) hit: InjectedFault,
}

impl FaultScope {
    /// Selects the faults to inject into the request and applies any added latency. Returns `Err`
    /// with the response if a fault prevents execution.
    pub(super) async fn begin(
        service: Service,
        request_info: RequestInfo,
        operation: Operation,
    ) -> Result<Self, Response> {
        let hit = service.cloud_state.next_fault(operation);
        if !hit.slow.is_zero() {
            service.cloud_state.clock().sleep(hit.slow).await;
        }
        let scope = Self { service, request_info, hit };
        match scope.fault_before() {
            Some(response) => Err(scope.without_effect(response).await),
            None => Ok(scope),
        }
    }

    fn fault_before(&self) -> Option<Response> {
        if self.service.cloud_state.has_fault(CloudFault::Refuses) {
            return Some(reply::expired_key());
        }
        let (kind, delay) = self.hit.fault?;
        match kind {
            FaultKind::RateLimited => Some(reply::rate_limited(delay)),
            FaultKind::ErrorBefore => Some(reply::internal("fault: error_before")),
            FaultKind::NoCapacity => {
                let key = self.request_info.key.as_deref().unwrap_or_default();
                let is_new = !self.service.cloud_state.has_launch_for(key);
                is_new.then(|| reply::no_capacity("fault: no_capacity"))
            }
            FaultKind::Spurious404 => {
                let id = self.request_info.instance_id.as_deref()?;
                let shown = self.service.cloud_state.shows(id);
                shown.then(|| reply::no_such_machine(id))
            }
            FaultKind::SuccessThenTimeout
            | FaultKind::DelayedCommit
            | FaultKind::ErrorAfter
            | FaultKind::StaleList
            | FaultKind::Slow => None,
        }
    }

    /// Records a request that had no effect and returns its response.
    pub(super) async fn without_effect(&self, response: Response) -> Response {
        match self.service.cloud_state.note(&self.request_info).await {
            Ok(()) => response,
            Err(closed) => closed.into_response(),
        }
    }

    /// Returns the response of an executed request, unless an injected fault replaces it.
    pub(super) async fn end(self, response: Response) -> Response {
        if self.hit.of(FaultKind::ErrorAfter).is_some() {
            return reply::internal("fault: error_after");
        }
        if let Some(delay) = self.hit.of(FaultKind::SuccessThenTimeout) {
            self.service.cloud_state.clock().sleep(delay).await;
            let mut response = reply::internal("fault: success_then_timeout");
            response.extensions_mut().insert(DropConnection);
            return response;
        }
        response
    }
}
