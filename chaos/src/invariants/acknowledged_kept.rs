use super::Invariant;
use crate::{
    checkers::{Findings, sets},
    evidence::Evidence,
};

/// Checks that every acknowledged write is present on every replica at the end of the run.
#[derive(Clone, Copy, Debug)]
pub struct AcknowledgedKept;

impl Invariant for AcknowledgedKept {
    fn name(&self) -> &'static str {
        "acknowledged-kept"
    }

    fn claim(&self) -> &'static str {
        "no acknowledged write is lost"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        sets::check_kept(&evidence.history)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::set_evidence,
        record::Verdict::{self, Held, Violated},
    };

    #[test]
    fn losing_an_acknowledged_set_element_is_a_violation() {
        let table: [(&[(&str, u64)], Verdict); 2] = [(&[("a", 1)], Held), (&[("b", 1)], Violated)];
        for (elements, expected) in table {
            assert_eq!(AcknowledgedKept.check(&set_evidence(elements)).verdict(), expected);
        }
    }
}
