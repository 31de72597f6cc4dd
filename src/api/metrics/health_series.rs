use std::collections::BTreeSet;

use navarch_health::{Verdict, status_word};
use navarch_host::Mutex;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family},
    registry::Registry,
};

/// The maximum number of distinct rule labels. Any further rules share the label `other`.
const MAX_RULES: usize = 1_024;

/// Counters for the health rule evaluations on this replica, by rule.
#[derive(Default)]
pub(crate) struct HealthSeries {
    failures: Family<RuleLabels, Counter>,
    shadowed: Family<ShadowLabels, Counter>,
    rules: Mutex<BTreeSet<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RuleLabels {
    rule: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ShadowLabels {
    rule: String,
    result: &'static str,
}

impl HealthSeries {
    /// Counts the health rules that failed to evaluate or that matched in shadow (dry-run) mode,
    /// for a committed health report.
    pub(crate) fn record(&self, verdict: &Verdict) {
        for failure in &verdict.failures {
            let labels = RuleLabels { rule: self.label(&failure.rule) };
            self.failures.get_or_create(&labels).inc_by(failure.events as u64);
        }
        for shadowed in &verdict.shadowed {
            let result = status_word(shadowed.result);
            let labels = ShadowLabels { rule: self.label(&shadowed.rule), result };
            self.shadowed.get_or_create(&labels).inc_by(shadowed.events as u64);
        }
    }

    fn label(&self, rule: &str) -> String {
        let mut rules = self.rules.lock();
        if !rules.contains(rule) {
            if rules.len() == MAX_RULES {
                return "other".to_owned();
            }
            rules.insert(rule.to_owned());
        }
        rule.to_owned()
    }

    /// Adds the health rule metrics to `registry`.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help = "Events for which a health rule could not be evaluated";
        registry.register("health_rule_failures", help, self.failures.clone());
        let help = "Health events matched by a rule in shadow (dry-run) mode, by the status that the \
             rule would have set";
        registry.register("health_rule_shadowed", help, self.shadowed.clone());
    }
}

#[cfg(test)]
mod tests {
    use navarch_health::{Policy, RuleFailure, ShadowedRule};
    use navarch_proto::api::{HealthStatus, ReportHealthRequest};
    use prometheus_client::encoding::text::encode;

    use super::*;

    fn verdict(policy: &Policy, rule: &str) -> Verdict {
        let report = ReportHealthRequest::default();
        let failure = RuleFailure { rule: rule.to_owned(), error: String::new(), events: 2 };
        let shadowed = ShadowedRule {
            rule: rule.to_owned(),
            result: HealthStatus::Unhealthy,
            event: String::new(),
            events: 3,
        };
        let failures = vec![failure];
        Verdict { failures, shadowed: vec![shadowed], ..policy.judge(&report).unwrap() }
    }

    #[test]
    fn health_rule_counters_have_bounded_label_cardinality() {
        let (series, policy) = (HealthSeries::default(), Policy::compile("", 1).unwrap());
        for number in 0..=MAX_RULES {
            series.record(&verdict(&policy, &format!("rule-{number}")));
        }
        series.record(&verdict(&policy, "rule-0"));
        let mut registry = Registry::with_prefix("navarch");
        series.register(&mut registry);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        for line in [
            "navarch_health_rule_failures_total{rule=\"rule-0\"} 4",
            "navarch_health_rule_failures_total{rule=\"other\"} 2",
            "navarch_health_rule_shadowed_total{rule=\"rule-1\",result=\"unhealthy\"} 3",
        ] {
            assert!(text.contains(line), "{line}");
        }
    }
}
