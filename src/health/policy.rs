use std::{
    fmt,
    sync::{Arc, LazyLock},
};

use navarch_config::Report;
use navarch_host::with_deep_stack;
use navarch_proto::api::{HealthEvent, HealthEventType, HealthStatus, ReportHealthRequest};

use super::{
    built_in::{self, BUILT_IN},
    condition, cost,
    error::{PolicyError, ReportError},
    file::{self, RuleText},
    history::ReportContext,
    history_query::HistoryQueries,
    ordering,
    patterns::Patterns,
    report_evaluation::ReportEvaluation,
    rule::{Rule, Rules},
    verdict::{Verdict, status_word},
    xid::XidActions,
};

/// Stack size of the compiler thread. The CEL parser recurses once per nesting level of a
/// condition.
const COMPILER_STACK: usize = 64 << 20;
/// Maximum estimated cost of all rules for one event. This is half of the 10 ms target, which
/// leaves headroom on a busy machine.
const MAX_COST_NS: u64 = 5_000_000;

/// The built-in rules, as other policies inherit them. They use no history and no regular expression,
/// so they can be evaluated in any policy's environment. They keep their names, by which a lost GPU is
/// recognized.
static INHERITED: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    let compile = || Policy::compile_here("built-in policy", BUILT_IN, 0);
    let policy = with_deep_stack("policy-compiler", COMPILER_STACK, compile);
    // The built-in conditions are shallow, so this thread will do if no other can be started.
    policy.unwrap_or_else(|_| compile()).map(|policy| policy.rules.all).unwrap_or_default()
});

/// A compiled health policy. It is immutable and cheap to share.
pub struct Policy {
    name: String,
    yaml: String,
    pub(super) rules: Rules,
}

impl fmt::Debug for Policy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, revision, rules) = (&self.name, self.revision(), self.rules.all.len());
        write!(formatter, "Policy({name}, revision {revision}, {rules} rules)")
    }
}

impl Policy {
    /// Compiles a policy from YAML. An empty string selects the built-in policy. Blocks for
    /// milliseconds while a thread with a large stack compiles. `revision` is the policy revision
    /// in the fleet state and is copied to every verdict.
    ///
    /// # Errors
    ///
    /// Returns a [`PolicyError`] that lists every problem with its rule and position.
    pub fn compile(yaml: &str, revision: u64) -> Result<Self, PolicyError> {
        Self::compile_file("health policy", yaml, revision)
    }

    /// Like [`compile`](Self::compile), but uses `file_name` in error messages.
    ///
    /// # Errors
    ///
    /// Same as [`compile`](Self::compile).
    pub fn compile_file(file_name: &str, yaml: &str, revision: u64) -> Result<Self, PolicyError> {
        let (file_name, text) = match yaml {
            "" => ("built-in policy", BUILT_IN),
            text => (file_name, text),
        };
        let compile = || Self::compile_here(file_name, text, revision);
        with_deep_stack("policy-compiler", COMPILER_STACK, compile)?
    }

    /// Compiles a configuration's policy, and replaces `yaml` with the form in which it is stored.
    ///
    /// # Errors
    ///
    /// Same as [`compile`](Self::compile).
    #[doc(hidden)]
    pub fn complete(yaml: &mut String) -> Result<Self, PolicyError> {
        let policy = Self::compile(yaml, 0)?;
        if !yaml.is_empty() {
            yaml.clone_from(&policy.yaml);
        }
        Ok(policy)
    }

    fn compile_here(file_name: &str, text: &str, revision: u64) -> Result<Self, PolicyError> {
        let report = Report::new(file_name, text);
        let Some(file) = file::read(&report, text) else {
            return Err(report.refuse().into());
        };
        if file.rules.is_empty() {
            report.finish()?;
            return Self::compile_here(file_name, &built_in::extended_by(&file), revision);
        }
        let queries = HistoryQueries::default();
        let mut environment = condition::environment();
        queries.declare(&mut environment);
        let mut patterns = Patterns::default();
        let rules = file.rules.iter().filter_map(|rule| {
            let mut condition = condition::compile(&environment, &report, rule, &mut patterns)?;
            let cost_ns = cost::of(&condition);
            ordering::replace_operators(&mut condition);
            let (name, result, shadow) = (rule.name.clone(), rule.result, rule.shadow);
            Some(Rule { name, condition, result, shadow, cost_ns })
        });
        let rules: Vec<Rule> = rules.collect();
        check_cost(&report, &rules, &file.rules);
        report.finish()?;
        let is_catch_all = |rule: &RuleText| !rule.shadow && rule.condition.trim() == "true";
        let inherited: &[Rule] = if file.rules.iter().any(is_catch_all) { &[] } else { &INHERITED };
        Ok(Self {
            name: file.name,
            yaml: text.to_owned(),
            rules: Rules {
                all: rules,
                inherited,
                revision,
                queries: queries.take(),
                xid_actions: file.xid_actions,
                environment: Arc::new(environment),
                patterns: Arc::new(patterns),
            },
        })
    }

    /// Returns the fallback for a policy that does not compile. The built-in rules decide every
    /// event.
    pub(super) fn unusable(revision: u64) -> Self {
        Self {
            name: "unusable".to_owned(),
            yaml: String::new(),
            rules: Rules {
                all: Vec::new(),
                inherited: &INHERITED,
                revision,
                queries: Vec::new(),
                xid_actions: XidActions::new(),
                environment: Arc::new(condition::environment()),
                patterns: Arc::default(),
            },
        }
    }

    /// Returns `metadata.name` from the policy file.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the policy as a file with all its rules. A file that has only `xid_actions` is stored
    /// in this form, so that every replica applies the same rules to it.
    pub fn yaml(&self) -> &str {
        &self.yaml
    }

    /// Returns a warning if a GPU that falls off the bus would leave its node in service. That is
    /// almost never intended.
    pub fn warning(&self) -> Option<String> {
        let event = HealthEvent {
            event_type: HealthEventType::Xid.into(),
            message: "XID 79: GPU has fallen off the bus.".to_owned(),
            metrics: [("xid_code".to_owned(), "79".to_owned())].into(),
            ..HealthEvent::default()
        };
        let report = ReportHealthRequest { events: vec![event], ..Default::default() };
        let verdict = self.judge(&report).ok()?;
        let (status, result) = (verdict.events, verdict.policy_result?);
        let cause = match result.details.get("rule") {
            Some(rule) if !self.rules.xid_actions.contains_key(&79) => format!(
                "Narrow or remove the rule `{rule}`; the built-in rules decide the events that no \
                 rule matches"
            ),
            _ => "Check the entry for 79 in `xid_actions`".to_owned(),
        };
        (status != HealthStatus::Unhealthy).then(|| {
            format!(
                "under this health policy, XID 79 (GPU has fallen off the bus) is no fault: its \
                 node is {}, and stays in service. {cause}",
                status_word(status)
            )
        })
    }

    /// Returns the revision that the policy was compiled with.
    pub fn revision(&self) -> u64 {
        self.rules.revision
    }

    /// Returns the rule names in evaluation order.
    pub fn rule_names(&self) -> impl Iterator<Item = &str> {
        self.rules.all.iter().map(|rule| rule.name.as_str())
    }

    /// Returns whether the built-in rules follow the policy's own, because it has no catch-all rule.
    #[doc(hidden)]
    pub fn inherits_rules(&self) -> bool {
        !self.rules.inherited.is_empty()
    }

    /// Returns the names of the shadow rules, whose matches are reported but do not affect node
    /// health.
    pub fn shadow_rules(&self) -> impl Iterator<Item = &str> {
        self.rules.all.iter().filter(|rule| rule.shadow).map(|rule| rule.name.as_str())
    }

    /// Returns the estimated worst-case cost of all rules for one event, in microseconds.
    pub fn max_cost_us(&self) -> u64 {
        let rules = self.rules.all.iter().chain(self.rules.inherited);
        rules.map(|rule| rule.cost_ns).sum::<u64>().div_ceil(1_000)
    }

    /// Returns whether any rule queries the event history.
    pub fn looks_back(&self) -> bool {
        !self.rules.queries.is_empty()
    }

    /// Evaluates a report as if the node had no event history.
    ///
    /// # Errors
    ///
    /// Returns [`ReportError`] if the report exceeds a size limit. No part of it is evaluated.
    pub fn judge(&self, report: &ReportHealthRequest) -> Result<Verdict, ReportError> {
        self.judge_after(report, ReportContext::default())
    }

    /// Evaluates a report. Check results apply unchanged, and events are evaluated by the rules
    /// against the node's event history. An empty report has the status unknown.
    ///
    /// # Errors
    ///
    /// Returns [`ReportError`] if the report exceeds a size limit. No part of it is evaluated.
    pub fn judge_after(
        &self,
        report: &ReportHealthRequest,
        past: ReportContext<'_>,
    ) -> Result<Verdict, ReportError> {
        let mut evaluation = ReportEvaluation::begin(&self.rules, report, past)?;
        while evaluation.step() {}
        Ok(evaluation.verdict())
    }
}

/// Reports a problem if the rules' total worst-case cost exceeds the limit, so that no event can
/// stall a replica.
fn check_cost(report: &Report, rules: &[Rule], texts: &[RuleText]) {
    let total = rules.iter().map(|rule| rule.cost_ns).fold(0, u64::saturating_add);
    let Some(costliest) = rules.iter().max_by_key(|rule| rule.cost_ns) else { return };
    if total <= MAX_COST_NS {
        return;
    }
    let Some(text) = texts.iter().find(|text| text.name == costliest.name) else { return };
    let message = format!(
        "rule `{}`: evaluating all rules may take {} us per event, but at most {} us are \
         allowed. This rule is the slowest, at up to {} us: use fewer loops, or process less \
         text per iteration",
        costliest.name,
        total / 1_000,
        MAX_COST_NS / 1_000,
        costliest.cost_ns / 1_000
    );
    report.problem(&format!("{}.condition", text.path), text.span.clone(), message);
}
