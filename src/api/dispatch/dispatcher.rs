//! Dispatches authenticated calls to a local handler, or to the leader through `forward_to_leader`.

use std::{
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{
    FutureExt as _, TryFutureExt as _,
    future::{BoxFuture, ready},
};
use http::{HeaderMap, Request, Response, Uri, request::Parts};
use navarch_host::{ClientKind, Spawner};
use tokio::sync::oneshot;
use tonic::{Code, Status, body::Body, service::Routes};
use tower::{Service, ServiceExt as _};

use super::{
    eligibility::require_eligible,
    forward_to_leader::forward_to_leader,
    frame::{self, APPLIED_INDEX},
    grpc_timeout::parse_timeout,
    handler::{Handler, Unary, UnaryResponse},
    hint::LeaderHint,
    overload::admit,
    routes::{self, Route, RouteTarget},
};
use crate::{
    call::{Api, Call, CallContext, Consistency},
    errors::{fit_into_header, take_effect},
};

/// The response header that carries the leader's API address.
const LEADER: &str = "navarch-leader";
/// How long a call that can also run on a follower, such as a status call, waits for the leader
/// before it is served locally.
const LEADER_IF_ANY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a follower that forwarded a node registration waits to apply that registration before
/// it responds. A follower lags the leader by at most one heartbeat.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
/// The upper limit on the timeout that a caller can request.
const LONGEST_TIMEOUT: Duration = Duration::from_secs(300);

type Pending<T> = BoxFuture<'static, Result<T, Status>>;

/// The service that handles all Navarch methods and passes other requests to fallback routes. Cheap
/// to clone.
#[derive(Clone)]
pub struct Dispatcher(Arc<Inner>);

pub(crate) struct Inner {
    pub(crate) api: Arc<Api>,
    pub(crate) hint: LeaderHint,
    /// Fallback routes for requests that are not Navarch methods.
    others: Routes,
    /// Runs slow calls off the connection's thread.
    spawner: Arc<dyn Spawner>,
}

/// A unary call whose request has been read in full.
#[derive(Clone)]
pub(crate) struct UnaryCall {
    /// Identifies the method when the call is forwarded to another replica.
    pub(crate) uri: Uri,
    pub(crate) route: Route,
    handler: Unary,
    pub(crate) frame: Bytes,
    pub(crate) context: CallContext,
}

impl Dispatcher {
    /// Creates a dispatcher that falls back to `others` for unknown paths. Potentially slow calls
    /// run on `spawner`.
    pub fn new(api: Arc<Api>, others: Routes, spawner: &Arc<dyn Spawner>) -> Self {
        let spawner = Arc::clone(spawner);
        Self(Arc::new(Inner { api, hint: LeaderHint::default(), others, spawner }))
    }

    /// Runs potentially slow `work` off the connection's thread.
    pub(crate) async fn run_offloaded<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        self.0.run_offloaded(async move { work() }).await
    }

    /// Converts the dispatcher to a set of routes.
    pub fn into_routes(self) -> Routes {
        Routes::from(axum::Router::new().fallback_service(self))
    }
}

impl Inner {
    /// Reads the request of a Navarch method, and returns a separate future for its response. That
    /// future is much smaller than this function's, which saves memory because every agent keeps a
    /// long poll open for minutes.
    async fn start(
        self: Arc<Self>,
        route: Route,
        uri: Uri,
        body: Body,
        context: CallContext,
        is_from_agent: bool,
    ) -> Result<Pending<Response<Body>>, Status> {
        let frame = frame::read_request(body).await?;
        let (api, started) = (Arc::clone(&self.api), self.api.clock().now());
        // Copy the method name, because holding the URI would keep the connection's header buffer
        // in memory.
        let method = routes::method_name(uri.path()).map(str::to_owned);
        let record = move |answer: &Result<Response<Body>, Status>| {
            let code = answer.as_ref().map_or_else(Status::code, |_| Code::Ok);
            api.metrics.calls.ended(method.as_deref(), code, api.clock().now().since(started));
        };
        Ok(match route.handler {
            Handler::Streaming(handler) => {
                let stream = async move {
                    route.check_scope(&context.principal, &self.api.store, &frame)?;
                    handler(Call { api: Arc::clone(&self.api), context }, frame).await
                };
                stream.map_ok(frame::stream_response).inspect(record).boxed()
            }
            Handler::Unary(handler) => {
                let call = UnaryCall { uri, route, handler, frame, context };
                self.answer(call, is_from_agent).map_ok(frame::response).inspect(record).boxed()
            }
        })
    }

    fn answer(self: Arc<Self>, call: UnaryCall, is_from_agent: bool) -> Pending<UnaryResponse> {
        match call.route.target {
            RouteTarget::Leader if is_from_agent && call.route.registers() => {
                async move { self.register(call).await }.boxed()
            }
            RouteTarget::Leader => async move { forward_to_leader(&self, call).await }.boxed(),
            RouteTarget::LeaderIfAny if self.should_try_leader(&call.context) => {
                async move { self.forward_or_handle(call).await }.boxed()
            }
            RouteTarget::LeaderIfAny | RouteTarget::Here => self.handle(call),
        }
    }

    fn with_deadline(
        &self,
        context: CallContext,
        headers: &HeaderMap,
    ) -> Result<CallContext, Status> {
        let Some(timeout) = headers.get("grpc-timeout") else {
            return Ok(context);
        };
        let timeout = parse_timeout(timeout)?.min(LONGEST_TIMEOUT);
        Ok(CallContext { deadline: self.api.clock().now() + timeout, ..context })
    }

    async fn register(&self, call: UnaryCall) -> Result<UnaryResponse, Status> {
        let place = admit(&self.api, &call.context).await?;
        let handled = forward_to_leader(self, call).await?;
        // Wait for this replica to apply the registration, because the node's next call may arrive
        // here with its new secret.
        self.catch_up(handled.index).await;
        if let Some(place) = place {
            place.succeeded();
        }
        Ok(handled)
    }

    /// Waits briefly for this replica to apply the entry at `index`.
    async fn catch_up(&self, index: u64) {
        let mut views = self.api.store.views();
        let applied = views.wait_for(|view| view.index >= index);
        let _ = self.api.clock().timeout(CATCH_UP_TIMEOUT, applied).await;
    }

    fn should_try_leader(&self, context: &CallContext) -> bool {
        let led = self.api.replica().leadership().borrow().leader.is_some();
        led && context.consistency == Consistency::Linearizable
    }

    /// Tries the leader briefly, then serves the call locally, because status calls must work
    /// without a quorum.
    async fn forward_or_handle(&self, call: UnaryCall) -> Result<UnaryResponse, Status> {
        let mut forwarded = call.clone();
        let soon = self.api.clock().now() + LEADER_IF_ANY_TIMEOUT;
        forwarded.context.deadline = call.context.deadline.min(soon);
        match forward_to_leader(self, forwarded).await {
            Err(status) if !matches!(status.code(), Code::ResourceExhausted | Code::NotFound) => {
                self.handle(call).await
            }
            answered => answered,
        }
    }

    /// Runs the handler on this replica. A handler that scans the fleet runs off the connection's
    /// thread, which other connections share.
    pub(crate) fn handle(&self, call: UnaryCall) -> Pending<UnaryResponse> {
        let UnaryCall { route, handler, frame, context, .. } = call;
        if let Err(status) = route.check_scope(&context.principal, &self.api.store, &frame) {
            return ready(Err(status)).boxed();
        }
        let handled = handler(Call { api: Arc::clone(&self.api), context }, frame);
        if route.scans { self.run_offloaded(handled).map(Result::flatten).boxed() } else { handled }
    }

    /// Runs potentially slow `work` off the connection's thread.
    fn run_offloaded<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Pending<T> {
        let (answer, answered) = oneshot::channel();
        self.spawner.spawn_request("long-call", async move {
            // Sending the result fails only if the caller has disconnected.
            let _ = answer.send(work.await);
        });
        answered.map_err(|_| Status::unavailable("this replica is stopping")).boxed()
    }

    fn finish(&self, outcome: Result<Response<Body>, Status>) -> Response<Body> {
        let mut response = outcome.unwrap_or_else(|mut status| {
            // The metadata that records whether the call took effect is only for forwarding, and
            // must not reach the client.
            take_effect(&mut status);
            fit_into_header(status).into_http()
        });
        let headers = response.headers_mut();
        if !headers.contains_key(APPLIED_INDEX) {
            headers.insert(APPLIED_INDEX, self.api.store.view().index.into());
        }
        if let Some(leader) = self.hint.get(self.api.replica()) {
            headers.insert(LEADER, leader);
        }
        if let Some(restored) = self.api.dispatch.restored.get() {
            headers.insert(navarch_proto::lineage::HEADER, restored.clone());
        }
        response
    }
}

impl Service<Request<axum::body::Body>> for Dispatcher {
    type Response = Response<Body>;
    type Error = !;
    type Future = BoxFuture<'static, Result<Response<Body>, !>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<axum::body::Body>) -> Self::Future {
        let inner = Arc::clone(&self.0);
        let context = request.extensions().get::<CallContext>().cloned();
        let (Some(context), Some(route)) = (context, routes::find(request.uri().path())) else {
            let response = inner.others.clone().oneshot(request.map(Body::new));
            return response.map_ok(move |response| inner.finish(Ok(response))).boxed();
        };
        let (Parts { uri, headers, .. }, body) = request.into_parts();
        let eligible = require_eligible(&inner.api, &route, &context, &headers);
        match eligible.and_then(|()| inner.with_deadline(context, &headers)) {
            Ok(context) => {
                // Without authentication, every caller has an operator's role.
                let is_from_agent = context.principal.role().is_none()
                    || headers.contains_key(ClientKind::NEW_AGENT_HEADER);
                let started = Arc::clone(&inner)
                    .start(route, uri, Body::new(body), context, is_from_agent)
                    .boxed();
                started.try_flatten().map(move |outcome| Ok(inner.finish(outcome))).boxed()
            }
            Err(status) => ready(Ok(inner.finish(Err(status)))).boxed(),
        }
    }
}
