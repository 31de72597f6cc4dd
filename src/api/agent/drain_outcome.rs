use std::time::Duration;

use navarch_fleet::{Drain, EventKind, FleetState, SchedulingState};
use navarch_notify::has_workload_system;
use navarch_proto::api::FleetEvent;
use navarch_store::ThrottledViews;
use tonic::Status;

use crate::call::Call;

/// The minimum interval between checks of the event log for a drain's outcome.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// How long before the caller's deadline the response is sent. The margin is capped at a tenth of
/// the remaining time.
const MARGIN: Duration = Duration::from_millis(500);

/// Waits for the workload system (such as Slurm or Kubernetes) to accept or refuse a committed
/// drain. If there is no workload system or the caller's deadline is near, the call succeeds and
/// the drain remains active.
pub(super) struct DrainOutcome {
    views: ThrottledViews,
    /// The index of the latest event before the drain was proposed.
    since: u64,
    node_id: String,
}

impl DrainOutcome {
    /// Starts watching the node's events. Call this before proposing the drain, so that no event is
    /// missed.
    pub(super) fn of(call: &Call, node_id: &str) -> Self {
        let mut views = call.api.store.paced_views(CHECK_INTERVAL);
        let since = views.newest().fleet.last_event_index();
        Self { views, since, node_id: node_id.to_owned() }
    }

    /// Waits until shortly before the caller's deadline for the outcome of the drain committed at
    /// log index `index`.
    ///
    /// # Errors
    ///
    /// Fails if the workload system refused the drain, or if the drain was canceled in the
    /// meantime.
    pub(super) async fn wait(mut self, call: &Call, index: u64) -> Result<(), Status> {
        let clock = call.api.clock();
        let remaining = call.context.deadline.since(clock.now());
        let until = clock.now() + remaining.saturating_sub(MARGIN.min(remaining / 10));
        let mut view = self.views.newest();
        loop {
            if view.index >= index
                && let Some(outcome) = outcome(&view.fleet, &self.node_id, self.since)
            {
                return outcome;
            }
            tokio::select! {
                next = self.views.next() => match next {
                    Some(next) => view = next,
                    None => return Ok(()),
                },
                () = clock.sleep_until(until) => return Ok(()),
                () = call.api.closing.cancelled() => return Ok(()),
            }
        }
    }
}

/// Returns the outcome of a node's drain that was requested after event `since`, or `None` if it is
/// still pending.
fn outcome(fleet: &FleetState, node_id: &str, since: u64) -> Option<Result<(), Status>> {
    let pool = fleet.node(node_id).and_then(|node| node.pool.as_ref());
    if !has_workload_system(fleet.notifier_of(pool)) {
        return Some(Ok(()));
    }
    let subject = format!("node/{node_id}");
    let after = |index| {
        let events = fleet.events_since(index, usize::MAX);
        events.filter(|event| event.subject == subject).filter_map(|event| of(event))
    };
    if let Some(first) = after(since).next() {
        return Some(first);
    }
    let scheduling_state = fleet.node(node_id).map(|node| node.scheduling_state);
    match scheduling_state {
        Some(SchedulingState::Draining(Drain { accepted: false, drained: false, .. })) => None,
        // The call succeeds at once if the workload system already accepted this drain, or the
        // drain has finished.
        Some(SchedulingState::Draining(_) | SchedulingState::Terminated) | None => Some(Ok(())),
        // A retried call gets the original outcome, even though the drain has ended since.
        Some(SchedulingState::Active | SchedulingState::Cordoned) => {
            Some(after(0).last().unwrap_or(Ok(())))
        }
    }
}

/// Returns the drain outcome that an event implies, if any.
fn of(event: &FleetEvent) -> Option<Result<(), Status>> {
    let is = |kind: EventKind| event.kind == kind.as_str();
    if is(EventKind::NodeDrainRefused) {
        return Some(Err(Status::failed_precondition(event.reason.clone())));
    }
    if is(EventKind::NodeUncordoned) {
        let message = format!("the drain was canceled by {}: {}", event.actor, event.reason);
        return Some(Err(Status::failed_precondition(message)));
    }
    let accepted_or_done = is(EventKind::NodeDrainAccepted)
        || is(EventKind::NodeDrained)
        || is(EventKind::NodeTerminated)
        || is(EventKind::NodeForgotten);
    accepted_or_done.then_some(Ok(()))
}

#[cfg(test)]
#[path = "drain_outcome_test.rs"]
mod tests;
