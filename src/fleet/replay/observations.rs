//! A report that was evaluated below feature level 2 lists no observations, and names only one
//! finding for each rule.

use navarch_proto::{
    api::{DecidingEvent, HealthStatus},
    fleet::{Observation, RecordVerdict},
};

/// Returns the findings of a report whose worst result is `status`.
pub(crate) fn of_verdict(proposal: &RecordVerdict, status: HealthStatus) -> Vec<Observation> {
    let by_event = proposal.events() == status || proposal.checks() != status;
    let unnamed = by_event.then(|| DecidingEvent { gpu_index: -1, ..DecidingEvent::default() });
    let observation = |rule: &String, message: &String, status: HealthStatus, event| Observation {
        rule: rule.clone(),
        message: message.clone(),
        status: status.into(),
        event,
        ..Observation::default()
    };
    let first = observation(
        &proposal.rule,
        &proposal.reason,
        status,
        proposal.deciding_event.clone().or(unnamed),
    );
    let others = proposal.also_found.iter();
    let others = others
        .map(|one| observation(&one.rule, &one.reason, HealthStatus::Unhealthy, one.event.clone()));
    [first].into_iter().chain(others).collect()
}
