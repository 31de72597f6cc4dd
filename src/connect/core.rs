use std::{future::Future, sync::Arc, time::Duration};

use axum::Router;
use navarch_host::{Clock, Instant};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::{
    Gate, Limits, MethodTable,
    backend::Backend,
    body::{Budget, Framing, Guard, GuardedBody},
    error::Failure,
    offload::Offload,
};

/// How long after the caller's deadline the bridge answers in place of the handler.
pub(super) const GRACE: Duration = Duration::from_millis(100);

pub(super) fn too_late() -> Status {
    Status::deadline_exceeded("the caller's time limit passed before the call was done")
}

/// What every kind of call works with: the services behind, the limits, the clock for deadlines.
pub(super) struct Core {
    pub(super) methods: MethodTable,
    pub(super) backend: Backend,
    pub(super) plain: Router,
    pub(super) gate: Arc<dyn Gate>,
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

    /// The time until `deadline`, or the failure that it has passed.
    pub(super) fn time_left(&self, deadline: Option<Instant>) -> Result<Option<Duration>, Status> {
        let Some(deadline) = deadline else {
            return Ok(None);
        };
        match deadline.since(self.clock.now()) {
            Duration::ZERO => Err(too_late()),
            left => Ok(Some(left)),
        }
    }

    /// Runs `call` until shortly after `deadline`: the handler, which knows more of the reason, may answer first.
    pub(super) async fn within<T>(
        &self,
        deadline: Option<Instant>,
        call: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let Some(deadline) = deadline else {
            return call.await;
        };
        let answered = self.clock.timeout_at(deadline + GRACE, call).await;
        answered.unwrap_or_else(|_| Err(too_late().into()))
    }
}
