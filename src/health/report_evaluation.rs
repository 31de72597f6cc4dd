use navarch_agent_protocol::EARLIER;
use navarch_fleet::limits::MAX_FINDINGS;
use navarch_proto::{
    api::{HealthEvent, HealthEventType, HealthStatus, ReportHealthRequest},
    fleet::HealthFinding,
};

use super::{
    ReportContext, ReportError, Verdict, bounds,
    deciding_rule::DecidingRule,
    evaluation::Evaluation,
    history::History,
    observations::Observations,
    rule::Rules,
    verdict::{severity, worse},
    xid,
};

/// Evaluates one health report event by event, so that the caller can yield between events.
pub(super) struct ReportEvaluation<'a> {
    rules: &'a Rules,
    report: &'a ReportHealthRequest,
    past: ReportContext<'a>,
    history: History<'a>,
    evaluation: Evaluation,
    /// Index of the next event in the report.
    next: usize,
    /// The cloud notices that have not been evaluated yet.
    notices: std::slice::Iter<'a, HealthEvent>,
}

impl<'a> ReportEvaluation<'a> {
    /// Starts evaluating a report. Fails if the report exceeds a size limit.
    pub(super) fn begin(
        rules: &'a Rules,
        report: &'a ReportHealthRequest,
        past: ReportContext<'a>,
    ) -> Result<Self, ReportError> {
        bounds::check(report)?;
        let (history, evaluation) = (History::new(past, &rules.queries), Evaluation::default());
        Ok(Self { rules, report, past, history, evaluation, next: 0, notices: [].iter() })
    }

    /// Makes the evaluation collect individual findings, and include the
    /// report's list of cloud notices. Fails if that list exceeds a size limit.
    pub(super) fn observe(&mut self) -> Result<(), ReportError> {
        let notices = self.report.notices.as_ref().map_or(&[][..], |set| &set.events);
        bounds::check_events(notices)?;
        self.notices = notices.iter();
        self.evaluation.observations = Some(Observations::default());
        Ok(())
    }

    /// Returns the individual findings for the report's events and cloud notices, if
    /// [`Self::observe`] enabled collecting them.
    pub(super) fn take_observations(&mut self) -> Observations {
        self.evaluation.observations.take().unwrap_or_default()
    }

    /// Evaluates the next event. Returns `false` if no events remain.
    pub(super) fn step(&mut self) -> bool {
        let Some(event) = self.report.events.get(self.next) else { return self.step_notice() };
        if !event.metrics.contains_key(EARLIER) || self.is_open_fault(event) {
            let current = self.history.join(self.next, event);
            self.evaluation.evaluate(self.rules, event, &self.history, current);
        }
        self.next += 1;
        true
    }

    /// Returns whether an event from before an agent's first start is a fault that is not known yet.
    /// Harmless XIDs of unknown age would only mislead the rules that count.
    fn is_open_fault(&self, event: &HealthEvent) -> bool {
        let identity = self.history.entry(self.next, event).identity;
        let needs_repair = xid::repair_rank(xid::repair(event, &self.rules.xid_actions)).is_some();
        (needs_repair || event.event_type() != HealthEventType::Xid)
            && !self.past.history.is_some_and(|history| history.knows(identity))
    }

    /// Evaluates the next cloud notice. Every report repeats all current notices, so they are not
    /// added to the event history. An entry that is not a notice is ignored.
    fn step_notice(&mut self) -> bool {
        let is_notice = |event: &&HealthEvent| event.metrics.contains_key("notice");
        let Some(notice) = self.notices.find(is_notice) else { return false };
        let current = self.history.entry(self.next, notice);
        self.evaluation.evaluate(self.rules, notice, &self.history, current);
        true
    }

    /// Combines the check results and the evaluated events into a verdict.
    pub(super) fn verdict(self) -> Verdict {
        let Self { rules, report, past, history, evaluation, .. } = self;
        let check = DecidingRule::of_checks(&report.results);
        let Evaluation { worst: event, also, failures, shadowed, observations: _ } = evaluation;
        let checks = check.as_ref().map_or(HealthStatus::Unknown, |check| check.status);
        let events = event.as_ref().map_or(HealthStatus::Unknown, |event| event.status);
        let overall = worse(checks, events);
        let decider = match severity(events) >= severity(checks) {
            true => event.as_ref(),
            false => check.as_ref(),
        };
        let decider = decider.filter(|_| severity(overall) > severity(HealthStatus::Healthy));
        let rule = decider.map(|decider| decider.name.clone()).unwrap_or_default();
        let checked = DecidingRule::unhealthy_checks(&report.results);
        let history_revision_used = past.history.map_or(0, |history| history.revision);
        Verdict {
            overall,
            checks,
            events,
            also: other_findings(&rule, also.into_iter().chain(checked)),
            rule,
            reason: decider.map(|decider| decider.reason.clone()).unwrap_or_default(),
            event: decider.and_then(|decider| decider.event.clone()),
            policy_result: event.map(|event| event.into_result(&report.events)),
            failures,
            shadowed,
            reported: history.into_fresh(),
            policy_revision: rules.revision,
            history_revision: (!rules.queries.is_empty() && !report.events.is_empty())
                .then_some(history_revision_used),
        }
    }
}

/// Returns one finding per unhealthy rule or check, except for `decided`, which determined the
/// report's overall status.
fn other_findings(
    decided: &str,
    unhealthy: impl Iterator<Item = DecidingRule>,
) -> Vec<HealthFinding> {
    let mut others: Vec<HealthFinding> = Vec::new();
    for decider in unhealthy {
        let is_known = decider.name == decided || others.iter().any(|one| one.rule == decider.name);
        if !is_known && others.len() < MAX_FINDINGS {
            others.push(decider.into_finding());
        }
    }
    others
}
