use std::sync::Arc;

use navarch_proto::api::{DecidingEvent, HealthEventType, HealthStatus};
use navarch_util::truncated;

use crate::{
    limits::{MAX_EVENT_MESSAGE_BYTES, MAX_ID_BYTES, MAX_REASON_BYTES},
    time::LogTime,
};

/// A node's health according to its reports, including any unhealthy verdict that is latched
/// (active until it is cleared).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// The last report's verdict. Unknown before the first report and after an unhealthy verdict is
    /// cleared.
    pub verdict: HealthStatus,
    /// Whether the node is marked unhealthy. The mark stays, even after healthy reports, until an
    /// operator clears it or the machine is replaced.
    pub latched: bool,
    /// The rule or check that marked the node unhealthy, or else that determined its last verdict.
    pub rule: Arc<str>,
    /// The reason given by the rule or check that determined the node's health.
    pub reason: Arc<str>,
    /// The health event that first triggered the rule, or `None` if a health check set the verdict.
    pub event: Option<Arc<DecidingEvent>>,
    /// Other rules and checks that found the node unhealthy while it already had an active
    /// unhealthy verdict, oldest first.
    pub also: Arc<[HealthFinding]>,
    /// Consecutive unhealthy reports. After an unhealthy event every report counts, because an
    /// event is sent only once. Otherwise a report whose checks pass resets the count.
    pub unhealthy_reports: u32,
    /// When a health event first marked the node unhealthy since its health was last cleared.
    pub unhealthy_event_at: Option<LogTime>,
    /// The time of the active unhealthy verdict, if any.
    pub latched_at: Option<LogTime>,
}

/// An unhealthy verdict of one rule or check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthFinding {
    /// The name of the rule or check.
    pub rule: Arc<str>,
    /// The first reason that the rule or check gave.
    pub reason: Arc<str>,
    /// The event that first triggered the rule, or `None` for a check.
    pub event: Option<Arc<DecidingEvent>>,
    /// The time of the first unhealthy verdict.
    pub at: LogTime,
}

impl HealthFinding {
    /// Describes the verdict for an operator.
    pub fn description(&self) -> String {
        describe(&self.rule, &self.reason, self.event.as_deref())
    }
}

/// Describes a fault by its reason, prefixed with the health check's name or with the event's XID,
/// because the reason alone may not identify the fault.
fn describe(rule: &str, reason: &str, event: Option<&DecidingEvent>) -> String {
    let xid = event.filter(|event| event.event_type() == HealthEventType::Xid && event.code > 0);
    match xid.map(|event| format!("XID {}", event.code)) {
        Some(xid) if !reason.contains(&xid) => format!("{xid}, {reason}"),
        None if reason.is_empty() => rule.to_owned(),
        None if event.is_none() && !rule.is_empty() => format!("{rule}: {reason}"),
        Some(_) | None => reason.to_owned(),
    }
}

impl Health {
    /// Returns the rules and checks behind the active unhealthy verdict, oldest first.
    pub fn standing_rules(&self) -> impl Iterator<Item = &Arc<str>> {
        let first = self.latched.then_some(&self.rule);
        first.into_iter().chain(self.also.iter().map(|finding| &finding.rule))
    }

    /// Describes the cause of the node's health status for an operator.
    pub fn description(&self) -> String {
        describe(&self.rule, &self.reason, self.event.as_deref())
    }

    /// Describes each active unhealthy verdict, in the order of [`Self::standing_rules`].
    pub fn active_descriptions(&self) -> Vec<String> {
        let first = self.latched.then(|| self.description());
        first.into_iter().chain(self.also.iter().map(HealthFinding::description)).collect()
    }

    /// Returns whether `rule` has an active unhealthy verdict on the node.
    pub fn is_found_by(&self, rule: &str) -> bool {
        let rule = truncated(rule, MAX_REASON_BYTES);
        self.standing_rules().any(|active| **active == *rule)
    }

    /// Lists the rules and checks after the first that found the node unhealthy, with commas.
    pub(crate) fn also_line(&self) -> String {
        self.also.iter().map(|finding| &*finding.rule).collect::<Vec<_>>().join(", ")
    }

    /// Returns the health after an operator clears it, which equals that of an unevaluated node.
    pub(crate) fn cleared() -> Self {
        Self::default()
    }
}

/// Returns a truncated and timestamped copy of an event for storage.
pub(crate) fn kept_event(event: &DecidingEvent, now: LogTime) -> DecidingEvent {
    DecidingEvent {
        event_type: event.event_type,
        code: event.code,
        gpu_index: event.gpu_index,
        gpu_uuid: truncated(&event.gpu_uuid, MAX_ID_BYTES).to_owned(),
        message: truncated(&event.message, MAX_EVENT_MESSAGE_BYTES).to_owned(),
        timestamp: event.timestamp,
        reported_at: Some(now.to_timestamp()),
        action: truncated(&event.action, MAX_ID_BYTES).to_owned(),
        requested_by: truncated(&event.requested_by, MAX_ID_BYTES).to_owned(),
        leaves_at: event.leaves_at,
        is_earlier: event.is_earlier,
    }
}

/// Returns the verdict's name for events and messages.
pub fn verdict_word(verdict: HealthStatus) -> &'static str {
    match verdict {
        HealthStatus::Unknown => "unknown",
        HealthStatus::Healthy => "healthy",
        HealthStatus::Degraded => "degraded",
        HealthStatus::Unhealthy => "unhealthy",
    }
}

/// The check that fails when a node should have GPUs and their driver is not running.
pub const GPU_DRIVER_CHECK: &str = "gpu-driver";
