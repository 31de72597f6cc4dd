use crate::record::{InvariantRecord, Verdict};

/// Maximum number of violation messages to store. Further violations are only counted.
const MAX_MESSAGES: usize = 20;

/// The result of a check: violations, inconclusive parts and statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    checked: u64,
    violations: Vec<String>,
    further: u64,
    undecided: Vec<String>,
    statistics: Vec<String>,
}

impl Findings {
    /// Adds `count` to the number of items checked.
    pub fn checked(&mut self, count: usize) {
        self.checked += count as u64;
    }

    /// Records a violation.
    pub fn violated(&mut self, what: impl Into<String>) {
        if self.violations.len() < MAX_MESSAGES {
            self.violations.push(what.into());
        } else {
            self.further += 1;
        }
    }

    /// Records the violation `what` if `holds` is false.
    pub fn expect(&mut self, holds: bool, what: impl FnOnce() -> String) {
        if !holds {
            self.violated(what());
        }
    }

    /// Records that part of the check was inconclusive, with the reason.
    pub fn undecided(&mut self, why: impl Into<String>) {
        self.undecided.push(why.into());
    }

    /// Adds a statistic that describes what was checked.
    pub fn add_statistic(&mut self, statistic: impl Into<String>) {
        self.statistics.push(statistic.into());
    }

    /// Merges the results of another check into this one.
    pub fn merge(&mut self, other: Self) {
        self.checked += other.checked;
        self.further += other.further;
        other.violations.into_iter().for_each(|violation| self.violated(violation));
        self.undecided.extend(other.undecided);
        self.statistics.extend(other.statistics);
    }

    /// Returns the violation messages.
    pub fn violations(&self) -> Vec<String> {
        let mut violations = self.violations.clone();
        if self.further > 0 {
            violations.push(format!("and {} more", self.further));
        }
        violations
    }

    /// Returns `Violated` if there is any violation, `Unknown` if the check was inconclusive or
    /// examined no items, and `Held` (passed) otherwise.
    pub fn verdict(&self) -> Verdict {
        if !self.violations.is_empty() {
            Verdict::Violated
        } else if !self.undecided.is_empty() || self.checked == 0 {
            Verdict::Unknown
        } else {
            Verdict::Held
        }
    }

    /// Converts the findings to a record for the named invariant.
    pub fn record(&self, invariant: &str) -> InvariantRecord {
        let description = match self.verdict() {
            Verdict::Violated => self.violations(),
            Verdict::Unknown if self.undecided.is_empty() => vec!["nothing to check".to_owned()],
            Verdict::Unknown => self.undecided.clone(),
            Verdict::Held => self.statistics.clone(),
        };
        InvariantRecord {
            invariant: invariant.to_owned(),
            verdict: self.verdict(),
            checked: self.checked,
            evidence: description.join("; "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invariant_passes_only_if_its_check_completed_and_examined_at_least_one_item() {
        let mut findings = Findings::default();
        assert_eq!(findings.verdict(), Verdict::Unknown);
        assert_eq!(findings.record("a").evidence, "nothing to check");
        findings.checked(2);
        findings.add_statistic("2 keys");
        assert_eq!(findings.record("a").evidence, "2 keys");
        assert_eq!(findings.verdict(), Verdict::Held);
        findings.undecided("key b took too long");
        assert_eq!(findings.verdict(), Verdict::Unknown);
        assert_eq!(findings.record("a").evidence, "key b took too long");
        let mut other = Findings::default();
        (0..MAX_MESSAGES + 2).for_each(|number| other.violated(number.to_string()));
        findings.merge(other);
        assert_eq!(findings.verdict(), Verdict::Violated);
        assert!(findings.record("a").evidence.ends_with("; 19; and 2 more"));
    }
}
