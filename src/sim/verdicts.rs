use navarch_config::format_millis;
use serde::Serialize;

use super::{
    scenario::assertion::{Assertion, Finding, When},
    snapshot::{EventLog, Snapshot},
};

/// The result of an assertion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Verdict {
    /// Display name of the assertion.
    pub name: String,
    /// Description of the asserted condition.
    pub claim: String,
    /// Description of the time or period in which the condition had to be true.
    pub when: String,
    /// Whether the assertion passed.
    pub passed: bool,
    /// The observed values and the time of the observation.
    pub evidence: String,
}

/// Tracks the result of an assertion during a run.
pub(super) struct TrackedAssertion {
    assertion: Assertion,
    verdict: Option<(bool, String)>,
    /// The most recently observed values.
    last: String,
}

impl TrackedAssertion {
    pub(super) fn new(assertion: Assertion) -> Self {
        Self { assertion, verdict: None, last: "never evaluated".to_owned() }
    }

    /// Returns the start and end of the assertion's period.
    pub(super) fn times_ms(&self) -> [u64; 2] {
        match self.assertion.when {
            When::At(at_ms) => [at_ms, at_ms],
            When::Within(from_ms, until_ms) | When::Throughout(from_ms, until_ms) => {
                [from_ms, until_ms]
            }
        }
    }

    /// Returns whether the assertion's period has started and its result is still undecided.
    pub(super) fn is_open(&self, at_ms: u64) -> bool {
        self.verdict.is_none() && self.times_ms()[0] <= at_ms
    }

    /// Evaluates the assertion if its period has started by `at_ms` and its result is still
    /// undecided.
    pub(super) fn observe(&mut self, at_ms: u64, now: &Snapshot, journal: &EventLog) {
        if !self.is_open(at_ms) {
            return;
        }
        let Finding { holds, evidence } = self.assertion.claim.find(now, journal);
        let evidence = format!("{evidence} (at {})", format_millis(at_ms));
        let decided = match self.assertion.when {
            When::At(_) => true,
            When::Within(_, until_ms) => holds || at_ms >= until_ms,
            When::Throughout(_, until_ms) => !holds || at_ms >= until_ms,
        };
        self.last.clone_from(&evidence);
        if decided {
            self.verdict = Some((holds, evidence));
        }
    }

    /// Returns the assertion's result. An assertion that is still undecided fails.
    pub(super) fn verdict(&self) -> Verdict {
        let (passed, evidence) = match &self.verdict {
            Some((passed, evidence)) => (*passed, evidence.clone()),
            None => (false, self.last.clone()),
        };
        Verdict {
            name: self.assertion.name.clone(),
            claim: self.assertion.claim.to_string(),
            when: self.assertion.when.to_string(),
            passed,
            evidence,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::assertion::{Condition, Range};

    fn outcome(when: When, launched: &[u32]) -> (bool, String) {
        let claim = Condition::MachinesLaunched(Range { min: Some(2.0), max: Some(3.0) });
        let mut watched = TrackedAssertion::new(Assertion { name: String::new(), when, claim });
        for (at_ms, launched) in (0..).step_by(1_000).zip(launched) {
            let now = Snapshot { launched: *launched, ..Snapshot::default() };
            watched.observe(at_ms, &now, &EventLog::default());
        }
        let verdict = watched.verdict();
        (verdict.passed, verdict.evidence)
    }

    #[test]
    fn scenario_assertions_are_evaluated_only_within_their_time_period() {
        let launched = [0, 2, 3, 4];
        let table = [
            (When::At(1_000), true, "machines bought: 2 (at 1s)"),
            (When::At(3_000), false, "machines bought: 4 (at 3s)"),
            (When::Within(0, 3_000), true, "machines bought: 2 (at 1s)"),
            (When::Within(3_000, 3_000), false, "machines bought: 4 (at 3s)"),
            (When::Throughout(1_000, 2_000), true, "machines bought: 3 (at 2s)"),
            (When::Throughout(1_000, 3_000), false, "machines bought: 4 (at 3s)"),
            (When::At(9_000), false, "never evaluated"),
            (When::Throughout(1_000, 9_000), false, "machines bought: 4 (at 3s)"),
        ];
        for (when, passed, evidence) in table {
            assert_eq!(outcome(when, &launched), (passed, evidence.to_owned()), "{when}");
        }
    }
}
