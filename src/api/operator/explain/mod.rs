//! Explains the state of a pool, node, instance or job. Any replica can respond, but only the leader knows the
//! jobs that have no record.

mod brief;
mod check_clearing;
mod conditions;
mod coverage;
mod instance;
mod job;
mod launch_groups;
mod lines;
mod node;
mod operation;
mod pool;
mod pool_launches;
mod pool_operations;
mod pool_workload;
mod repair;

use navarch_fleet::{FleetState, Scope};
use navarch_proto::api::{ExplainRequest, ExplainResponse, FleetEvent};
use tonic::Status;

#[cfg(test)]
pub(crate) use self::conditions::findings as condition_findings;
pub(crate) use self::node::explain as explain_node;
pub(super) use self::{operation::outlook, pool::explain as explain_pool};

use super::event::list_events::concerns;
use crate::call::{Answer, Call};

/// The maximum number of events in an explanation.
const MAX_EVENTS: usize = 20;

/// Explains the pool, node, instance or job named in the request.
pub(crate) async fn explain(
    call: Call,
    request: ExplainRequest,
) -> Result<Answer<ExplainResponse>, Status> {
    let view = call.view().await?;
    let (kind, id) = request.subject.split_once('/').unwrap_or_default();
    let now = call.api.store.log_time();
    let fleet = &view.fleet;
    let mut explained = match kind {
        "pool" => {
            explain_pool(fleet, id, &call.api.autoscalers, &call.api.liveness, call.api.store.now())
        }
        "node" => node::explain(fleet, id, &call.api.liveness, now),
        "instance" => instance::explain(fleet, id, now),
        "job" => job::explain(fleet, id, &job::find(&call, fleet, id).await, now),
        _ => Err(Status::invalid_argument(format!(
            "{:?} is not a valid subject; use pool/NAME, node/ID, instance/ID or job/ID",
            request.subject
        ))),
    }?;
    let events = newest_events(fleet, &request.subject, &call.context.principal.scope());
    if let Some((brief, node)) = explained.brief.as_mut().zip(fleet.node(id)) {
        brief.events = brief::events(fleet, node, &events, now);
    }
    let message = ExplainResponse { subject: request.subject, events, ..explained };
    Ok(Answer { message, index: view.index })
}

/// Returns the latest events about `subject`, oldest first.
fn newest_events(fleet: &FleetState, subject: &str, scope: &Scope) -> Vec<FleetEvent> {
    let all = fleet.events_since(0, usize::MAX);
    let all = all.filter(|event| scope.has(&event.pool) && concerns(event, subject));
    let all: Vec<_> = all.collect();
    let skipped = all.len().saturating_sub(MAX_EVENTS);
    all[skipped..].iter().map(|event| FleetEvent::clone(event)).collect()
}

#[cfg(test)]
#[path = "lifecycle_test.rs"]
mod tests;
