//! Explains the state of a pool, node, instance or job. Any replica can respond.

mod check_clearing;
mod conditions;
mod instance;
mod job;
mod node;
mod operation;
mod pool;
mod pool_launches;
mod pool_operations;
mod pool_workload;
mod repair;

use navarch_fleet::{BreakerKey, FleetState, LogTime, Scope};
use navarch_proto::{
    api::{ExplainRequest, ExplainResponse, Finding, FleetEvent},
    timestamp::to_unix_ms,
};
use prost_types::Timestamp;
use tonic::Status;

pub(crate) use self::{
    conditions::findings as condition_findings, operation::findings as operation_findings,
    repair::next as next_repair,
};
pub(super) use self::{operation::outlook, pool::explain as explain_pool};

use super::event::list_events::concerns;
use crate::{
    call::{Answer, Call},
    durations::relative,
};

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
    let explained = match kind {
        "pool" => {
            explain_pool(fleet, id, &call.api.autoscalers, &call.api.liveness, call.api.store.now())
        }
        "node" => node::explain(fleet, id, now),
        "instance" => instance::explain(fleet, id, now),
        "job" => job::explain(fleet, id, now),
        _ => Err(Status::invalid_argument(format!(
            "{:?} is not a valid subject; use pool/NAME, node/ID, instance/ID or job/ID",
            request.subject
        ))),
    }?;
    let events = newest_events(fleet, &request.subject, &call.context.principal.scope());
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

/// Creates a finding, which is one labeled line of `navarch explain`. Programs match on `topic`, so
/// a released topic must not change. The CLI maps some topics to clearer labels.
fn finding(topic: &str, text: impl Into<String>) -> Finding {
    Finding { topic: topic.to_owned(), text: text.into() }
}

/// Returns a line of explanation for each circuit breaker in `keys` that is open or overridden.
fn breakers(
    fleet: &FleetState,
    keys: impl IntoIterator<Item = BreakerKey>,
    now: LogTime,
) -> Vec<Finding> {
    let findings = keys.into_iter().filter_map(|key| {
        let breaker = fleet.breaker(&key)?;
        let forced = breaker.force(now);
        let word = match (breaker.is_open(now), forced.is_some()) {
            (true, false) => "stopped by the circuit breaker of",
            (true, true) => "stopped, because an operator manually opened the circuit breaker of",
            (false, true) => "not stopped by the manually closed circuit breaker of",
            (false, false) => return None,
        };
        let since = breaker.open_since(now).map(|at| format!(", {}", when(at, now)));
        let until = forced.map(|forced| format!(", ending {}", when(forced.until, now)));
        let calm = breaker.opening.as_ref().and_then(|opening| opening.calm_since);
        let calm = calm.map(|at| format!("; failure rate low since {}", when(at, now)));
        let text = format!(
            "node replacement and lost-node detection are {word} {key}{}{}: {}{}",
            since.unwrap_or_default(),
            until.unwrap_or_default(),
            breaker.reason(now),
            calm.unwrap_or_default()
        );
        Some(finding("breaker", text))
    });
    findings.collect()
}

fn log_time(at: &Timestamp) -> LogTime {
    LogTime::from_ms(to_unix_ms(at))
}

/// Formats a time of an API message relative to `now` and rounded, if the time is set.
fn relative_to(at: Option<&Timestamp>, now: LogTime) -> Option<String> {
    at.map(|at| relative(log_time(at), now))
}

/// Formats a time relative to `now`, such as `40 s ago` or `in 40 s`.
fn when(at: LogTime, now: LogTime) -> String {
    let (at, now) = (at.as_ms(), now.as_ms());
    match at > now {
        true => format!("in {} s", (at - now).div_ceil(1_000)),
        false => format!("{} s ago", (now - at) / 1_000),
    }
}

#[cfg(test)]
#[path = "lifecycle_test.rs"]
mod tests;
