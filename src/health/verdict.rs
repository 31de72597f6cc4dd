use std::sync::Arc;

use navarch_fleet::{FleetState, Node, RememberedEvent, RuleNoticeKey};
use navarch_proto::{
    api::{DecidingEvent, HealthCheckResult, HealthStatus},
    fleet::{HealthFinding, RecordVerdict, ReportedEvent, RuleRemark, RuleRemarkKind},
};
use navarch_util::shortened;

/// The result of evaluating a health report.
#[derive(Clone, Debug, PartialEq)]
pub struct Verdict {
    /// The worse of `checks` and `events`. Unknown for an empty report.
    pub overall: HealthStatus,
    /// The worst status among the check results. Unknown if there are none.
    pub checks: HealthStatus,
    /// The worst status that the policy assigned to any event. Unknown if there are no events.
    pub events: HealthStatus,
    /// Name of the rule or check that determined the status. Empty if nothing is wrong.
    pub rule: String,
    /// The reason for the status, as one line of at most 512 bytes. Empty if nothing is wrong.
    pub reason: String,
    /// The event that determined the status. `None` if a check determined it or nothing is wrong.
    pub event: Option<DecidingEvent>,
    /// Other rules and checks that found the node unhealthy, without duplicates and limited to
    /// [`MAX_FINDINGS`](navarch_fleet::limits::MAX_FINDINGS).
    pub also: Vec<HealthFinding>,
    /// The check result named `cel_policy`, which summarizes the events. `None` if there are no
    /// events.
    pub policy_result: Option<HealthCheckResult>,
    /// Rules that failed to evaluate, one entry per rule.
    pub failures: Vec<RuleFailure>,
    /// Shadow (dry-run) rules that matched, one entry per rule.
    pub shadowed: Vec<ShadowedRule>,
    /// The report's events that are not yet in the node's history.
    pub reported: Vec<RememberedEvent>,
    /// Revision of the policy that produced this verdict.
    pub policy_revision: u64,
    /// Revision of the node's history that the rules queried. `None` if the verdict does not depend
    /// on the history.
    pub history_revision: Option<u64>,
}

impl Verdict {
    /// Builds the proposal that records this verdict for `node`. `request_id` is the health
    /// report's request ID. The proposal has only the findings that the verdict names; see
    /// [`HealthEvaluator::evaluate_with_proposal`](crate::HealthEvaluator::evaluate_with_proposal).
    pub fn proposal(self, fleet: &FleetState, node: &Node, request_id: String) -> RecordVerdict {
        let remarks = self.remarks(fleet, node);
        RecordVerdict {
            exchanged_cards: Vec::new(),
            node_id: node.id.as_str().to_owned(),
            verdict: self.overall.into(),
            checks: self.checks.into(),
            events: self.events.into(),
            rule: self.rule,
            reason: self.reason,
            policy_revision: self.policy_revision,
            node_incarnation: node.incarnation,
            request_id,
            reported_events: self.reported.iter().map(to_message).collect(),
            history_revision: self.history_revision,
            remarks,
            deciding_event: self.event,
            also_found: self.also,
            observations: Vec::new(),
            lists_notices: false,
            machine_facts: None,
            coverage: None,
        }
    }

    /// Returns event log messages about rules that failed to evaluate and shadow (dry-run) rules
    /// that matched, except those already logged.
    fn remarks(&self, fleet: &FleetState, node: &Node) -> Vec<RuleRemark> {
        let failed = self.failures.iter().map(|failure| {
            let text = format!("could not be evaluated: {}", failure.error);
            (RuleRemarkKind::Failed, failure.rule.as_str(), text)
        });
        let shadowed = self.shadowed.iter().map(|shadowed| {
            let result = status_word(shadowed.result);
            let text = format!(
                "rule {} is in shadow mode and would have reported {result}: {}",
                shadowed.rule, shadowed.event
            );
            (RuleRemarkKind::Shadowed, shadowed.rule.as_str(), text)
        });
        let is_new = |kind: RuleRemarkKind, rule: &str| {
            let node_id = match kind {
                RuleRemarkKind::Failed | RuleRemarkKind::Unspecified => Arc::default(),
                RuleRemarkKind::Shadowed => Arc::from(node.id.as_str()),
            };
            let key = RuleNoticeKey { kind, rule: Arc::from(rule), node_id };
            !fleet.has_rule_notice(&key, fleet.log_time())
        };
        failed
            .chain(shadowed)
            .filter(|(kind, rule, _)| is_new(*kind, rule))
            .map(|(kind, rule, text)| RuleRemark { kind: kind.into(), rule: rule.to_owned(), text })
            .collect()
    }
}

fn to_message(event: &RememberedEvent) -> ReportedEvent {
    ReportedEvent {
        identity: event.identity,
        kind: event.kind.into(),
        code: event.code,
        gpu_index: event.gpu_index,
    }
}

/// A shadow (dry-run) rule that matched one or more events of a health report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShadowedRule {
    /// The rule's name.
    pub rule: String,
    /// The status that the rule would have assigned.
    pub result: HealthStatus,
    /// Description of the first matching event, as one line of at most 512 bytes.
    pub event: String,
    /// Number of events in the report that matched.
    pub events: usize,
}

/// Returns the lowercase display name of a health status.
pub fn status_word(status: HealthStatus) -> &'static str {
    match status {
        HealthStatus::Unknown => "unknown",
        HealthStatus::Healthy => "healthy",
        HealthStatus::Degraded => "degraded",
        HealthStatus::Unhealthy => "unhealthy",
    }
}

/// A rule that failed to evaluate for one or more events of a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleFailure {
    /// The rule's name.
    pub rule: String,
    /// The first evaluation error, as one line of at most 512 bytes.
    pub error: String,
    /// Number of events in the report for which the rule failed.
    pub events: usize,
}

/// Maximum length of a reason or error, in bytes. Both are written to the Raft log.
const MAX_LINE: usize = 512;

/// Replaces control characters with spaces and truncates the text to `MAX_LINE` bytes.
pub(super) fn one_line(text: &str) -> String {
    navarch_util::one_line(&shortened(text, MAX_LINE))
}

/// Ranks a status by severity. The protobuf enum values have the same order, but only by
/// coincidence.
pub(super) fn severity(status: HealthStatus) -> u8 {
    match status {
        HealthStatus::Unknown => 0,
        HealthStatus::Healthy => 1,
        HealthStatus::Degraded => 2,
        HealthStatus::Unhealthy => 3,
    }
}

/// Returns the more severe of two statuses.
pub(super) fn worse(left: HealthStatus, right: HealthStatus) -> HealthStatus {
    match severity(left) >= severity(right) {
        true => left,
        false => right,
    }
}
