//! A node's health below feature level 2, where each report changes it directly.

use std::sync::Arc;

use navarch_proto::{
    api::{DecidingEvent, HealthStatus},
    fleet,
};
use navarch_util::truncated;

use crate::{
    health::model::{Health, HealthFinding, kept_event},
    limits::{MAX_FINDINGS, MAX_REASON_BYTES},
    text::stored,
    time::LogTime,
};

/// An evaluated health report.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report<'a> {
    /// The worst check result.
    pub(crate) checks: HealthStatus,
    /// The worst status that the health policy assigned to the report's events.
    pub(crate) events: HealthStatus,
    /// The worst status of the report's checks and events.
    pub(crate) verdict: HealthStatus,
    pub(crate) rule: &'a str,
    pub(crate) reason: &'a str,
    pub(crate) event: Option<&'a DecidingEvent>,
    /// Other rules and checks that found the node unhealthy.
    pub(crate) also: &'a [fleet::HealthFinding],
}

impl Health {
    /// Returns the health that results from applying `report`.
    pub(crate) fn after(&self, report: Report<'_>, now: LogTime) -> Self {
        let verdict = report.verdict.max(report.checks).max(report.events);
        let requested = report.event.is_some_and(|event| !event.requested_by.is_empty());
        let mut next = match requested && self.is_found_by(report.rule) {
            // A repeated repair request replaces the earlier one, so that the repair runs again.
            true => self.cleared_of(report.rule),
            false => self.clone(),
        };
        if report.events == HealthStatus::Unhealthy && next.unhealthy_event_at.is_none() {
            next.unhealthy_event_at = Some(now);
        }
        let counts = verdict == HealthStatus::Unhealthy || next.unhealthy_event_at.is_some();
        next.unhealthy_reports = if counts {
            self.unhealthy_reports.saturating_add(1)
        } else if report.checks == HealthStatus::Unknown {
            // A report without health check results does not show that the node has recovered.
            self.unhealthy_reports
        } else {
            0
        };
        // A report with an unknown verdict leaves the current verdict unchanged.
        if verdict != HealthStatus::Unknown {
            next.verdict = verdict;
        }
        let unhealthy = verdict == HealthStatus::Unhealthy;
        // A node that is already marked unhealthy keeps the first rule's name, so that clearing
        // that rule's verdicts finds the node.
        if !next.latched && verdict != HealthStatus::Unknown {
            next.latched = unhealthy;
            next.latched_at = unhealthy.then_some(now);
            next.rule = stored(report.rule, MAX_REASON_BYTES);
            next.reason = stored(report.reason, MAX_REASON_BYTES);
            // A repeat of the same health event must not change the node's record.
            if unhealthy || (&next.rule, &next.reason) != (&self.rule, &self.reason) {
                next.event = report.event.map(|event| Arc::new(kept_event(event, now)));
            }
        }
        if unhealthy {
            next.join(report, now);
        }
        next
    }

    /// Adds the report's unhealthy findings that are not yet recorded.
    fn join(&mut self, report: Report<'_>, now: LogTime) {
        let others = report.also.iter();
        let others = others.map(|one| (one.rule.as_str(), one.reason.as_str(), one.event.as_ref()));
        for (rule, reason, event) in
            [(report.rule, report.reason, report.event)].into_iter().chain(others)
        {
            if self.is_found_by(rule) || self.also.len() == MAX_FINDINGS {
                continue;
            }
            let finding = HealthFinding {
                rule: stored(rule, MAX_REASON_BYTES),
                reason: stored(reason, MAX_REASON_BYTES),
                event: event.map(|event| Arc::new(kept_event(event, now))),
                at: now,
            };
            self.also = self.also.iter().cloned().chain([finding]).collect();
        }
    }

    /// Returns the health with one rule's or check's verdict removed. If the earliest unhealthy
    /// event changes, the report count and event timer restart.
    pub(crate) fn cleared_of(&self, rule: &str) -> Self {
        let rule = truncated(rule, MAX_REASON_BYTES);
        let mut next = self.clone();
        next.also = self.also.iter().filter(|finding| *finding.rule != *rule).cloned().collect();
        if *self.rule == *rule {
            let Some((first, others)) = next.also.split_first() else { return Self::cleared() };
            let (first, others) = (first.clone(), others.into());
            next.rule = first.rule;
            next.reason = first.reason;
            next.event = first.event;
            next.latched_at = Some(first.at);
            next.also = others;
        }
        let events = next.also.iter().filter(|finding| finding.event.is_some());
        let first = next.event.is_some().then_some(next.latched_at.or(self.unhealthy_event_at));
        next.unhealthy_event_at = events.map(|finding| finding.at).chain(first.flatten()).min();
        if next.unhealthy_event_at != self.unhealthy_event_at {
            let is_unhealthy =
                next.unhealthy_event_at.is_some() || self.verdict == HealthStatus::Unhealthy;
            next.unhealthy_reports = u32::from(is_unhealthy);
        }
        next
    }
}

#[cfg(test)]
#[path = "health_test.rs"]
mod tests;
