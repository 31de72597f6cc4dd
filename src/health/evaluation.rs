use std::sync::Arc;

use cel::{Context, Value};
use navarch_fleet::{RememberedEvent, limits::MAX_FINDINGS};
use navarch_proto::api::{HealthEvent, HealthStatus};

use super::{
    deciding_rule::{DecidingRule, describe},
    event,
    history::{History, HistoryResolver},
    observations::Observations,
    rule::{Rule, Rules},
    verdict::{RuleFailure, ShadowedRule, one_line, severity},
    xid,
};

/// The accumulated results of applying a policy's rules to the events of one report.
#[derive(Default)]
pub(super) struct Evaluation {
    /// The rule and event with the worst health status so far.
    pub(super) worst: Option<DecidingRule>,
    /// The rules other than `worst` that rated an event unhealthy. Each is stored with its event
    /// that needs the most disruptive repair, or the first such event if there is a tie.
    pub(super) also: Vec<DecidingRule>,
    /// Evaluation failures, one entry per rule, in order of first failure.
    pub(super) failures: Vec<RuleFailure>,
    /// Matches of shadow (dry-run) rules, one entry per rule, in order of first match.
    pub(super) shadowed: Vec<ShadowedRule>,
    /// The distinct degraded and unhealthy events. `None` if the caller does not need them.
    pub(super) observations: Option<Observations>,
}

/// The result of trying a list of rules on one event. Shadow rules do not count.
#[derive(Clone, Copy)]
enum Outcome<'r> {
    Matched(&'r Rule),
    NoMatch,
    AllFailed,
}

impl Evaluation {
    /// Applies the policy's rules to the report's next event, which must already be in `history`.
    pub(super) fn evaluate(
        &mut self,
        rules: &Rules,
        event: &HealthEvent,
        history: &History<'_>,
        current: RememberedEvent,
    ) {
        let (status, rule) = self.first_match(rules, event, history, current);
        let decider = || DecidingRule::of_event(event, rule, status, &rules.xid_actions);
        if let Some(observations) = &mut self.observations
            && status != HealthStatus::Healthy
        {
            observations.add_event(event, decider());
        }
        if self.worst.as_ref().is_none_or(|worst| severity(status) > severity(worst.status)) {
            self.worst = Some(decider());
        } else if status == HealthStatus::Unhealthy {
            let mut found = self.worst.iter_mut().chain(&mut self.also);
            if let Some(known) = found.find(|one| Some(one.name.as_str()) == rule) {
                // A later event from the same GPU crash can require a more disruptive repair than
                // the first event, such as a reboot instead of a reset.
                let before = known.event.as_ref().and_then(|event| xid::repair_rank(&event.action));
                if xid::repair_rank(xid::repair(event, &rules.xid_actions)) > before {
                    *known = decider();
                }
            } else if self.also.len() < MAX_FINDINGS {
                self.also.push(decider());
            }
        }
    }

    /// Returns the health status and name of the first matching rule, ignoring shadow (dry-run)
    /// rules. The built-in rules follow the policy's own.
    fn first_match<'r>(
        &mut self,
        rules: &'r Rules,
        event: &HealthEvent,
        history: &History<'_>,
        current: RememberedEvent,
    ) -> (HealthStatus, Option<&'r str>) {
        let answers = HistoryResolver { queries: &rules.queries, history, current };
        let mut context = Context::with_env(Arc::clone(&rules.environment));
        context.add_variable_as_val("event", event::to_map(event, &rules.xid_actions));
        if !rules.queries.is_empty() {
            context.set_variable_resolver(&answers);
        }
        if let Err(error) = rules.patterns.provide(&mut context) {
            tracing::error!(error, "health rules that use `matches` cannot be evaluated");
        }
        let own = self.try_rules(&rules.all, &context, event);
        if let Outcome::Matched(rule) = own {
            return (rule.result, Some(&rule.name));
        }
        let has_failed = matches!(own, Outcome::AllFailed);
        match self.try_rules(rules.inherited, &context, event) {
            // The policy's own rules might have found a problem that the built-in ones do not.
            Outcome::Matched(rule) if !has_failed || rule.result != HealthStatus::Healthy => {
                (rule.result, Some(&rule.name))
            }
            Outcome::Matched(_) | Outcome::NoMatch | Outcome::AllFailed => {
                (HealthStatus::Degraded, None)
            }
        }
    }

    fn try_rules<'r>(
        &mut self,
        rules: &'r [Rule],
        context: &Context<'_, '_>,
        event: &HealthEvent,
    ) -> Outcome<'r> {
        let (mut evaluated, mut failed) = (false, false);
        for rule in rules {
            match context.resolve(&rule.condition) {
                Ok(Value::Bool(true)) if rule.shadow => self.note_shadowed(rule, event),
                Ok(Value::Bool(true)) => return Outcome::Matched(rule),
                Ok(Value::Bool(false)) => evaluated |= !rule.shadow,
                Ok(other) => {
                    failed |= !rule.shadow;
                    let kind = other.type_of();
                    self.note_failure(rule, || format!("the condition is a {kind}, not a boolean"));
                }
                Err(error) => {
                    failed |= !rule.shadow;
                    self.note_failure(rule, || error.to_string());
                }
            }
        }
        if failed && !evaluated { Outcome::AllFailed } else { Outcome::NoMatch }
    }

    fn note_failure(&mut self, rule: &Rule, error: impl FnOnce() -> String) {
        match self.failures.iter_mut().find(|failure| failure.rule == rule.name) {
            Some(failure) => failure.events += 1,
            None => self.failures.push(RuleFailure {
                rule: rule.name.clone(),
                error: one_line(&error()),
                events: 1,
            }),
        }
    }

    fn note_shadowed(&mut self, rule: &Rule, event: &HealthEvent) {
        match self.shadowed.iter_mut().find(|shadowed| shadowed.rule == rule.name) {
            Some(shadowed) => shadowed.events += 1,
            None => self.shadowed.push(ShadowedRule {
                rule: rule.name.clone(),
                result: rule.result,
                event: one_line(describe(event).trim_start_matches(", ")),
                events: 1,
            }),
        }
    }
}
