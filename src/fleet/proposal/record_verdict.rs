use std::sync::Arc;

use navarch_proto::{
    api::{HealthEventType, HealthStatus},
    fleet::{Accepted, RecordVerdict, ReportedEvent},
};

use super::{gpu_records, launch_failures, lifecycle, rule_notices, shared};
use crate::{
    event::{Context, Event, EventKind, Subject},
    feature::Feature,
    limits::MAX_REPORTED_EVENTS,
    model::{Health, Node, RememberedEvent, Report, verdict_word},
    outcome::Refusal,
    state::FleetState,
    time::LogTime,
    wording::wording,
};

/// Records a health report's verdict, and adds its events to the node's history.
///
/// The verdict is stale if the policy revision, node incarnation or history revision has changed. A
/// retry of a report that changed the health is ignored while its request id is retained. Other
/// retries are applied again, and the next report corrects them.
pub(super) fn apply(
    proposal: &RecordVerdict,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    if has_counted(&node, &proposal.request_id, context.now) {
        return Ok(shared::accepted_node(state, node.id.as_str()));
    }
    crate::ids::check_text("request id", &proposal.request_id).map_err(Refusal::from)?;
    let report = Report {
        checks: verdict(proposal.checks, state.level())?,
        events: verdict(proposal.events, state.level())?,
        verdict: verdict(proposal.verdict, state.level())?,
        rule: &proposal.rule,
        reason: &proposal.reason,
        event: proposal.deciding_event.as_ref(),
        also: &proposal.also_found,
    };
    let reported = reported(&proposal.reported_events, context.now, state.level())?;
    rule_notices::check(&proposal.remarks, state.level())?;
    check_fresh(proposal, state, &node)?;
    if !reported.is_empty() {
        gpu_records::record_faults(state, context, &node, &reported);
        state.histories.remember(&node.id, context.index, reported.into_iter());
    }
    match state.has_operations() {
        true => lifecycle::reports::record(proposal, state, context, &node),
        false => latch(report, &proposal.request_id, state, context, &node),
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

/// Updates the node's health below feature level 2, where an unhealthy verdict stays until it is
/// cleared.
fn latch(
    report: Report<'_>,
    request_id: &str,
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
) {
    let health = node.health.after(report, context.now);
    if health != node.health {
        let event = Event::new(EventKind::NodeHealthChanged, Subject::Node(node.id.as_str()))
            .reason(reason_of_change(&node.health, &health))
            .change("health", verdict_word(node.health.verdict), verdict_word(health.verdict))
            .change("latched", node.health.latched, health.latched)
            .change("also", node.health.also_line(), health.also_line());
        let latched = (health.latched && !node.health.latched).then(|| health.reason.clone());
        let rule = (node.health.rule.clone(), health.rule.clone());
        let report_id = Arc::from(request_id);
        let earlier = node.earlier_reports.and(&node.last_report_id, context.now);
        state.nodes.update(node.id.as_str(), |record| {
            record.health = health;
            record.last_report_id = report_id;
            record.earlier_reports = earlier;
        });
        let event = shared::with_status_change(event, state, node);
        let uuid = report.event.map_or("", |event| &event.gpu_uuid);
        let is_named = latched.is_some() && state.supports(Feature::GpuRecords);
        let event = if is_named { event.change("gpu", "", uuid) } else { event };
        // A repeat of the same verdict emits no event.
        if event.has_changes() {
            context.emit(event.change("rule", rule.0, rule.1));
        }
        let by_operator = report.event.is_some_and(|event| !event.requested_by.is_empty());
        if let Some(reason) = latched.filter(|_| !by_operator) {
            gpu_records::record_verdict_incident(state, context, node, report.event, &reason);
            launch_failures::record_node(state, context, node, &reason);
        }
    }
}

/// Returns whether a report with this request id already changed the node's health.
fn has_counted(node: &Node, request_id: &str, now: LogTime) -> bool {
    !request_id.is_empty()
        && (*node.last_report_id == *request_id || node.earlier_reports.has(request_id, now))
}

/// Returns the reason of a newly added finding, or else the verdict's reason.
fn reason_of_change<'a>(before: &Health, after: &'a Health) -> &'a Arc<str> {
    let found = before.latched && after.also.len() > before.also.len();
    let added = after.also.last().filter(|_| found);
    added.map_or(&after.reason, |finding| &finding.reason)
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
