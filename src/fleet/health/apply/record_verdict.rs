use navarch_proto::{
    api::{HealthEventType, HealthStatus},
    fleet::{Accepted, RecordVerdict, ReportedEvent},
};

use super::{gpu_records, reports, rule_notices};
use crate::{
    event::Context, health::node_history::RememberedEvent, ids::check_text,
    limits::MAX_REPORTED_EVENTS, node::model::Node, outcome::Refusal, proposal::shared, replay,
    state::FleetState, time::LogTime, wording::wording,
};

/// Records a health report's verdict, and adds its events to the node's history.
///
/// The verdict is stale if the policy revision, node incarnation or history revision has changed. A
/// retry of a report that changed the health is ignored while its request id is retained. Other
/// retries are applied again, and the next report corrects them.
pub(crate) fn apply(
    proposal: &RecordVerdict,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    if has_counted(&node, &proposal.request_id, context.now) {
        return Ok(shared::accepted_node(state, node.id.as_str()));
    }
    check_text("request id", &proposal.request_id).map_err(Refusal::from)?;
    for status in [proposal.checks, proposal.events, proposal.verdict] {
        verdict(status, state.level())?;
    }
    let reported = reported(&proposal.reported_events, context.now, state.level())?;
    rule_notices::check(&proposal.remarks, state.level())?;
    check_fresh(proposal, state, &node)?;
    if !reported.is_empty() {
        gpu_records::record_faults(state, context, &node, &reported);
        state.histories.remember(&node.id, context.index, reported.into_iter());
    }
    match state.has_operations() {
        true => reports::record(proposal, state, context, &node),
        false => replay::verdicts::latch(proposal, state, context, &node),
    }
    rule_notices::make(state, context, &node, &proposal.remarks);
    Ok(shared::accepted_node(state, node.id.as_str()))
}

impl FleetState {
    /// Returns whether a verdict would be accepted at `now` and change nothing, so that it need not
    /// be logged. It applies the verdict to a copy, which is cheap because copies share structure.
    pub fn is_unchanged_by(&self, verdict: &RecordVerdict, now: LogTime) -> bool {
        // Health events and rule notices change the state without changing the node's revision.
        if !verdict.reported_events.is_empty() || !verdict.remarks.is_empty() {
            return false;
        }
        let mut copy = Self { log_time: self.log_time.max(now), ..self.clone() };
        let mut context = Context::new(0, copy.log_time, "", "");
        let revision = |state: &Self| state.node(&verdict.node_id).map(|node| node.revision);
        apply(verdict, &mut copy, &mut context).is_ok() && revision(&copy) == revision(self)
    }
}

/// Returns whether a report with this request id already changed the node's health.
fn has_counted(node: &Node, request_id: &str, now: LogTime) -> bool {
    !request_id.is_empty()
        && (*node.last_report_id == *request_id || node.earlier_reports.has(request_id, now))
}

/// Checks that the report was evaluated against the current policy, registration and history.
fn check_fresh(proposal: &RecordVerdict, state: &FleetState, node: &Node) -> Result<(), Refusal> {
    if proposal.policy_revision != state.policy_revision {
        return Err(Refusal::stale(format!(
            "the verdict on node {} is based on policy revision {}, but the current revision is \
             {}; evaluate the report again",
            node.id, proposal.policy_revision, state.policy_revision
        )));
    }
    if proposal.node_incarnation != node.incarnation {
        return Err(Refusal::stale(format!(
            "the verdict is for incarnation {} of node {}, but the current incarnation is {}; \
             evaluate the report again",
            proposal.node_incarnation, node.id, node.incarnation
        )));
    }
    let revision = state.history(node.id.as_str()).map_or(0, |history| history.revision);
    match proposal.history_revision {
        Some(seen) if seen != revision => Err(Refusal::stale(format!(
            "the verdict on node {} is based on revision {seen} of its history, but the current \
             revision is {revision}; evaluate the report again",
            node.id
        ))),
        Some(_) | None => Ok(()),
    }
}

fn verdict(value: i32, level: u32) -> Result<HealthStatus, Refusal> {
    HealthStatus::try_from(value)
        .map_err(|_| Refusal::invalid(wording!(level, invalid_health_status(value))))
}

/// Converts reported events for the node's history, using the replicated clock instead of the
/// agent's clock.
fn reported(
    events: &[ReportedEvent],
    now: LogTime,
    level: u32,
) -> Result<Vec<RememberedEvent>, Refusal> {
    if events.len() > MAX_REPORTED_EVENTS {
        return Err(Refusal::invalid(format!(
            "{} events with one verdict; the limit is {MAX_REPORTED_EVENTS}",
            events.len()
        )));
    }
    let remembered = |event: &ReportedEvent| match HealthEventType::try_from(event.kind) {
        Ok(HealthEventType::Unknown) | Err(_) => {
            Err(Refusal::invalid(wording!(level, invalid_health_event_type(event.kind))))
        }
        Ok(kind) => Ok(RememberedEvent {
            at: now,
            identity: event.identity,
            kind,
            code: event.code,
            gpu_index: event.gpu_index,
        }),
    };
    events.iter().map(remembered).collect()
}
