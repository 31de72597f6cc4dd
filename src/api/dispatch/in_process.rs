//! Calls of API methods that start in this process, for a caller that is already authorized.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use futures::future::BoxFuture;
use http::Request;
use navarch_proto::{
    api::{ApplyFleetRequest, ApplyFleetResponse},
    frame,
};
use prost::Message;
use tonic::{Code, Status};
use tower::ServiceExt as _;

use super::dispatcher::Dispatcher;
use crate::{
    auth::principal::Principal,
    call::{Api, CallContext, Consistency},
};

/// How long a change of the configuration may take, on the fleet's clock.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);

impl Dispatcher {
    /// Changes the fleet's configuration with the rights of the local admin of `replica`. The future
    /// is boxed, so that its code is compiled once instead of in every calling crate.
    pub fn apply_as_local_admin<'a>(
        &'a self,
        api: &'a Api,
        replica: &'a str,
        request: ApplyFleetRequest,
    ) -> BoxFuture<'a, Result<ApplyFleetResponse, Status>> {
        Box::pin(async move {
            let deadline = api.clock().now() + APPLY_TIMEOUT;
            // A new group applies its file only if it has no configuration, so the file goes first.
            let mut views = api.store.views();
            let configured =
                async { views.wait_for(|view| view.fleet.spec().is_some()).await.is_ok() };
            if !api.clock().timeout_at(deadline, configured).await.unwrap_or(false) {
                return Err(Status::unavailable(
                    "the group has no configuration yet; this replica's log says why",
                ));
            }
            let context = CallContext {
                principal: Principal::local(replica),
                origin: None,
                request_id: api.new_id().into(),
                deadline,
                consistency: Consistency::Linearizable,
                may_be_retry: false,
                knows_one_replica: false,
                address_count: 0,
                forwarded_by: None,
            };
            let path = "/navarch.OperatorService/ApplyFleet";
            self.call_in_process(context, path, &request).await
        })
    }

    /// Calls the unary method at `path`, on the leader if the method needs that.
    pub(crate) async fn call_in_process<R: Message + Default>(
        &self,
        context: CallContext,
        path: &str,
        message: &impl Message,
    ) -> Result<R, Status> {
        let body = frame::encode(message)
            .map_err(|_| Status::invalid_argument("the request is too large"))?;
        let mut request = Request::post(path)
            .body(Body::from(body))
            .map_err(|error| Status::internal(error.to_string()))?;
        request.extensions_mut().insert(context);
        let Ok(response) = self.clone().oneshot(request).await;
        if let Some(status) = Status::from_header_map(response.headers())
            && status.code() != Code::Ok
        {
            return Err(status);
        }
        let body = to_bytes(Body::new(response.into_body()), frame::MAX_MESSAGE).await;
        let body = body.map_err(|error| Status::unavailable(error.to_string()))?;
        frame::decode(body).map_err(|problem| Status::internal(problem.to_string()))
    }
}
