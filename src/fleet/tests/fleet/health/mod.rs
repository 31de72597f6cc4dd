//! Tests of health verdicts.

mod rule_verdicts;
mod verdicts;
