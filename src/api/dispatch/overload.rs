//! Decides which calls wait for [`Admission`](super::admission::Admission), and reports the clients
//! that this replica turns away.

use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::admission::Place;
use crate::call::{Api, CallContext};

/// How long an agent waits for its turn before it is asked to retry later.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// The longest retry delay. An agent keeps an unused connection for a minute.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(55);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum interval between two warnings in the log.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// Waits for the turn of an agent's registration. A node that is being repaired needs none, because
/// its reboot has a deadline.
pub(super) async fn admit<'a>(
    api: &'a Api,
    context: &CallContext,
) -> Result<Option<Place<'a>>, Status> {
    let has_operation =
        |id| api.store.view().fleet.node(id).is_some_and(|node| node.operation().is_some());
    if context.principal.node_id().is_some_and(has_operation) {
        return Ok(None);
    }
    let deadline = match context.address_count {
        // A client that is not Navarch's own may treat any error as final.
        0 => context.deadline,
        1.. => context.deadline.min(api.clock().now() + LONGEST_WAIT),
    };
    let place = api.dispatch.admission.enter(api.clock(), deadline).await;
    place.map(Some).ok_or_else(|| defer(api))
}

fn defer(api: &Api) -> Status {
    if api.replica().leadership().borrow().leader.is_none() {
        return Status::unavailable("no leader is known; retry on this or another replica");
    }
    // This pauses the detection of lost nodes for one heartbeat timeout, so the agent must return sooner.
    api.liveness.refused_connections().record_deferral();
    let timeout = Duration::from_millis(api.store.view().fleet.settings().heartbeat_timeout_ms);
    let delay =
        api.dispatch.admission.retry_delay(api.clock().now(), MAX_RETRY_DELAY.min(timeout / 2));
    let message = "more agents are registering than the replica group can admit at the moment";
    Status::with_error_details(
        Code::ResourceExhausted,
        message,
        ErrorDetails::with_retry_info(Some(delay)),
    )
}

/// Exchanges the number of refused clients with the other replicas, and logs it. Never returns.
pub(crate) async fn report_refusals(api: &Api) {
    let (refused, clock) = (api.liveness.refused_connections(), api.clock());
    let (mut logged, mut next_warning) = (0, clock.now());
    loop {
        refused.set_elsewhere(api.replica().exchange_refusals(refused.here()));
        let total = refused.by_overload();
        if total > logged && clock.now() >= next_warning {
            tracing::warn!(
                refused = total - logged,
                "refusing connections or deferring registrations, because too many arrive; agents retry"
            );
            (logged, next_warning) = (total, clock.now() + WARNING_INTERVAL);
        }
        clock.sleep(REPORT_INTERVAL).await;
    }
}
