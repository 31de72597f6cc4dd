use std::collections::HashMap;

use navarch_agent_protocol::{EARLIER, EARLIER_BOOT};
use navarch_proto::{
    api::{DecidingEvent, HealthCheckResult, HealthEvent, HealthEventType, HealthStatus},
    fleet::HealthFinding,
};

use super::{
    event, history,
    verdict::{one_line, severity},
    xid::{self, XidActions},
};

/// Name of the check result that summarizes the events of a report.
pub const CHECK_NAME: &str = "cel_policy";

/// The health check or policy rule that has produced the worst status so far in a health report.
pub(super) struct DecidingRule {
    pub(super) status: HealthStatus,
    pub(super) name: String,
    pub(super) reason: String,
    pub(super) event: Option<DecidingEvent>,
}

impl DecidingRule {
    /// Builds the result for an event from the matching rule, if any.
    pub(super) fn of_event(
        event: &HealthEvent,
        rule: Option<&str>,
        status: HealthStatus,
        actions: &XidActions,
    ) -> Self {
        let decided = match rule {
            Some(rule) => format!("rule {rule}"),
            None => "no rule of the policy could be evaluated".to_owned(),
        };
        let is_earlier = event.metrics.contains_key(EARLIER);
        let action = xid::repair(event, actions);
        // The boot came before the report, and has ended the fault all the same.
        let is_over =
            event.metrics.contains_key(EARLIER_BOOT) && ["reset-gpu", "reboot"].contains(&action);
        let time = match (is_over, is_earlier) {
            (true, _) => ", before the last boot",
            (_, true) => ", before the agent's first start",
            _ => "",
        };
        Self {
            status: if is_over { status.min(HealthStatus::Degraded) } else { status },
            name: rule.map(str::to_owned).unwrap_or_default(),
            reason: one_line(&format!("{decided}{time}{}", describe(event))),
            event: Some(DecidingEvent {
                event_type: event.event_type,
                code: history::code(event),
                gpu_index: event.gpu_index,
                gpu_uuid: one_line(&event.gpu_uuid),
                message: one_line(&event.message),
                timestamp: event.timestamp,
                reported_at: None,
                action: action.to_owned(),
                requested_by: String::new(),
                leaves_at: xid::leaves_at(event),
                is_earlier,
            }),
        }
    }

    /// Returns one entry for each unhealthy check result.
    pub(super) fn unhealthy_checks(results: &[HealthCheckResult]) -> impl Iterator<Item = Self> {
        let unhealthy = results.iter().filter(|result| result.status() == HealthStatus::Unhealthy);
        unhealthy.map(Self::of_check)
    }

    pub(super) fn of_check(result: &HealthCheckResult) -> Self {
        Self {
            status: result.status(),
            name: one_line(&result.check_name),
            reason: one_line(&result.message),
            event: None,
        }
    }

    /// Converts the result to the form stored in the Raft log.
    pub(super) fn into_finding(self) -> HealthFinding {
        HealthFinding { rule: self.name, reason: self.reason, event: self.event, at_ms: 0 }
    }

    /// Returns the worst of the check results.
    pub(super) fn of_checks(results: &[HealthCheckResult]) -> Option<Self> {
        let mut worst: Option<&HealthCheckResult> = None;
        for result in results {
            let worse =
                |worst: &HealthCheckResult| severity(result.status()) > severity(worst.status());
            if worst.is_none_or(worse) {
                worst = Some(result);
            }
        }
        worst.map(Self::of_check)
    }

    /// Converts the result to a check result that summarizes `events`, with the latest event's
    /// timestamp.
    pub(super) fn into_result(self, events: &[HealthEvent]) -> HealthCheckResult {
        let times = events.iter().filter_map(|event| event.timestamp);
        let details = match self.name.is_empty() {
            true => HashMap::new(),
            false => HashMap::from([("rule".to_owned(), self.name)]),
        };
        HealthCheckResult {
            check_name: CHECK_NAME.to_owned(),
            status: self.status.into(),
            message: self.reason,
            timestamp: times.max_by_key(|time| (time.seconds, time.nanos)),
            details,
        }
    }
}

/// Formats an event as a suffix for a reason, such as `, GPU 3, xid: GPU has fallen off the bus`.
pub(super) fn describe(event: &HealthEvent) -> String {
    let kind = match event.event_type() {
        HealthEventType::Unknown => String::new(),
        kind => format!(", {}", event::type_name(kind)),
    };
    let location = match event.gpu_index {
        index if index < 0 => String::new(),
        index => format!(", GPU {index}"),
    };
    let message = match event.message.as_str() {
        "" => String::new(),
        message => format!(": {message}"),
    };
    format!("{location}{kind}{message}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_of_an_earlier_boot_is_a_fault_only_if_no_boot_repairs_it() {
        for (code, expected) in [("79", HealthStatus::Degraded), ("54", HealthStatus::Unhealthy)] {
            let metrics = [("xid_code", code), (EARLIER_BOOT, "1")];
            let event = HealthEvent {
                event_type: HealthEventType::Xid.into(),
                metrics: metrics.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
                ..HealthEvent::default()
            };
            let actions = XidActions::default();
            let rule = DecidingRule::of_event(&event, None, HealthStatus::Unhealthy, &actions);
            assert_eq!(rule.status, expected, "{code}");
        }
    }
}
