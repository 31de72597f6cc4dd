use std::{future::Future, sync::Arc, time::Duration};

use axum::Router;
use navarch_host::{Clock, Instant};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::{
    CallAuthorizer, Limits, MethodTable,
    backend::Backend,
    body::{Budget, Framing, Guard, GuardedBody},
    error::Failure,
    offload::Offload,
};

/// How long after the caller's deadline the bridge waits for the handler before it returns
/// `deadline_exceeded` itself.
pub(super) const GRACE: Duration = Duration::from_millis(100);

pub(super) fn deadline_exceeded_error() -> Status {
    Status::deadline_exceeded("the caller's deadline passed before the call completed")
}

/// The services, limits and clock that all protocols share.
pub(super) struct Core {
    pub(super) methods: MethodTable,
    pub(super) backend: Backend,
    pub(super) plain: Router,
    pub(super) gate: Arc<dyn CallAuthorizer>,
    pub(super) limits: Limits,
    pub(super) clock: Clock,
    pub(super) budget: Budget,
    pub(super) offload: Offload,
    pub(super) stopping: CancellationToken,
}

impl Core {
    pub(super) fn guarded<B>(&self, body: B, framing: Framing) -> GuardedBody<B> {
        let guard = Guard {
            clock: self.clock.clone(),
            budget: self.budget.clone(),
            limit: self.limits.request_bytes,
            idle: self.limits.body_idle,
        };
        GuardedBody::new(body, framing, guard)
    }

    /// Returns the time left until `deadline`, or an error if it has passed.
    pub(super) fn time_left(&self, deadline: Option<Instant>) -> Result<Option<Duration>, Status> {
        let Some(deadline) = deadline else {
            return Ok(None);
        };
        match deadline.since(self.clock.now()) {
            Duration::ZERO => Err(deadline_exceeded_error()),
            left => Ok(Some(left)),
        }
    }

    /// Runs `call` until shortly after `deadline`, which lets the handler return a more specific
    /// error first.
    pub(super) async fn within<T>(
        &self,
        deadline: Option<Instant>,
        call: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let Some(deadline) = deadline else {
            return call.await;
        };
        let answered = self.clock.timeout_at(deadline + GRACE, call).await;
        answered.unwrap_or_else(|_| Err(deadline_exceeded_error().into()))
    }
}
