use navarch_analysis::{breaker_info, overlapping_breakers};
use navarch_proto::{
    api::{
        OverrideBreakerRequest, OverrideBreakerResponse, ResetBreakerRequest, ResetBreakerResponse,
    },
    fleet::{BreakerForce, OverrideBreaker, proposal::Kind},
};
use tonic::Status;

use super::list_breakers::{named, wire_scope};
use crate::call::{Answer, Call};

/// Forces a circuit breaker open or closed for a limited time.
pub(crate) async fn override_breaker(
    call: Call,
    request: OverrideBreakerRequest,
) -> Result<Answer<OverrideBreakerResponse>, Status> {
    let author = call.operator_once("OverrideBreaker", &request);
    let key = named(&call.api.store.view().fleet, &request.scope, &request.name)?;
    let force = if request.open { BreakerForce::Open } else { BreakerForce::Closed };
    let override_request = OverrideBreaker {
        scope: wire_scope(key.scope).into(),
        name: key.name.to_string(),
        force: force.into(),
        duration_ms: request.duration_ms,
        reason: request.reason,
        breaker_revision: 0,
    };
    let committed = call.propose(Kind::OverrideBreaker(override_request), &author).await?;
    let now = call.api.store.log_time();
    let breaker = Some(breaker_info(&call.api.store.view().fleet, &key, now));
    let fleet = call.local_view().fleet;
    let others = overlapping_breakers(&fleet, &key, now);
    let overlapping = others.iter().map(|other| breaker_info(&fleet, other, now)).collect();
    Ok(Answer { message: OverrideBreakerResponse { breaker, overlapping }, index: committed.index })
}

/// Removes an operator's override of a circuit breaker, which then opens and closes automatically
/// again.
pub(crate) async fn reset_breaker(
    call: Call,
    request: ResetBreakerRequest,
) -> Result<Answer<ResetBreakerResponse>, Status> {
    let author = call.operator_once("ResetBreaker", &request);
    let key = named(&call.api.store.view().fleet, &request.scope, &request.name)?;
    let override_request = OverrideBreaker {
        scope: wire_scope(key.scope).into(),
        name: key.name.to_string(),
        force: BreakerForce::None.into(),
        duration_ms: 0,
        reason: request.reason,
        breaker_revision: 0,
    };
    let committed = call.propose(Kind::OverrideBreaker(override_request), &author).await?;
    let now = call.api.store.log_time();
    let breaker = Some(breaker_info(&call.api.store.view().fleet, &key, now));
    Ok(Answer { message: ResetBreakerResponse { breaker }, index: committed.index })
}
