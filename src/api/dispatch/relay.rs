use std::{
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use navarch_cluster::{RelayHandler, ReplicaId};
use navarch_proto::{
    frame,
    peer::{Effect, RelayedAnswer, RelayedCall},
};
use navarch_store::LeadershipState;
use prost::Message as _;
use tonic::{Code, Status};

use super::{
    deliveries,
    handler::{Handler, UnaryResponse},
    routes::{self, RouteTarget},
};
use crate::{
    auth::{denied_calls, principal::Principal},
    call::{Api, Call, CallContext, Consistency},
    errors::take_effect,
    group::administration,
};

/// The leader's side of forwarded calls. They arrive on the peer port, already authenticated by the
/// forwarding replica, and run the same handlers as direct calls.
#[derive(Default)]
pub struct RelayedCalls {
    /// The API is set after construction, because it depends on the replica, which owns this
    /// handler. A strong reference would keep the data directory locked after the replica has stopped.
    ready: OnceLock<Weak<Api>>,
}

impl RelayedCalls {
    /// Starts accepting calls that followers forward. Until then, calls are rejected as having had
    /// no effect.
    pub fn connect(&self, api: &Arc<Api>) {
        // A second call to `connect` is ignored. The server calls it only once, at startup.
        let _ = self.ready.set(Arc::downgrade(api));
    }

    async fn handle(&self, from: ReplicaId, call: RelayedCall, timeout: Duration) -> RelayedAnswer {
        let Some(api) = &self.ready.get().and_then(Weak::upgrade) else {
            return no_effect("this replica is starting");
        };
        if call.path == deliveries::PATH {
            return mark_delivered(api, call.frame, timeout).await;
        }
        if call.path == administration::PATH {
            return record_administration(api, call, timeout).await;
        }
        if call.path == denied_calls::PATH {
            return record_refusals(api, call, timeout).await;
        }
        let route = routes::find(&call.path).filter(|route| route.target != RouteTarget::Here);
        let Some((route, Handler::Unary(handler))) = route.map(|route| (route, route.handler))
        else {
            return not_relayed(&call);
        };
        let deadline = api.clock().now() + timeout;
        // A newly elected leader may not have applied the latest tokens yet, so wait before
        // authorizing.
        if !leads(api, timeout).await {
            return no_effect("this replica is not the leader");
        }
        // The forwarding replica may not know this yet.
        if let Some(reason) = api.store.superseded() {
            return no_effect(&reason);
        }
        let checked = principal(api, &call).and_then(|principal| {
            if !route.admits(&principal) {
                return Err(Status::permission_denied(format!(
                    "{} is no longer authorized to call {}",
                    principal.name(),
                    call.path
                )));
            }
            route.check_scope(&principal, &api.store, &call.frame)?;
            Ok(principal)
        });
        let context = match checked {
            Ok(principal) => CallContext {
                deadline,
                forwarded_by: Some(from),
                ..context(api, principal, &call, timeout)
            },
            Err(status) => return failed(status),
        };
        match handler(Call { api: Arc::clone(api), context }, call.frame).await {
            Ok(UnaryResponse { frame, index }) => {
                RelayedAnswer { frame, applied_index: index, ..RelayedAnswer::default() }
            }
            Err(status) => failed(status),
        }
    }
}

#[async_trait]
impl RelayHandler for RelayedCalls {
    async fn relayed(&self, from: ReplicaId, body: Bytes, timeout: Duration) -> Bytes {
        let answer = match RelayedCall::decode(body) {
            Ok(call) => self.handle(from, call, timeout).await,
            Err(error) => {
                failed(Status::internal(format!("cannot decode a forwarded call: {error}")))
            }
        };
        Bytes::from(answer.encode_to_vec())
    }
}

/// Records a command delivery that another replica reported.
async fn mark_delivered(api: &Api, frame: Bytes, timeout: Duration) -> RelayedAnswer {
    let mark = match frame::decode(frame) {
        Ok(mark) => mark,
        Err(problem) => {
            return failed(Status::internal(format!(
                "cannot decode a forwarded command delivery record: {problem}"
            )));
        }
    };
    match deliveries::propose(&api.store, mark, timeout).await {
        Ok(()) => RelayedAnswer::default(),
        Err(status) => failed(status),
    }
}

/// Records authentication failures that another replica reported.
async fn record_refusals(api: &Api, call: RelayedCall, timeout: Duration) -> RelayedAnswer {
    let record = match frame::decode(call.frame) {
        Ok(record) => record,
        Err(problem) => {
            return failed(Status::internal(format!(
                "cannot decode an authentication failure report: {problem}"
            )));
        }
    };
    match administration::propose_for_replica(&api.store, record, timeout).await {
        Ok(()) => RelayedAnswer::default(),
        Err(problem) => no_effect(&problem),
    }
}

/// Records an administrative action that was performed on another replica.
async fn record_administration(
    api: &Arc<Api>,
    call: RelayedCall,
    timeout: Duration,
) -> RelayedAnswer {
    let record = match frame::decode(call.frame.clone()) {
        Ok(record) => record,
        Err(problem) => {
            return failed(Status::internal(format!(
                "cannot decode a forwarded record of an administrative action: {problem}"
            )));
        }
    };
    let recorded = async {
        let context = context(api, principal(api, &call)?, &call, timeout);
        administration::propose(&Call { api: Arc::clone(api), context }, record).await
    };
    recorded.await.map_or_else(failed, |()| RelayedAnswer::default())
}

/// Returns the principal that the forwarding replica authenticated. Fails if its token is no longer
/// valid.
fn principal(api: &Api, call: &RelayedCall) -> Result<Principal, Status> {
    let fleet = || (api.store.view().fleet, api.store.log_time());
    let principal = Principal::relayed(&call.principal, fleet);
    principal.map(|principal| principal.by_old_secret(call.by_old_secret)).ok_or_else(|| {
        Status::unauthenticated(format!(
            "{:?} is no longer authorized: its token was revoked, or has expired",
            call.principal
        ))
    })
}

/// Builds the call context of a forwarded call.
fn context(api: &Api, principal: Principal, call: &RelayedCall, timeout: Duration) -> CallContext {
    CallContext {
        principal,
        origin: call.origin.parse().ok(),
        request_id: call.request_id.as_str().into(),
        deadline: api.clock().now() + timeout,
        consistency: Consistency::Linearizable,
        may_be_retry: call.may_be_retry,
        knows_one_replica: call.knows_one_replica,
        address_count: call.address_count,
        forwarded_by: None,
    }
}

/// Returns whether this replica is the leader. If it was just elected, first waits until it is
/// ready to serve.
async fn leads(api: &Api, timeout: Duration) -> bool {
    let mut leadership_states = api.store.leadership_states();
    let leadership = api.replica().leadership();
    // Also wait if this replica has won the Raft election but is still `Following`, because its
    // initialization as leader starts slightly later.
    let opening = |leadership_state: &LeadershipState| match leadership_state {
        LeadershipState::Leading { .. } => false,
        LeadershipState::Opening => true,
        LeadershipState::Following => leadership.borrow().is_elected(),
    };
    let settled = leadership_states.wait_for(|leadership_state| !opening(leadership_state));
    let settled = api.clock().timeout(timeout, settled).await;
    matches!(settled, Ok(Ok(leadership_state)) if leadership_state.session().is_some())
}

fn not_relayed(call: &RelayedCall) -> RelayedAnswer {
    failed(Status::internal(format!("{} cannot be forwarded to the leader", call.path)))
}

fn no_effect(reason: &str) -> RelayedAnswer {
    RelayedAnswer {
        code: Code::Unavailable.into(),
        message: reason.to_owned(),
        effect: Effect::None.into(),
        ..RelayedAnswer::default()
    }
}

fn failed(mut status: Status) -> RelayedAnswer {
    RelayedAnswer {
        effect: take_effect(&mut status).into(),
        code: status.code().into(),
        message: status.message().to_owned(),
        details: Bytes::copy_from_slice(status.details()),
        ..RelayedAnswer::default()
    }
}
