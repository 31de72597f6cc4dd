//! Records and clears unhealthy verdicts below feature level 2.

use std::sync::Arc;

use navarch_proto::{
    api::{DecidingEvent, HealthStatus},
    fleet::{ClearRuleVerdicts, RecordVerdict},
};

use super::{feature::Feature, health::Report};
use crate::{
    event::{Context, Event, EventKind, Subject},
    health::model::{Health, verdict_word},
    instance::apply::launch_failures,
    limits::MAX_REASON_BYTES,
    node::{
        apply::{commands, scheduling},
        model::Node,
        scheduling_state::{SchedulingState, SchedulingStep},
    },
    pool::apply::spares,
    state::FleetState,
    text::stored,
    time::LogTime,
};

/// Updates the node's health below feature level 2, where an unhealthy verdict stays until it is
/// cleared.
pub(crate) fn latch(
    proposal: &RecordVerdict,
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
) {
    let report = Report {
        checks: proposal.checks(),
        events: proposal.events(),
        verdict: proposal.verdict(),
        rule: &proposal.rule,
        reason: &proposal.reason,
        event: proposal.deciding_event.as_ref(),
        also: &proposal.also_found,
    };
    let health = node.health.after(report, context.now);
    if health != node.health {
        let event = Event::new(EventKind::NodeHealthChanged, Subject::Node(node.id.as_str()))
            .reason(reason_of_change(&node.health, &health))
            .change("health", verdict_word(node.health.verdict), verdict_word(health.verdict))
            .change("latched", node.health.latched, health.latched)
            .change("also", node.health.also_line(), health.also_line());
        let latched = (health.latched && !node.health.latched).then(|| health.reason.clone());
        let rule = (node.health.rule.clone(), health.rule.clone());
        let report_id = Arc::from(proposal.request_id.as_str());
        let earlier = node.earlier_reports.and(&node.last_report_id, context.now);
        state.nodes.update(node.id.as_str(), |record| {
            record.health = health;
            record.last_report_id = report_id;
            record.earlier_reports = earlier;
        });
        let event = scheduling::with_status_change(event, state, node);
        let uuid = report.event.map_or("", |event| &event.gpu_uuid);
        let is_named = latched.is_some() && state.supports(Feature::GpuRecords);
        let event = if is_named { event.change("gpu", "", uuid) } else { event };
        // A repeat of the same verdict emits no event.
        if event.has_changes() {
            context.emit(event.change("rule", rule.0, rule.1));
        }
        let by_operator = report.event.is_some_and(|event| !event.requested_by.is_empty());
        if let Some(reason) = latched.filter(|_| !by_operator) {
            super::histories::record_verdict(state, context, node, report.event, &reason);
            launch_failures::record_node(state, context, node, &reason);
        }
    }
}

/// Returns the reason of a newly added finding, or else the verdict's reason.
fn reason_of_change<'a>(before: &Health, after: &'a Health) -> &'a Arc<str> {
    let found = before.latched && after.also.len() > before.also.len();
    let added = after.also.last().filter(|_| found);
    added.map_or(&after.reason, |finding| &finding.reason)
}

/// Marks a node unhealthy for a problem that was found at its registration.
pub(crate) fn latch_found(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    rule: &str,
    reason: &str,
    event: Option<&DecidingEvent>,
) {
    let report = Report {
        checks: HealthStatus::Unknown,
        events: HealthStatus::Unhealthy,
        verdict: HealthStatus::Unhealthy,
        rule,
        reason,
        event,
        also: &[],
    };
    let health = node.health.after(report, context.now);
    let event = Event::new(EventKind::NodeHealthChanged, Subject::Node(node.id.as_str()))
        .reason(reason)
        .change("health", verdict_word(node.health.verdict), verdict_word(health.verdict))
        .change("latched", node.health.latched, health.latched)
        .change("rule", &node.health.rule, &health.rule);
    state.nodes.update(node.id.as_str(), |record| record.health = health);
    context.emit(scheduling::with_status_change(event, state, node));
    launch_failures::record_node(state, context, node, reason);
}

/// Clears one rule's verdict on a node, and cancels the drain that it started.
pub(crate) fn clear(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    proposal: &ClearRuleVerdicts,
) {
    let reason = proposal.reason.as_str();
    let health = node.health.cleared_of(&proposal.rule);
    let next = match health.latched {
        // Another rule still marks the node unhealthy, so the node's drain continues.
        true => node.scheduling_state,
        // `CancelDrain` cancels only a drain that an unhealthy verdict started.
        false => {
            node.scheduling_state.next(SchedulingStep::CancelDrain).unwrap_or(node.scheduling_state)
        }
    };
    state.nodes.update(node.id.as_str(), |record| {
        record.health = health.clone();
        if record.scheduling_state != next {
            record.scheduling_state = next;
            record.scheduling_reason = stored(reason, MAX_REASON_BYTES);
        }
    });
    if !health.latched {
        commands::cancel_repairs(state, context, node.id.as_str());
    }
    let kind = match node.scheduling_state {
        // This event notifies the workload system that the node accepts work again.
        SchedulingState::Draining(_) if next == SchedulingState::Active => {
            EventKind::NodeUncordoned
        }
        _ => EventKind::NodeHealthChanged,
    };
    let event = Event::new(kind, Subject::Node(node.id.as_str()))
        .reason(reason)
        .change("administrative", node.scheduling_state, next)
        .change("health", verdict_word(node.health.verdict), verdict_word(health.verdict))
        .change("latched", node.health.latched, health.latched)
        .change("rule", &node.health.rule, &health.rule)
        .change("also", node.health.also_line(), health.also_line());
    context.emit(scheduling::with_status_change(event, state, node));
    if node.is_idle_as_spare() {
        spares::reserve_if_surplus(state, context, node.id.as_str());
    }
}

/// Returns since when the node has been marked unhealthy.
pub(crate) fn latched_since(node: &Node) -> Option<LogTime> {
    node.health.latched_at.filter(|_| node.health.latched)
}
