//! Health policy: CEL rules that classify GPU events. No other module imports the CEL crate.
//!
//! | file | contents |
//! |---|---|
//! | `policy` | [`Policy`]: compiles a policy file and evaluates a report |
//! | `rule` | compiled rules and the data needed to evaluate them |
//! | `evaluation` | applies the rules to the events of one report |
//! | `deciding_rule` | the check or rule that determined the result, and its reason |
//! | `health_evaluator`, `report_evaluation` | [`HealthEvaluator`]: evaluates reports with the fleet's policy, event by event |
//! | `verdict` | [`Verdict`], [`RuleFailure`] and [`ShadowedRule`] |
//! | `observations` | the distinct findings of a report |
//! | `history_query`, `history` | parses and answers queries such as `history.count(...)`; [`ReportContext`] |
//! | `bounds`, `cost` | limits on report size and on the worst-case cost of a condition |
//! | `built_in.yaml` | the default policy |
//! | `file` | parses and validates a policy file's YAML |
//! | `condition` | compiles and validates a CEL condition |
//! | `references` | checks the names and the complexity of a condition |
//! | `patterns` | precompiled regular expressions |
//! | `position` | maps a position in a condition to a position in the file |
//! | `event` | converts an event to the CEL variable `event` |
//! | `xid` | NVIDIA's XID catalog as data |
//! | `error` | [`PolicyError`], [`ReportError`] |
//!
//! Rules are tried in order, and the first matching rule determines an event's result. An event
//! that matches no rule goes to the built-in rules. The worst event determines the report's result.
//! A rule that fails to evaluate is reported and does not match. If none of a policy's own rules can
//! be evaluated, the event is at least degraded. A shadow rule (`shadow: true`) is evaluated in order
//! and its matches are reported, but it has no effect on the result.

mod bounds;
mod built_in;
mod cards;
mod condition;
mod cost;
mod deciding_rule;
mod error;
mod evaluation;
mod event;
mod file;
mod health_evaluator;
mod history;
mod history_query;
mod observations;
mod ordering;
mod patterns;
mod policy;
mod position;
mod references;
mod report_evaluation;
mod rule;
#[cfg(test)]
mod testing;
mod verdict;
mod xid;

#[cfg(test)]
mod built_in_test;
#[cfg(test)]
mod cost_test;
#[cfg(test)]
mod false_alarm_test;
#[cfg(test)]
mod history_test;
#[cfg(test)]
mod policy_fuzz_test;
#[cfg(test)]
mod policy_test;
#[cfg(test)]
mod shadow_test;

pub use deciding_rule::CHECK_NAME;
pub use error::{PolicyError, ReportError};
pub use health_evaluator::HealthEvaluator;
pub use history::ReportContext;
pub use policy::Policy;
#[doc(hidden)]
pub use verdict::status_word;
pub use verdict::{RuleFailure, ShadowedRule, Verdict};
#[doc(hidden)]
pub use xid::{is_program_error, xid_meaning};
