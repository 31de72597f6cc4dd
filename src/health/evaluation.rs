use std::sync::Arc;

use cel::{Context, Value};
use navarch_fleet::{RememberedEvent, limits::MAX_FINDINGS};
use navarch_proto::api::{HealthEvent, HealthStatus};

use super::{
    decider::{Decider, describe},
    event,
    history::{Answers, History},
    rule::{Rule, Rules},
    verdict::{RuleFailure, ShadowedRule, one_line, severity},
    xid,
};

/// What the rules of a policy make of the events of one report.
#[derive(Default)]
pub(super) struct Evaluation {
    /// The worst so far.
    pub(super) worst: Option<Decider>,
    /// Other rules by which events are unhealthy, each with the first event that requires its largest repair.
    pub(super) also: Vec<Decider>,
    /// By rule, in the order in which rules first failed.
    pub(super) failures: Vec<RuleFailure>,
    /// By rule, in the order in which they first matched.
    pub(super) shadowed: Vec<ShadowedRule>,
}

impl Evaluation {
    /// Judges the next event, which has joined the history.
    pub(super) fn judge(
        &mut self,
        rules: &Rules,
        event: &HealthEvent,
        (history, present): (&History<'_>, RememberedEvent),
    ) {
        let (status, rule) = self.first_match(rules, event, (history, present));
        let decider = || Decider::of_event(event, (rule, status), &rules.xid_actions);
        if self.worst.as_ref().is_none_or(|worst| severity(status) > severity(worst.status)) {
            self.worst = Some(decider());
        } else if status == HealthStatus::Unhealthy {
            let mut found = self.worst.iter_mut().chain(&mut self.also);
            if let Some(known) = found.find(|one| Some(one.name.as_str()) == rule) {
                // A later event of a crash can require more than the first, such as a reboot instead of a reset.
                let before = known.event.as_ref().and_then(|event| xid::repair_rank(&event.action));
                if xid::repair_rank(xid::repair(event, &rules.xid_actions)) > before {
                    *known = decider();
                }
            } else if self.also.len() < MAX_FINDINGS {
                self.also.push(decider());
            }
        }
    }

    /// The result of the first rule that matches and is not on trial, and its name.
    fn first_match<'r>(
        &mut self,
        rules: &'r Rules,
        event: &HealthEvent,
        (history, present): (&History<'_>, RememberedEvent),
    ) -> (HealthStatus, Option<&'r str>) {
        let answers = Answers { looks: &rules.looks, history, present };
        let mut context = Context::with_env(Arc::clone(&rules.environment));
        context.add_variable_as_val("event", event::to_map(event, &rules.xid_actions));
        if !rules.looks.is_empty() {
            context.set_variable_resolver(&answers);
        }
        if let Err(error) = rules.patterns.provide(&mut context) {
            tracing::error!(error, "rules that use `matches` cannot be evaluated");
        }
        let (mut evaluated, mut failed) = (false, rules.unusable);
        for rule in &rules.all {
            match rule.program.execute(&context) {
                Ok(Value::Bool(true)) if rule.shadow => self.note_shadowed(rule, event),
                Ok(Value::Bool(true)) => return (rule.result, Some(&rule.name)),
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
        match failed && !evaluated {
            true => (HealthStatus::Degraded, None),
            false => (HealthStatus::Healthy, None),
        }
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
